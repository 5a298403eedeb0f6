import assert from "node:assert/strict";
import { test } from "node:test";
import { fromSidecars } from "../../src/querier/sources/extras/from-sidecars.ts";
import { withState } from "../../src/replication/state.ts";
import type { ExemplarMetadataReads } from "../../src/rpc/exemplars-metadata.ts";
import type { KnownSidecar } from "../../src/rpc/sidecar.ts";
import { alive, instance, NOW_MS } from "../ring/fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const HOUR_MS = 3_600_000;

test("a sidecar that cannot serve exemplars yet is named in a warning", async () => {
  const [member] = alive(instance("s-1"));
  const source = { labels: { cluster: "eu" }, labelSet: "eu", dataSinceMs: 0, claimedAtMs: 0 };
  const sidecar = { member, source, heardAtMs: NOW_MS } as unknown as KnownSidecar;
  const read = fromSidecars({
    sidecars: { of: () => [sidecar] },
    clientFor: () => assert.fail("it has no such route"),
    clock: new TestClock(NOW_MS),
  });
  const warnings: string[] = [];
  const request = { matcherSets: [], pushedSinceMs: 0, minTimeMs: 0, maxTimeMs: NOW_MS };
  const warn = (text: string) => void warnings.push(text);
  assert.deepEqual(await read("t", { ...request, warn }, () => assert.fail("not read")), []);
  assert.match(warnings.join(), /may be missing: sidecar s-1 .* is not upgraded yet$/);
});

test("exemplars are read also for times whose samples are left to the bucket", async () => {
  const [member] = alive(
    instance("s-1", { metadata: withState({}, { capabilities: ["exemplars"] }) }),
  );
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
