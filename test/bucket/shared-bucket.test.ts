import assert from "node:assert/strict";
import { test } from "node:test";
import { createBucketId } from "../../src/blocks/ingested.ts";
import { mustShareBucket } from "../../src/bucket/shared-bucket.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { withState } from "../../src/replication/state.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** A querier that read its bucket before the first ingester gave one an ID. */
async function startBeside(isSameBucket: boolean): Promise<unknown> {
  const clock = new TestClock();
  const own = new MemoryBucket(clock);
  const bucketId = await createBucketId(isSameBucket ? own : new MemoryBucket(clock), ulid(1));
  const ingester = instance("i-0", { metadata: withState({}, { bucketId }) });
  const explicit = new Set(["blocks_storage.filesystem.dir"]);
  const context = { config: defaultConfig(), explicit, machine: { clock } };
  const parts = {
    bucket: { ungated: () => own },
    bucketGate: { found: { id: undefined } },
    cluster: { reachability: { responding: () => new Set(["i-0"]) }, startedAtMs: () => 0 },
    rings: { ingester: { view: viewOf(alive(ingester)) } },
  };
  const outcome = mustShareBucket(context as never, parts as never, "no-ingester").then(
    () => "starts",
    (error) => error.code,
  );
  await clock.advance(10_000);
  return await outcome;
}

test("a start is refused only on a new read of the bucket's ID", async () => {
  assert.equal(await startBeside(true), "starts");
  assert.equal(await startBeside(false), "bucket-not-shared");
});
