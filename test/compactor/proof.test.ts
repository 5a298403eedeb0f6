/** A block goes only on proof, and comes back when the proof fails. */

import assert from "node:assert/strict";
import test from "node:test";
import { readBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { membersOf } from "../../src/blocks/merged-copies.ts";
import { text, ulid } from "../blocks/bucket-fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { applyAction } from "../testkit/marks.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";
import { A, B, editMeta, flipByte, liveCounts, putAll, saved, settle } from "./stored-data.ts";

/** Two blocks of one day that are ready to be merged. */
async function twoBlocks() {
  const tenant = new TestTenant();
  const sources = [await uploadHours(tenant), await uploadHours(tenant, 2 * HOUR_MS)];
  await tenant.clock.advance(2 * DAY_MS);
  return { tenant, sources };
}

async function merged() {
  const { tenant, sources } = await twoBlocks();
  const backup = await saved(tenant, "t/");
  await compactAndClean(tenant);
  const [block] = await tenant.blocks();
  return { tenant, sources, backup, successor: block?.ulid ?? "" };
}

for (const [what, days] of [
  ["different days", [0, 1, 2]],
  ["one day", [0, 0.25, 0.5]],
] as const) {
  test(`blocks that name the same sources all count: ${what}`, async () => {
    const tenant = new TestTenant();
    tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
    for (const day of days) {
      await editMeta(tenant, await uploadHours(tenant, day * DAY_MS), (meta) => {
        meta.compaction.sources = [ulid(1)];
      });
    }
    await tenant.clock.advance(4 * DAY_MS);
    await settle(tenant);
    assert.deepEqual(await liveCounts(tenant), { [A]: 360, [B]: 360 });
    const copies = (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === 300_000);
    assert.equal(copies.flatMap(membersOf).length, what === "one day" ? 1 : 3);
  });
}

test("a block that fits no window is merged with its duplicates, and only with those", async () => {
  const tenant = new TestTenant();
  const [wide, duplicate] = [await uploadHours(tenant), await uploadHours(tenant, 2 * HOUR_MS)];
  const other = await uploadHours(tenant, DAY_MS);
  await editMeta(tenant, wide, (meta) => {
    meta.maxTime += 3 * DAY_MS;
    meta.compaction.sources.push(duplicate);
  });
  await tenant.clock.advance(5 * DAY_MS);
  await settle(tenant);
  const left = (await tenant.blocks({ withMarked: true })).map((block) => block.ulid);
  assert.deepEqual([left.length, left.includes(other)], [2, true]);
  assert.deepEqual(await liveCounts(tenant), { [A]: 360, [B]: 360 });
});

for (const isMarked of [true, false]) {
  test(`sources restored beside a corrupt successor are kept: ${isMarked ? "marked no-compact" : "not yet noticed"} [slow]`, async () => {
    const { tenant, backup, successor } = await merged();
    await settle(tenant);
    await flipByte(tenant, `t/${successor}/chunks/000001`);
    if (isMarked) await tenant.bucket.put(`t/${successor}/no-compact-mark.json`, text("{}"));
    await putAll(tenant, backup);
    await settle(tenant);
    assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
  });
}

test("a corrupt block from a backup does not displace the block that was merged again [slow]", async () => {
  const { tenant, backup, successor } = await merged();
  await settle(tenant);
  await flipByte(tenant, `t/${successor}/chunks/000001`);
  const corrupt = await saved(tenant, `t/${successor}/`);
  for (const key of corrupt.keys()) await tenant.bucket.delete(key);
  await putAll(tenant, backup);
  await settle(tenant);
  await putAll(tenant, corrupt);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
});

const LOSSES: Record<string, (tenant: TestTenant, block: string) => Promise<unknown>> = {
  "a no-compact mark": ({ bucket }, block) =>
    bucket.put(`t/${block}/no-compact-mark.json`, text("{}")),
  "a lost chunk file": ({ bucket }, block) => bucket.delete(`t/${block}/chunks/000001`),
  "a short index": ({ bucket }, block) => bucket.put(`t/${block}/index`, text("index")),
  "a lost meta.json": ({ bucket }, block) => bucket.delete(`t/${block}/meta.json`),
  "a corrupt meta.json": ({ bucket }, block) => bucket.put(`t/${block}/meta.json`, text("{")),
  "a lost folder": async (tenant, block) => {
    for (const key of (await saved(tenant, `t/${block}/`)).keys()) await tenant.bucket.delete(key);
  },
};

for (const [what, lose] of Object.entries(LOSSES)) {
  test(`marked sources come back when their successor has ${what}`, async () => {
    const { tenant, successor } = await merged();
    await tenant.clock.advance(11 * HOUR_MS);
    await lose(tenant, successor);
    await tenant.clock.advance(DAY_MS);
    await tenant.compactor().clean();
    assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
    assert.deepEqual((await readBucketIndex(tenant.bucket, TENANT))?.deletionMarks, []);
  });
}

for (const hours of [0, 24]) {
  test(`an operator's mark on a corrupt successor brings its sources back: first cleanup after ${hours} h`, async () => {
    const { tenant, successor } = await merged();
    await flipByte(tenant, `t/${successor}/chunks/000001`);
    const cause = { reason: "request" } as const;
    const mark = { kind: "mark", ulid: successor, cause, evidence: "" } as const;
    await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
    await tenant.clock.advance(hours * HOUR_MS);
    await tenant.compactor().clean();
    await tenant.compactor().clean();
    assert.deepEqual(await liveCounts(tenant, successor), { [A]: 240, [B]: 240 });
  });
}

test("a job's first failure on a corrupt successor saves its sources", async () => {
  const { tenant, successor } = await merged();
  await flipByte(tenant, `t/${successor}/chunks/000001`);
  await uploadHours(tenant, 4 * HOUR_MS);
  await tenant.clock.advance(11 * HOUR_MS);
  await compactAndClean(tenant);
  await tenant.clock.advance(2 * HOUR_MS);
  await tenant.compactor().clean();
  assert.deepEqual(await liveCounts(tenant, successor), { [A]: 360, [B]: 360 });
});

test("an operator's mark on a sound successor does not bring its sources back", async () => {
  const { tenant, successor } = await merged();
  const mark = {
    kind: "mark",
    ulid: successor,
    cause: { reason: "request" },
    evidence: "",
  } as const;
  await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
  await settle(tenant);
  assert.deepEqual(await tenant.keys(), ["t/bucket-index.json.gz"]);
});

test("two blocks that are each marked in favour of the other both come back [slow]", async () => {
  const { tenant, sources, successor } = await merged();
  const cause = { reason: "replaced", successors: sources, edits: { deletions: [] } } as const;
  await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), {
    kind: "mark",
    ulid: successor,
    cause,
    evidence: "",
  });
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240 });
});

