/** These fixtures have the keys that release 0.6.0 added (docs/internals/formats/sidecar.md). */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { sidecarState, sourceOf } from "../../src/replication/sidecar-state.ts";
import { withState } from "../../src/replication/state.ts";
import { claimLabels } from "../../src/sidecar/label-claim.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const SOURCE = {
  tenant: "team-a",
  sourceId: "5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5",
  labelSet: "a307f24b3e49c76b5714280f91a2f254",
  labels: { replica: "1", site: "north" },
  sharedNames: ["site"],
  claimedAtMs: 1_700_000_000_000,
  isRefused: false,
  dataSinceMs: 7_200_000,
  shippedUntilMs: 14_400_000,
};

const fixture = (name: string): Buffer =>
  readFileSync(new URL(`testdata/${name}`, import.meta.url));

test("a ring entry with `shared_labels` is read and written", () => {
  const metadata = JSON.parse(fixture("ring-entry.json").toString());
  assert.deepEqual(sourceOf({ id: "s", metadata }), SOURCE);
  assert.deepEqual(withState({}, sidecarState(SOURCE)), metadata);
});

test("a claim with `run` is renewed by that run, and refuses another holder", async () => {
  const deps = { bucket: new MemoryBucket(), clock: new TestClock(SOURCE.claimedAtMs) };
  const key = `team-a/sidecar-${SOURCE.labelSet}.json`;
  const golden = fixture("claim-v1-run.json");
  await deps.bucket.put(key, golden);
  const claimant = {
    ...SOURCE,
    hasHeld: true,
    host: "prometheus-0",
    leaseMs: 120_000,
    shippedUntilMs: async () => 0,
    hasSamplesBefore: async () => false,
  };
  const kindOf = async (run: string) => (await claimLabels({ ...claimant, run }, 0, deps)).kind;
  assert.deepEqual(
    [await kindOf("another"), await kindOf("0123456789abcdef")],
    ["refused", "held"],
  );
  const written = Buffer.from((await deps.bucket.get(key, 4096)) ?? []);
  assert.deepEqual(JSON.parse(written.toString()), JSON.parse(golden.toString()));
});
