import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import {
  changeDeletions,
  finishDeletions,
  readDeletionHistory,
  readDeletionList,
  readDeletions,
} from "../../../src/blocks/deletions/deletions-store.ts";
import {
  decodeDeletions,
  encodeDeletions,
  type SeriesDeletion,
} from "../../../src/blocks/deletions/series-deletions.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";

const FILE = "t/series-deletions.json";
const DELETION: SeriesDeletion = {
  id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
  selectors: ['up{job="a"}'],
  minTimeMs: 1_767_225_600_000,
  maxTimeMs: 1_767_229_200_000,
  requestedAtMs: 1_767_232_800_000,
};
const LIST = { deletions: [DELETION], lastRequestedAtMs: 1_767_232_800_000 };
const GOLDEN =
  '{"version":1,"deletions":[{"id":"01ARZ3NDEKTSV4RRFFQ69G5FAV","selectors":["up{job=\\"a\\"}"],"min_time":1767225600000,"max_time":1767229200000,"requested_at":1767232800000}],"last_requested_at":1767232800000,"crc32c":"cedc18c4"}';

function refusal(bytes: Uint8Array): string {
  try {
    decodeDeletions(bytes, FILE);
  } catch (error) {
    assert.ok(error instanceof OpError && error.code === "corruption", String(error));
    assert.equal(error.data["file"], FILE);
    return error.message;
  }
  return assert.fail("it was read");
}

test("golden bytes", () => {
  const bytes = encodeDeletions(LIST);
  assert.equal(new TextDecoder().decode(bytes), GOLDEN);
  assert.deepEqual(decodeDeletions(bytes, FILE), LIST);
});

test("golden bytes with the key `closed` of release 0.6.0", () => {
  const golden = GOLDEN.replace('"crc32c"', '"closed":["01ARZ3NDEKTSV4RRFFQ69G5FAV"],"crc32c"');
  const list = { ...LIST, deletions: [{ ...DELETION, isClosed: true }] };
  assert.equal(new TextDecoder().decode(encodeDeletions(list)), golden);
  assert.deepEqual(decodeDeletions(Buffer.from(golden), FILE), list);
});

test("a later version is told apart from damage", () => {
  const text = GOLDEN.replace('"version":1', '"version":2');
  assert.match(refusal(new TextEncoder().encode(text)), /version 2; this program reads version 1/);
});

test("no damaged byte goes unseen", async () => {
  const bytes = encodeDeletions({
    ...LIST,
    deletions: [DELETION, { ...DELETION, selectors: ["down", "é"] }],
  });
  await fc.assert(
    fc.property(fc.nat(bytes.length - 1), fc.integer({ min: 1, max: 255 }), (at, bits) => {
      const damaged = bytes.slice();
      damaged[at] = (damaged[at] as number) ^ bits;
      refusal(damaged);
    }),
  );
});

test("requests that nobody could read again for their size are refused [slow]", async () => {
  const bucket = new MemoryBucket();
  await changeDeletions(bucket, "t", () => [DELETION]);
  const large = [DELETION].map((deletion) => ({ ...deletion, selectors: ["x".repeat(2 ** 24)] }));
  await assert.rejects(
    changeDeletions(bucket, "t", () => large),
    { code: "too-many-requests" },
  );
  assert.deepEqual(await readDeletions(bucket, "t"), [DELETION]);
});

test("when somebody deleted last is known for ever", async () => {
  const bucket = new MemoryBucket();
  await changeDeletions(bucket, "t", () => [DELETION]);
  await changeDeletions(bucket, "t", () => []);
  assert.deepEqual(await readDeletionList(bucket, "t"), { ...LIST, deletions: [] });
});

test("finished deletions are known after the pending list was removed", async () => {
  const bucket = new MemoryBucket();
  await changeDeletions(bucket, "t", () => [DELETION]);
  await finishDeletions(bucket, "t", [DELETION], 7);
  await bucket.delete(FILE);
  assert.deepEqual(await readDeletionHistory(bucket, "t"), [
    { ...DELETION, requestedAtMs: 7, inForceUntilMs: 7 },
  ]);
});
