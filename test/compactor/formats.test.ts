/** The examples of docs/internals/formats/replacements.md are what is written, and are read back. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import test from "node:test";
import { copyOf } from "../../src/blocks/copy-of.ts";
import { decodeDeletionMark, encodeDeletionMark } from "../../src/blocks/deletion-mark.ts";
import { membersOf } from "../../src/blocks/merged-copies.ts";
import { expiryId } from "../../src/compactor/plan/expiry.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { formatBlockMeta } from "../../src/tsdb/block/format-block-meta.ts";
import { text } from "../blocks/bucket-fixture.ts";

const page = readFileSync(
  new URL("../../docs/internals/formats/replacements.md", import.meta.url),
  "utf8",
);
const [META = "", MARK = "", MERGED = ""] = [...page.matchAll(/```json\n(.*?)```/gs)].map(
  ([, json]) => json,
);
const [OLD, NEW] = ["01JAZZ0000000000000000000A", "01JAZZ0000000000000000000B"] as const;
const edits = {
  deletions: [],
  expiry: { rules: [{ selector: '{job="debug"}', hasExpired: true }], othersExpired: false },
};
const parsed = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

test("the origin in meta.json, version 1", () => {
  const meta = parseBlockMeta(text(META), "meta.json");
  const cuts = [`${expiryId(edits.expiry)} ${OLD}`];
  assert.deepEqual(meta.origin, { inputs: [OLD], ancestors: [OLD], replaces: [OLD], edits, cuts });
  assert.deepEqual(parsed(formatBlockMeta(meta)), JSON.parse(META));
});

test("the members of a merged copy in meta.json", () => {
  const meta = parseBlockMeta(text(MERGED), "meta.json");
  assert.deepEqual(
    membersOf(meta).map((one) => [one.ulid, one.minTimeMs, copyOf(one), one.origin?.ancestors]),
    [
      [NEW, 1_767_225_600_000, OLD, [OLD]],
      [`${OLD.slice(0, -1)}D`, 1_767_312_000_000, `${OLD.slice(0, -1)}C`, [`${OLD.slice(0, -1)}C`]],
    ],
  );
  assert.deepEqual(parsed(formatBlockMeta(meta)), JSON.parse(MERGED));
});

test("an origin of a later version, or of another block, is ignored", () => {
  for (const change of [{ version: 2 }, { block: OLD }]) {
    const json = JSON.parse(META);
    const meta = parseBlockMeta(
      text(JSON.stringify({ ...json, muninn: { ...json.muninn, ...change } })),
      "meta.json",
    );
    assert.deepEqual([meta.ulid, meta.origin], [NEW, undefined]);
  }
});

test("the cause in deletion-mark.json, version 1", () => {
  const mark = decodeDeletionMark(OLD, text(MARK));
  const expiration = { atMs: 1_767_916_800_000, isBulk: false };
  assert.deepEqual(mark?.cause, { reason: "replaced", successors: [NEW], edits, expiration });
  assert.deepEqual(parsed(encodeDeletionMark(OLD, mark)), JSON.parse(MARK));
});

test("marks of earlier releases and of other programs", () => {
  const causeOf = (details: string) =>
    decodeDeletionMark(
      OLD,
      text(JSON.stringify({ id: OLD, version: 1, details, deletion_time: 1 })),
    )?.cause;
  assert.deepEqual(causeOf(`split into ${OLD}, ${NEW}`), {
    reason: "replaced",
    successors: [OLD, NEW],
    edits: { deletions: [] },
  });
  assert.deepEqual(causeOf("older than the retention period of its resolution"), {
    reason: "retention",
  });
  assert.deepEqual(causeOf("source of compacted block"), { reason: "request" });
});

test("the counts of revisions and starts in meta.json", () => {
  const url = new URL("../../docs/internals/formats/hidden-labels.md", import.meta.url);
  const [, stats = ""] = /```json\n(.*?)```/s.exec(readFileSync(url, "utf8")) ?? [];
  const json = { ...JSON.parse(META), stats: JSON.parse(stats) };
  const meta = parseBlockMeta(text(JSON.stringify(json)), "meta.json");
  assert.deepEqual([meta.stats.numUncountedSeries, meta.stats.numUncountedSamples], [1, 2]);
  assert.deepEqual(parsed(formatBlockMeta(meta)), json);
});
