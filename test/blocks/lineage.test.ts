import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeBucketIndex, encodeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { type Descent, withLineage } from "../../src/blocks/lineage.ts";
import { planBlocks } from "../../src/querier/sources/blocks/plan-blocks.ts";

const DAY = { minTimeMs: 0, maxTimeMs: 86_400_000 };
const RESOLUTIONS: Record<string, number> = { R: 0, M: 300_000, H: 3_600_000 };

/** A name is the resolution (raw, minutes, hour) followed by a digit for each source. */
function block(name: string) {
  return {
    ...DAY,
    ulid: name.padStart(26, "0"),
    resolutionMs: RESOLUTIONS[name.charAt(0)] ?? 0,
    segmentCount: 1,
    uploadedAtMs: 0,
    compactionLevel: 3,
    compactorShardId: "",
    source: "compactor",
    isOutOfOrder: false,
    labels: {},
  };
}
const nameOf = (ulid: string) => ulid.replace(/^0+/, "");
const sourcesOf = async (ulid: string) => ({
  compaction: { level: 3, sources: nameOf(ulid).slice(1).split("") },
});

test("a query reads one resolution of each set of sources", async () => {
  for (const [stored, resolutionMaxMs, read] of [
    ["R1 M1 H1", 0, "R1"],
    ["R12 M1 H1", 0, "R12"],
    ["R12 M1 H1", 3_600_000, "R12"],
    ["R12 M12 H1", 3_600_000, "M12"],
    ["R1 M12", 0, "M12 R1"],
    ["R M1", 0, "M1 R"],
    ["R M", 0, "R"],
    ["R M", 3_600_000, "R"],
    ["M1 M12 H1 H12", 3_600_000, "H12"],
    ["R1 R2 M1 H1", 0, "R1 R2"],
    ["R1 R2 M1 H1", 3_600_000, "H1 R2"],
    ["M1 H1 R2 M2", 0, "M1 R2"],
    ["H1 M2 H2", 0, "H1 M2"],
    ["H1 M2 R3", 0, "H1 M2 R3"],
    ["H1 M2 R3", 3_600_000, "H1 M2 R3"],
  ] as const) {
    const blocks = await withLineage(stored.split(" ").map(block), new Set(), sourcesOf);
    const bytes = await encodeBucketIndex({ blocks, deletionMarks: [], updatedAtMs: 0 });
    const plan = planBlocks(await decodeBucketIndex(bytes, "index"), DAY, { resolutionMaxMs });
    assert.equal(
      plan.blocks
        .map((one) => nameOf(one.block.ulid))
        .sort()
        .join(" "),
      read,
      stored,
    );
  }
});

test("a copy of another block does not hide a raw block with the same sources", async () => {
  const raw = block("R1");
  for (const [copyOf, read] of [
    [raw.ulid, "M1"],
    [block("R9").ulid, "R1,M1"],
  ] as const) {
    const blocks = await withLineage([raw, { ...block("M1"), copyOf }], new Set(), sourcesOf);
    const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
    const plan = planBlocks(index, DAY, { resolutionMaxMs: 300_000 });
    assert.equal(plan.blocks.map((one) => nameOf(one.block.ulid)).join(), read);
  }
});

test("sources are read again only to compare a new block", async () => {
  const first = await withLineage(["H1", "R2"].map(block), new Set(), sourcesOf);
  assert.deepEqual(await withLineage(first, new Set(), () => assert.fail("read again")), first);
  const added = block("R3");
  const [coarse] = await withLineage([...first, added], new Set([added.ulid]), sourcesOf);
  assert.deepEqual(coarse?.unrelated?.map(nameOf), ["R2", "R3"]);
});

