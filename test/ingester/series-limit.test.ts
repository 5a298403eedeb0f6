import assert from "node:assert/strict";
import { test } from "node:test";
import { RealReplicas } from "../distributor/real-replicas.ts";
import { alive, grow, viewOf } from "../ring/fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";

const LIMITS = { maxGlobalSeriesPerUser: 1000 };

/** Pushes series `from` to `to`, without `to`, and gives the status. */
async function push(cluster: RealReplicas, from: number, to: number): Promise<number> {
  const series = Array.from({ length: to - from }, (_, at) =>
    namedSeries("m", { n: String(from + at) }, [[cluster.clock.nowMs(), 1]]),
  );
  return (await cluster.push(series)).status;
}

test("after three ingesters become six, moved series do not count, and the limit still holds [slow]", async () => {
  await using cluster = new RealReplicas(LIMITS);
  const six = alive(...grow({ count: 6, tokenCount: 64 }));
  await cluster.setRing(viewOf(six.slice(0, 3)));
  assert.equal(await push(cluster, 0, 700), 200);
  await cluster.setRing(viewOf(six));
  assert.equal(await push(cluster, 0, 800), 200);
  assert.equal(await push(cluster, 800, 1300), 400);

  // The moved series leave with the head, and so does the room that was made for them.
  const first = cluster.ingester("i-000");
  await first.flush();
  assert.equal(await push(cluster, 2000, 3500), 400);
  const held = first.ingester.status.tenants[0]?.seriesCount ?? 0;
  assert.ok(held >= 500 && held <= 560, `${held} series`);
});

test("when the ring shrinks again, the series that come back count again", async () => {
  await using cluster = new RealReplicas(LIMITS);
  const six = alive(...grow({ count: 6, tokenCount: 64 }));
  await cluster.setRing(viewOf(six.slice(0, 3)));
  await push(cluster, 0, 700);
  await cluster.setRing(viewOf(six));
  await push(cluster, 0, 800);
  await cluster.setRing(viewOf(six.slice(0, 3)));
  assert.equal(await push(cluster, 0, 1000), 200);
  assert.equal(await push(cluster, 1000, 1001), 400);
});

test("a zone that has not grown yet still takes the whole limit", async () => {
  await using cluster = new RealReplicas(LIMITS);
  const zones = ["a", "b", "c", "a", "a"];
  await cluster.setRing(
    viewOf(alive(...grow({ count: 5, zones, tokenCount: 64 })), { zoneAware: true }),
  );
  assert.equal(await push(cluster, 0, 1), 200);
  assert.equal(await push(cluster, 1, 1000), 200);
  assert.equal(await push(cluster, 1000, 1001), 400);
});
