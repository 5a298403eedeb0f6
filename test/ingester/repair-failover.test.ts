import assert from "node:assert/strict";
import { test } from "node:test";
import { asFailoverFrame, encodePushFrame } from "../../src/wire/push-frame.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { RepairCluster, samples } from "./repair-fixture.ts";

const NOW = 1_700_000_000_000;

test("an HA failover drops the overlap with samples that only a repair block has", async () => {
  const cluster = await RepairCluster.start();
  await cluster.push("abc", "t", samples("m", 1, [NOW - 60_000, NOW - 45_000]));
  await cluster.crash("a");
  await cluster.push("bc", "t", samples("m", 1, [NOW - 30_000, NOW - 15_000, NOW]));
  await cluster.start("a");
  await cluster.untilSafe();
  const { fixture } = cluster.node("a");
  const frame = encodePushFrame(seriesBatch(samples("m", 1, [NOW - 28_000, NOW - 13_000]), false));
  const last = fixture.ingester.lastSamples("t", frame);
  await fixture.during(last.then(() => undefined));
  assert.equal((await last)[0], BigInt(NOW));
  await fixture.during(
    fixture.ingester.pushFrame("t", asFailoverFrame(frame)).then(() => undefined),
  );
  assert.deepEqual(await cluster.read("a", "t"), await cluster.read("b", "t"));
});