test("a block whose ULID is ahead of the clock survives a rewrite beside a cleanup", async () => {
  const tenant = new TestTenant();
  const [early, ahead] = [await uploadHours(tenant), `7${"0".repeat(25)}`];
  for (const [key, bytes] of await saved(tenant, `t/${early}/`)) {
    await tenant.bucket.delete(key);
    const content = key.endsWith("meta.json")
      ? text(new TextDecoder().decode(bytes).replaceAll(early, ahead))
      : bytes;
    await tenant.bucket.put(key.replace(early, ahead), content);
  }
  await tenant.clock.advance(2 * DAY_MS);
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  let cleanups = 0;
  tenant.bucket.before = async ({ operation, key }) => {
    if (operation !== "put" || !key.includes("deletion-mark")) return;
    tenant.bucket.before = () => undefined;
    await tenant.compactor().clean();
    cleanups++;
  };
  await settle(tenant);
  assert.equal(cleanups, 1);
  assert.deepEqual(await liveCounts(tenant), { [B]: 120 });
});

test("an abandoned series deletion brings its blocks back within the delay", async () => {
  const { tenant } = await twoBlocks();
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await compactAndClean(tenant);
  assert.deepEqual(await liveCounts(tenant), { [B]: 240 });
  await changeDeletions(tenant.bucket, TENANT, () => []);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240 });
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
});

test("a block that arrives during a cleanup keeps a series deletion pending", async () => {
  const tenant = new TestTenant();
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await tenant.clock.advance(2 * DAY_MS);
  tenant.bucket.before = async ({ operation, key }) => {
    if (operation !== "put" || key !== "t/bucket-index.json.gz") return;
    tenant.bucket.before = () => undefined;
    await uploadHours(tenant);
  };
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [B]: 120 });
});

test("an earlier release's mark by inference is not followed", async () => {
  const tenant = new TestTenant();
  const id = await uploadHours(tenant);
  const mark = {
    id,
    version: 1,
    details: "all of its samples are in other blocks",
    deletion_time: 1,
  };
  await tenant.bucket.put(`t/${id}/deletion-mark.json`, text(JSON.stringify(mark)));
  await tenant.clock.advance(2 * DAY_MS);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120 });
});

test("a copy without a record is replaced only if the new one has all of its samples [slow]", async () => {
  const copiesLeft = async (hasMore: boolean): Promise<number> => {
    const [tenant, other] = [new TestTenant(), new TestTenant()];
    for (const one of [tenant, other])
      one.limits = { ...one.limits, compactorDownsamplingEnabled: true };
    const raw = await uploadHours(tenant);
    await uploadHours(other, hasMore ? HOUR_MS : 0);
    await other.compactUntil(1);
    const copy =
      (await other.blocks()).find(({ thanos }) => thanos?.resolutionMs === 300_000)?.ulid ?? "";
    await editMeta(tenant, raw, (meta) => {
      meta.maxTime += HOUR_MS;
    });
    await putAll(tenant, await saved(other, `t/downsampled/${copy}/`));
    await editMeta(tenant, `downsampled/${copy}`, (meta) => {
      meta.compaction = { level: 1, sources: [raw] };
      meta.muninn = undefined;
    });
    await tenant.clock.advance(4 * DAY_MS);
    await settle(tenant);
    return (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === 300_000).length;
  };
  assert.deepEqual([await copiesLeft(false), await copiesLeft(true)], [1, 2]);
});

test("every mark and deletion is logged with tenant, block, reason and evidence", async () => {
  const { tenant, sources } = await twoBlocks();
  const logger = new MemoryLogger();
  tenant.logger = logger;
  await settle(tenant);
  const evidence = `merge into ${(await tenant.blocks())[0]?.ulid}`;
  for (const message of ["block marked for deletion", "block deleted"]) {
    assert.deepEqual(
      logger.lines.filter((line) => line.message === message).map(({ fields }) => fields),
      sources
        .toSorted(message === "block deleted" ? undefined : () => 0)
        .map((block) => ({ user: TENANT, block, reason: "replaced", evidence })),
    );
  }
});