test("a copy with a record gives way only to a later version of its raw block", async () => {
  const [raw, expired, source] = [block("R1"), block("R8").ulid, block("R9").ulid];
  const { compaction } = await sourcesOf(raw.ulid);
  const madeOf = (...ancestors: string[]): Descent => ({
    compaction,
    origin: { inputs: [], ancestors, replaces: [], edits: { deletions: [] } },
  });
  const copy = madeOf(expired, source);
  const cases: [ofRaw: Descent, ofCopy: Descent, read: string][] = [
    [{ compaction }, copy, "M1,R1"],
    [madeOf(block("R7").ulid), copy, "M1,R1"],
    [madeOf(expired), copy, "R1"],
    // Another version of their common source may lack what was restored to the copy's.
    [madeOf(source), copy, "M1,R1"],
    // So may an input of the copy's raw block: the other inputs can have had the same sources.
    [{ compaction }, madeOf(expired, raw.ulid), "M1,R1"],
    [{ compaction: { ...compaction, parents: [{ ...DAY, ulid: expired }] } }, copy, "R1"],
    [{ compaction: { ...compaction, hints: [`muninn:without:${source}`] } }, copy, "R1"],
    // Copies of 2eccfe18 name their raw block, but have no other record.
    [{ compaction }, { compaction }, "M1,R1"],
    [madeOf(expired), { compaction }, "R1"],
    [{ compaction: { ...compaction, parents: [{ ...DAY, ulid: expired }] } }, { compaction }, "R1"],
    [{ compaction: { ...compaction, hints: [`muninn:without:${source}`] } }, { compaction }, "R1"],
  ];
  for (const [ofRaw, ofCopy, read] of cases) {
    const stored = [raw, { ...block("M1"), copyOf: expired }];
    const blocks = await withLineage(stored, new Set(), async (ulid) =>
      ulid === raw.ulid ? ofRaw : ofCopy,
    );
    const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
    const plan = planBlocks(index, DAY, { resolutionMaxMs: 0 });
    const names = plan.blocks.map((one) => nameOf(one.block.ulid));
    assert.equal(names.sort().join(), read, JSON.stringify([ofRaw, ofCopy]));
  }
});

test("a copy without any record gives way only to a raw block of its own time range", async () => {
  for (const [maxTimeMs, read] of [
    [DAY.maxTimeMs, "R1"],
    [DAY.maxTimeMs / 2, "M1,R1"],
  ] as const) {
    const stored = [{ ...block("R1"), maxTimeMs }, block("M1")];
    const blocks = await withLineage(stored, new Set(), sourcesOf);
    const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
    const plan = planBlocks(index, { minTimeMs: 0, maxTimeMs: 1000 }, { resolutionMaxMs: 0 });
    const names = plan.blocks.map((one) => nameOf(one.block.ulid));
    assert.equal(names.sort().join(), read);
  }
});

test("a copy that may have been cut does not stand in for the raw block that it names", async () => {
  const raw = block("R1");
  const { compaction } = await sourcesOf(raw.ulid);
  for (const [history, read] of [
    [{}, "M1"],
    [{ level: 4 }, "R1"],
    [{ level: 2, sources: [raw.ulid] }, "R1"],
    [{ hints: ["muninn:without:tombstones-1"] }, "R1"],
  ] as const) {
    const stored = [raw, { ...block("M1"), copyOf: raw.ulid }];
    const blocks = await withLineage(stored, new Set([raw.ulid]), async (ulid) => ({
      compaction: { ...compaction, ...(ulid !== raw.ulid && history) },
    }));
    const again = await withLineage(blocks, new Set(), () => assert.fail("read again"), true);
    assert.deepEqual(again, blocks);
    for (const choice of [{}, { copiesUntilMs: Infinity }]) {
      const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
      const plan = planBlocks(index, DAY, { resolutionMaxMs: 300_000, ...choice });
      assert.equal(plan.blocks.map((one) => nameOf(one.block.ulid)).join(), read);
    }
  }
});

test("a copy does not tie its own finer block to an unrelated one", async () => {
  const copyOf = (name: string, raw: string) => ({ ...block(name), copyOf: block(raw).ulid });
  const stored = [
    block("R1"),
    ...["M1", "H1"].map((name) => copyOf(name, "R1")),
    ...["M12", "H12"].map((name) => copyOf(name, "R12")),
  ];
  const blocks = await withLineage(stored, new Set(), sourcesOf);
  for (const [resolutionMaxMs, read] of [
    [0, "M12,R1"],
    [3_600_000, "H1,H12"],
  ] as const) {
    const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
    const plan = planBlocks(index, DAY, { resolutionMaxMs });
    const names = plan.blocks.map((one) => nameOf(one.block.ulid));
    assert.equal(names.sort().join(), read);
  }
});

