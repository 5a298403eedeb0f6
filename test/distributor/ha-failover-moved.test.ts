/** An HA failover while the owners of a series lack the old replica's last samples in their heads. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { decodePushFrame } from "../../src/wire/push-frame.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { RealReplicas } from "./real-replicas.ts";

const INSTANCES = grow({ count: 9, tokenCount: 8 }).map((one) => ({
  ...one,
  metadata: OWN_CAPABILITIES,
}));
const ringOf = (count: number) => viewOf(alive(...INSTANCES.slice(0, count)));

/** Scrape 10 is now. Replica b reads 1 less, and so much later that only the interval shows the overlap. */
function scrapes(replica: "a" | "b", from: number, to: number): [number, number][] {
  const [lateMs, less] = replica === "b" ? [2000, 1] : [0, 0];
  return Array.from({ length: to - from + 1 }, (_, at) => [
    NOW_MS + (from + at - 10) * 15_000 + lateMs,
    1000 + 15 * (from + at) - less,
  ]);
}

function sent(replica: "a" | "b", from: number, to: number) {
  return Array.from({ length: 30 }, (_, n) =>
    namedSeries("m", { cluster: "c", __replica__: replica, n: `${n}` }, scrapes(replica, from, to)),
  );
}

/** Over all ingesters, each series has a's scrapes up to 10 and b's after that. */
async function assertNoOverlap(cluster: RealReplicas, earlierMs: number[] = []): Promise<void> {
  const times = new Map<string, number[]>();
  for (const one of cluster.ingesters.values()) {
    for (const [key, samples] of Object.entries(
      await one.read("t", { name: "__name__", value: "m" }),
    ))
      times.set(key, [...(times.get(key) ?? []), ...samples.map(([timeMs]) => timeMs)]);
  }
  const expected = [...scrapes("a", 0, 10), ...scrapes("b", 11, 12)].map(([timeMs]) => timeMs);
  assert.equal(times.size, 30);
  for (const found of times.values())
    assert.deepEqual(new Set(found), new Set([...earlierMs, ...expected]));
}

for (const count of [6, 9]) {
  test(`after the ring has grown from 3 to ${count} [slow]`, async () => {
    await using cluster = new RealReplicas();
    await cluster.setRing(ringOf(3));
    await cluster.push(sent("a", 0, 10));
    await cluster.setRing(ringOf(count));
    await cluster.clock.advance(31_000);
    assert.equal((await cluster.push(sent("b", 10, 12))).status, 200);
    await assertNoOverlap(cluster);
  });
}

for (const isFlushed of [false, true]) {
  test(`the new owners have only the last sample, and the others are ${isFlushed ? "in blocks" : "in heads"} [slow]`, async () => {
    await using cluster = new RealReplicas();
    await cluster.setRing(ringOf(3));
    await cluster.push(sent("a", 0, 9));
    if (isFlushed) for (const one of cluster.ingesters.values()) await one.flush();
    await cluster.setRing(ringOf(isFlushed ? 4 : 9));
    await cluster.push(sent("a", 10, 10));
    await cluster.clock.advance(31_000);
    assert.equal((await cluster.push(sent("b", 10, 12))).status, 200);
    await assertNoOverlap(cluster);
  });
}

for (const count of [4, 6]) {
  test(`a few old samples of a stand-in do not decide the interval in a ring of ${count}`, async () => {
    await using cluster = new RealReplicas();
    await cluster.setRing(ringOf(4));
    const early = [-402_000, -400_000].map((ms) => ({ timestamp: BigInt(NOW_MS + ms), value: 1 }));
    await cluster.push(sent("a", 0, 0).map((one) => ({ ...one, samples: early })));
    await cluster.setRing(ringOf(3));
    await cluster.push(sent("a", 0, 10));
    await cluster.setRing(ringOf(count));
    await cluster.clock.advance(31_000);
    assert.equal((await cluster.push(sent("b", 10, 12))).status, 200);
    await assertNoOverlap(
      cluster,
      early.map(({ timestamp }) => Number(timestamp)),
    );
  });
}

test("a slow ingester is waited for if another has lost its disk", async (t) => {
  await using cluster = new RealReplicas();
  await cluster.setRing(ringOf(3));
  const missed = t.mock.method(cluster.ingester("i-002").ingester, "pushFrame", () =>
    Promise.reject(new Error("down")),
  );
  await cluster.push(sent("a", 0, 10));
  missed.mock.restore();
  const lost = cluster.ingester("i-000");
  await lost.during(lost.ingester.stop({ flush: false }));
  cluster.ingesters.delete("i-000");
  const losses = INSTANCES.slice(0, 1).map((one) => ({ ...one, lostDataAtMs: NOW_MS + 1000 }));
  await cluster.setRing(Object.assign(ringOf(3), { losses }));
  await cluster.clock.advance(31_000);
  const { ingester } = cluster.ingester("i-001");
  const lookUp = ingester.lastSamples.bind(ingester);
  t.mock.method(ingester, "lastSamples", async (tenant: string, frame: Uint8Array) => {
    await new Promise<void>((done) => void cluster.clock.after(200, done));
    return await lookUp(tenant, frame);
  });
  assert.equal((await cluster.push(sent("b", 10, 12), 1000)).status, 200);
  await assertNoOverlap(cluster);
});

test("the push after a failover carries the intervals [slow]", async (t) => {
  await using cluster = new RealReplicas();
  await cluster.setRing(ringOf(3));
  await cluster.push(sent("a", 0, 10));
  await cluster.clock.advance(31_000);
  const pushes = Array.from(cluster.ingesters.values(), (one) =>
    t.mock.method(one.ingester, "pushFrame"),
  );
  await cluster.push(sent("b", 10, 12));
  const frames = pushes.map(({ mock }) => decodePushFrame(mock.calls[0]!.arguments[1]));
  const all = new Uint16Array(30).fill(15_000);
  assert.deepEqual(
    frames.map((one) => "intervalsMs" in one && one.intervalsMs),
    [all, all, all],
  );
  await assertNoOverlap(cluster);
});

for (const hasGap of [false, true]) {
  test(`stand-ins for different series ${hasGap ? "hide no real gap" : "are no quorum for a gap"}`, async () => {
    await using cluster = new RealReplicas();
    await cluster.setRing(ringOf(5));
    await cluster.push(sent("a", 0, 4));
    await cluster.push(sent("a", 5, 7).slice(0, hasGap ? -1 : undefined));
    await cluster.push(sent("a", 8, 10));
    await cluster.setRing(ringOf(4));
    await cluster.clock.advance(31_000);
    const { status, message } = await cluster.push(sent("b", 5, 12));
    assert.equal(status, hasGap ? 400 : 200);
    if (hasGap) assert.match(message, /n="29"/);
  });
}
