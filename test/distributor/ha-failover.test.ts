import assert from "node:assert/strict";
import { test } from "node:test";
import { OWN_CAPABILITIES } from "../../src/ring/capabilities.ts";
import type { TimeSeries } from "../../src/wire/remote-write.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { RealReplicas } from "./real-replicas.ts";

const STEP_MS = 15_000;
type Sample = [timeMs: number, value: number];

/** Scrapes `from` to `to` of a counter; scrape 10 is now. Replica b is 100 ms later and reads 1 less. */
function scrapes(replica: "a" | "b", from: number, to: number): Sample[] {
  const [lateMs, less] = replica === "b" ? [100, 1] : [0, 0];
  return Array.from({ length: to - from + 1 }, (_, at): Sample => {
    return [NOW_MS + (from + at - 10) * STEP_MS + lateMs, 1000 + 15 * (from + at) - less];
  });
}

function sent(replica: string, name: string, samples: readonly Sample[]): TimeSeries {
  return namedSeries(name, { cluster: "c", __replica__: replica }, samples);
}

/** Replica a sent `ahead` up to now and `behind` up to a minute ago, and has been silent for the failover timeout. */
async function afterOutage(oldIngesters = 0): Promise<RealReplicas> {
  const cluster = new RealReplicas();
  const instances = grow({ count: 3, tokenCount: 8 }).map((one, at) =>
    at < oldIngesters ? one : { ...one, versions: OWN_CAPABILITIES },
  );
  await cluster.setRing(viewOf(alive(...instances)));
  await cluster.push([
    sent("a", "ahead", scrapes("a", 0, 10)),
    sent("a", "behind", scrapes("a", 0, 6)),
  ]);
  await cluster.clock.advance(31_000);
  return cluster;
}

async function stored(cluster: RealReplicas, name: string, id = "i-002"): Promise<Sample[]> {
  const read = await cluster.ingester(id).read("t", { name: "__name__", value: name });
  return Object.values(read).flatMap((samples) => samples.map(([t, v]): Sample => [t, Number(v)]));
}

test("a lagging replica continues each series where the old one stopped, also when it retries", async () => {
  await using cluster = await afterOutage();
  const push = ["ahead", "behind", "fresh"].map((name) => sent("b", name, scrapes("b", 6, 12)));
  for (let attempt = 0; attempt < 2; attempt++) {
    assert.equal((await cluster.push(push)).status, 200);
    assert.deepEqual(await stored(cluster, "ahead"), [
      ...scrapes("a", 0, 10),
      ...scrapes("b", 11, 12),
    ]);
    assert.deepEqual(await stored(cluster, "behind"), [
      ...scrapes("a", 0, 6),
      ...scrapes("b", 7, 12),
    ]);
    assert.deepEqual(await stored(cluster, "fresh"), scrapes("b", 6, 12));
  }
});

test("a real counter reset at the next scrape after a failover is kept", async () => {
  await using cluster = await afterOutage();
  const reset: Sample = [NOW_MS + STEP_MS - 5000, 0];
  await cluster.push([sent("b", "ahead", [reset])]);
  assert.deepEqual(await stored(cluster, "ahead"), [...scrapes("a", 0, 10), reset]);
});

test("late samples of other senders, and those from after the failover, are stored", async () => {
  await using cluster = await afterOutage();
  await cluster.push([
    namedSeries("plain", {}, scrapes("a", 9, 10)),
    sent("b", "late", scrapes("b", 20, 20)),
  ]);
  const { status } = await cluster.push([
    sent("b", "late", scrapes("b", 19, 19)),
    sent("b", "ahead", scrapes("b", 9, 9)),
    namedSeries("plain", {}, scrapes("a", 8, 8)),
  ]);
  assert.equal(status, 200);
  assert.deepEqual(await stored(cluster, "late"), scrapes("b", 19, 20));
  assert.deepEqual(await stored(cluster, "plain"), scrapes("a", 8, 10));
  assert.deepEqual(await stored(cluster, "ahead"), scrapes("a", 0, 10));
});

test("an ingester without the capability gets a frame without the failover flag", async () => {
  await using cluster = await afterOutage(1);
  await cluster.push([sent("b", "ahead", scrapes("b", 9, 9))]);
  assert.equal((await stored(cluster, "ahead", "i-000")).length, 12);
  assert.equal((await stored(cluster, "ahead", "i-001")).length, 11);
});