test("shorter blocks stand for a merged copy only if they have all of its sources together", async () => {
  const halfMs = DAY.maxTimeMs / 2;
  const first = { ...block("R1"), maxTimeMs: halfMs };
  const second = { ...block("R2"), minTimeMs: halfMs };
  for (const [stored, read] of [
    [[first, second, block("M12")], "R1"],
    [[first, second, block("M123")], "M123,R1"],
    [[first, { ...block("M1"), maxTimeMs: halfMs }, block("M12"), block("H12")], "M12,R1"],
  ] as const) {
    const blocks = await withLineage(stored, new Set(), sourcesOf);
    const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
    const plan = planBlocks(index, { minTimeMs: 0, maxTimeMs: 1000 }, { resolutionMaxMs: 0 });
    const names = plan.blocks.map((one) => nameOf(one.block.ulid));
    assert.equal(names.sort().join(), read);
  }
});

test("raw blocks still hide a copy of Thanos once they have copies of their own", async () => {
  const halfMs = DAY.maxTimeMs / 2;
  const withCopies = (raw: ReturnType<typeof block>) => [
    raw,
    ...["M", "H"].map((letter) => {
      const { ulid, resolutionMs } = block(nameOf(raw.ulid).replace("R", letter));
      return { ...raw, ulid: `X${ulid.slice(1)}`, resolutionMs, copyOf: raw.ulid };
    }),
  ];
  const descentOf = async (ulid: string): Promise<Descent> => ({
    ...(await sourcesOf(ulid.slice(1))),
    ...(ulid.startsWith("X") && {
      origin: { inputs: [], ancestors: [], replaces: [], edits: { deletions: [] } },
    }),
  });
  const first = { ...block("R1"), maxTimeMs: halfMs };
  const second = { ...block("R2"), minTimeMs: halfMs };
  const rewritten = { ...block("R9"), source: "bucket.rewrite" };
  const merged = [block("M12"), block("H12")];
  for (const [stored, resolutionMaxMs, read] of [
    [[...withCopies(block("R1")), block("M1")], 0, "R1"],
    [[...withCopies(rewritten), block("M1"), block("H1")], 0, "R9"],
    [[...withCopies(rewritten), block("M1"), block("H1")], 3_600_000, "H9"],
    [[...withCopies(first), ...withCopies(second), ...merged], 0, "R1 R2"],
    [[first, ...withCopies(second), ...merged], 0, "R1 R2"],
    // The copy is read for the time that no raw block covers.
    [[...withCopies(first), block("M12"), { ...second, minTimeMs: halfMs + 9 }], 0, "M12:9 R1 R2"],
    // R1 is read through the copy, so the copy is needed for all of R1's time.
    [[block("R1"), ...withCopies(block("R2")), block("M12")], 300_000, "M12 M2"],
  ] as const) {
    const blocks = await withLineage(stored, new Set(), descentOf);
    const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
    const names = planBlocks(index, DAY, { resolutionMaxMs }).blocks.map((one) => {
      const name = nameOf(one.block.ulid.slice(1));
      return one.isCut ? `${name}:${one.maxTimeMs + 1 - one.minTimeMs}` : name;
    });
    assert.equal(names.sort().join(" "), read);
  }
});

test("a raw block does not hide a merged copy on behalf of an overlapping one that expires first", async () => {
  const stored = [{ ...block("R1"), maxTimeMs: DAY.maxTimeMs / 2 }, block("R2"), block("M12")];
  const compared = await withLineage(stored, new Set(), sourcesOf);
  const blocks = await withLineage(compared.slice(1), new Set(), sourcesOf);
  const index = { blocks, deletionMarks: [], updatedAtMs: 0 };
  const plan = planBlocks(index, { minTimeMs: 0, maxTimeMs: 1000 }, { resolutionMaxMs: 0 });
  assert.deepEqual(plan.blocks.map((one) => nameOf(one.block.ulid)).sort(), ["M12", "R2"]);
});
