import assert from "node:assert/strict";
import { test } from "node:test";
import { fromSidecars } from "../../src/querier/sources/exemplars-metadata/from-sidecars.ts";
import type { ExemplarMetadataReads } from "../../src/rpc/exemplars-metadata.ts";
import type { KnownSidecar } from "../../src/rpc/sidecar.ts";
import { alive, instance, NOW_MS } from "../ring/fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;

test("exemplars are read also for times whose samples are left to the bucket", async () => {
  const [member] = alive(instance("s-1"));
  const dataSinceMs = NOW_MS - 6 * HOUR_MS;
  const source = { labels: { cluster: "eu" }, labelSet: "eu", dataSinceMs, claimedAtMs: 0 };
  const sidecar = { member, source, heardAtMs: NOW_MS } as unknown as KnownSidecar;
  const read = fromSidecars({
    sidecars: { of: () => [sidecar] },
    clientFor: () => ({}) as ExemplarMetadataReads,
    clock: new TestClock(NOW_MS),
  });
  const batch = Uint8Array.of(1);
  const request = {
    matcherSets: [],
    pushedSinceMs: 0,
    minTimeMs: dataSinceMs - HOUR_MS,
    maxTimeMs: dataSinceMs - 1,
  };
  assert.deepEqual(await read("t", request, async () => batch), [batch]);
});
