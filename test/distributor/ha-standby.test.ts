/** What a standby sent while the elected replica was silent is stored, and nothing else of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import type { Distributor } from "../../src/distributor/distributor.ts";
import { alive, grow, viewOf } from "../ring/fixture.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { RealReplicas } from "./real-replicas.ts";

/** At a second since the start. The value is that second unless it is given. */
type Scrape = readonly [replica: string, second: number, value?: number];

const MIB = 2 ** 20;

async function started({
  distributors = 1,
  ingesters = 1,
  memory = new ProcessMemory(1024 * MIB),
} = {}) {
  const cluster = new RealReplicas();
  await cluster.setRing(
    viewOf(alive(...grow({ count: ingesters, tokenCount: 8 })), { replicationFactor: ingesters }),
  );
  const all = cluster.startDistributors(distributors, memory);
  const { clock } = cluster;
  const startMs = clock.nowMs();
  const until = (second: number) =>
    clock.advance(Math.max(0, startMs + 1000 * second - clock.nowMs()));
  const send = async ([replica, second, value = second]: Scrape, to = all[0], name = "m") => {
    cluster.distributor = must(to, "there is such a distributor");
    const labels = { cluster: "c", __replica__: replica };
    return (await cluster.push([namedSeries(name, labels, [[startMs + 1000 * second, value]])]))
      .status;
  };
  let turn = 0;
  /** Each at its time, to the distributors in turns. */
  const play = async (...lists: readonly (readonly Scrape[])[]): Promise<void> => {
    for (const scrape of lists.flat().sort((left, right) => left[1] - right[1])) {
      await until(scrape[1]);
      const status = await send(scrape, all[turn++ % all.length]);
      assert.ok(status === 200 || status === 202, `${scrape.join()} got ${status}`);
    }
  };
  const stored = async (name = "m"): Promise<Map<number, number>> => {
    const merged = new Map<number, number>();
    for (const ingester of cluster.ingesters.values()) {
      const read = await ingester.read("t", { name: "__name__", value: name });
      for (const [timeMs, value] of Object.values(read).flat())
        merged.set((timeMs - startMs) / 1000, Number(value));
    }
    return new Map([...merged].sort(([left], [right]) => left - right));
  };
  const drain = async (distributor: Distributor | undefined): Promise<void> => {
    distributor?.stop();
    await Promise.all([distributor?.drain(), clock.advance(100)]);
  };
  return {
    cluster,
    all,
    startMs,
    until,
    send,
    play,
    drain,
    stored,
    seconds: async (name?: string) => [...(await stored(name)).keys()],
    keptBytes: () => memory.bytesOf("standby-pushes"),
    async [Symbol.asyncDispose]() {
      for (const one of all) one.stop();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

function every(step: number, from: number, to: number): number[] {
  return Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, at) => from + step * at);
}

function scrapes(replica: string, seconds: readonly number[]): Scrape[] {
  return seconds.map((second) => [replica, second]);
}

test("the elected replica dies: all that the standby sent since is stored before its next push is answered", async () => {
  await using pair = await started();
  await pair.play(scrapes("a", every(15, 0, 60)), scrapes("b", every(15, 4, 64)), [
    ["b", 79, 1000],
    ["b", 94],
  ]);
  assert.deepEqual(await pair.seconds(), [...every(15, 0, 60), 64, 79, 94]);
  assert.equal((await pair.stored()).get(79), 1000);
  assert.equal(pair.keptBytes(), 0);
});

test("each distributor behind a load balancer stores its part, and a counter does not fall [slow]", async () => {
  await using pair = await started({ distributors: 3, ingesters: 3 });
  // The standby read the counter first, though its timestamp is later.
  await pair.play(scrapes("a", every(5, 0, 30)), [["b", 31, 29]], scrapes("b", every(5, 36, 66)));
  await pair.until(70);
  assert.deepEqual(
    [...(await pair.stored())],
    [...every(5, 0, 30), ...every(5, 36, 66)].map((one) => [one, one]),
  );
  assert.equal(pair.keptBytes(), 0);
});

test("a standby fills the hole of an elected replica that is back before the failover", async () => {
  await using pair = await started();
  const ofElected = [...every(5, 0, 30), ...every(5, 50, 90)];
  await pair.play(scrapes("a", ofElected), scrapes("b", every(5, 2, 87)));
  assert.deepEqual(
    await pair.seconds(),
    [...ofElected, 37, 42, 47].sort((a, b) => a - b),
  );
});

test("a series that the elected replica stops sending has no gap either", async () => {
  await using pair = await started();
  for (const second of every(15, 0, 105)) {
    await pair.until(second);
    await pair.send(["a", second], pair.all[0], second <= 45 ? "m" : "other");
    await pair.until(second + 4);
    await pair.send(["b", second + 4]);
  }
  assert.deepEqual(await pair.seconds(), [...every(15, 0, 45), ...every(15, 49, 109)]);
});

test("a standby's samples are stored if it stops too, before the failover", async () => {
  await using pair = await started();
  await pair.play(scrapes("a", every(15, 0, 45)), scrapes("b", every(15, 4, 64)));
  await pair.until(180);
  assert.deepEqual(await pair.seconds(), [...every(15, 0, 45), 64]);
  assert.equal(pair.keptBytes(), 0);
});

test("a distributor that stops stores what was missed, and nothing of a healthy pair", async () => {
  for (const [lastOfStandby, added] of [
    [49, []],
    [64, [64]],
  ] as const) {
    await using pair = await started();
    await pair.play(scrapes("a", every(15, 0, 45)), scrapes("b", every(15, 4, lastOfStandby)));
    await pair.drain(pair.all[0]);
    assert.deepEqual(await pair.seconds(), [...every(15, 0, 45), ...added]);
    assert.equal(pair.keptBytes(), 0);
    if (added.length === 0) assert.equal(await pair.send(["b", 50]), 503);
  }
});

test("a distributor that stops stores a standby's next sample if the elected replica has missed a scrape since", async () => {
  await using pair = await started();
  await pair.play(scrapes("a", every(15, 0, 45)), scrapes("b", every(15, 13, 58)));
  await pair.until(70);
  await pair.drain(pair.all[0]);
  assert.deepEqual(await pair.seconds(), [...every(15, 0, 45), 58]);
});

test("the last distributor to stop stores a standby's sample without which a failover would leave a hole", async () => {
  await using pair = await started();
  await pair.play(scrapes("a", every(15, 0, 45)), scrapes("b", every(15, 13, 58)));
  await pair.drain(pair.all[0]);
  assert.deepEqual(await pair.seconds(), [...every(15, 0, 45), 58]);
});

test("without memory a standby is told to retry, until the elected replica has passed its samples", async () => {
  const memory = new ProcessMemory(1024 * MIB);
  await using pair = await started({ memory });
  await pair.play(scrapes("a", [0, 15]));
  memory.hold("heads", "t").set(memory.capacityBytes);
  await pair.until(19);
  assert.equal(await pair.send(["b", 19]), 503);
  await pair.play(scrapes("a", [30]));
  assert.deepEqual([await pair.send(["b", 19]), await pair.send(["b", 34])], [202, 503]);
  await pair.until(61);
  assert.equal(await pair.send(["b", 34]), 200);
  assert.deepEqual(await pair.seconds(), [0, 15, 30, 34]);
});

test("kept samples outlast a reload of the limits", async () => {
  await using pair = await started();
  await pair.play(scrapes("a", every(15, 0, 45)), scrapes("b", [64]));
  pair.cluster.setDistributorLimits({ ingestionRate: 1e6 });
  await pair.play(scrapes("b", [79]));
  assert.deepEqual(await pair.seconds(), [...every(15, 0, 45), 64, 79]);
});

test("a failover in a backlog skips nothing if the replicas send to different distributors", async () => {
  await using pair = await started({ distributors: 2 });
  const backlog = (replica: string, seconds: readonly number[], to: number) => {
    const samples = seconds.map((second): [number, number] => [
      pair.startMs + 1000 * second,
      second,
    ]);
    const body = writeBody(namedSeries("m", { cluster: "c", __replica__: replica }, samples));
    return Promise.all([pair.all[to]?.push("t", body), pair.cluster.clock.advance(20)]);
  };
  await backlog("a", every(5, -3600, -3550), 0);
  for (const from of every(10, -3599, -3499)) await backlog("b", [from, from + 5], 1);
  await pair.until(40);
  assert.deepEqual(await pair.seconds(), [...every(5, -3600, -3550), ...every(5, -3549, -3494)]);
});

test("a healthy pair that scrapes seldom stores at most one sample more [slow]", async () => {
  for (const [interval, offset] of [
    [60, 30],
    [80, 31],
    [80, 40],
    [100, 35],
    [100, 65],
    [120, 25],
    [120, 30],
    [120, 45],
    [120, 60],
    [120, 100],
  ] as const) {
    await using pair = await started();
    await pair.play(
      scrapes("a", every(interval, 0, 3 * interval)),
      scrapes("b", every(interval, offset, 3 * interval + offset)),
    );
    await pair.until(7 * interval + 60);
    const seconds = await pair.seconds();
    assert.ok(
      [4, 5].includes(seconds.length),
      `every ${interval} s, ${offset} s apart: ${seconds.join()}`,
    );
    assert.equal(pair.keptBytes(), 0);
  }
});

test("a standby's kept samples of series that relabelling merges are not stored [slow]", async () => {
  await using pair = await started();
  const { cluster, all, startMs, until, stored } = pair;
  cluster.setDistributorLimits({ dropLabels: ["pod"] });
  cluster.distributor = must(all[0], "there is one");
  for (let second = 0; second <= 150; second += 15) {
    await until(second + 5);
    for (const replica of second <= 45 ? ["a", "b"] : ["b"]) {
      const of = (pod: number) =>
        namedSeries("m", { cluster: "c", __replica__: replica, pod: `p${pod}` }, [
          [startMs + 1000 * (second + pod), pod],
        ]);
      await cluster.push([of(0), of(5)]);
    }
  }
  const expected = Array.from({ length: 11 }, (_, at) => [15 * at, 0]);
  assert.deepEqual([...(await stored())], expected);
});
