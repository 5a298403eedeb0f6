/** What is not ours, or cannot be judged, is kept and reported. */
import assert from "node:assert/strict";
import test from "node:test";
import { readBucketIndex, writeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import type { Compactor } from "../../src/compactor/compactor.ts";
import { tenantMonthKey } from "../../src/metering/records.ts";
import { text, ulid } from "../blocks/bucket-fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { applyAction, writeTenantDeletion } from "../testkit/marks.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { compactAndClean, uploadHours } from "./small-day.ts";
import { A, B, liveCounts, putAll, saved, settle } from "./stored-data.ts";

const YEAR_MS = 365 * DAY_MS;
const WHOLE = { [A]: 120, [B]: 120 };

function reasons({ status }: Compactor): string[] {
  return status.deletions.flatMap(({ pauseReasons }) => pauseReasons.map(({ reason }) => reason));
}

async function oldBlock(retentionMs = 0, tenant = new TestTenant()) {
  tenant.limits = { ...tenant.limits, compactorBlocksRetentionPeriodMs: retentionMs };
  const block = await uploadHours(tenant);
  await tenant.clock.advance(3 * DAY_MS);
  return { tenant, block };
}

for (const options of [{ disabledTenants: [TENANT] }, { enabledTenants: ["other"] }]) {
  test(`an excluded tenant is untouched: ${Object.keys(options).join()}`, async () => {
    const { tenant } = await oldBlock(DAY_MS);
    tenant.options = { ...tenant.options, ...options };
    const before = await saved(tenant, "");
    await settle(tenant, 9);
    assert.deepEqual(await saved(tenant, ""), before);
  });
}

test("nothing expires while the limits are not trusted, and merging goes on [slow]", async () => {
  const { tenant } = await oldBlock(DAY_MS);
  await uploadHours(tenant, 2 * HOUR_MS);
  tenant.limitsPauseReason = "the runtime file is empty";
  const compactor = tenant.compactor();
  await settle(tenant, 9, compactor);
  assert.deepEqual(reasons(compactor), ["settings"]);
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
  assert.deepEqual(await liveCounts(tenant), { [A]: 240, [B]: 240 });
  tenant.limitsPauseReason = undefined;
  await compactor.clean();
  assert.deepEqual([reasons(compactor), await liveCounts(tenant)], [[], {}]);
});

test("a pause for the limits stops a cleanup that has begun to delete", async (t) => {
  const { tenant } = await oldBlock(DAY_MS);
  await uploadHours(tenant, 2 * HOUR_MS);
  const compactor = tenant.compactor();
  await compactor.clean();
  await tenant.clock.advance(8 * DAY_MS);
  const remove = tenant.bucket.delete.bind(tenant.bucket);
  t.mock.method(tenant.bucket, "delete", (key: string) => {
    tenant.limitsPauseReason = "a change is held back";
    return remove(key);
  });
  await compactor.clean();
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
});

for (const isSharedWithBucket of [false, true]) {
  for (const isAtStart of [false, true]) {
    test(`a clock that is a year ahead for 3 s loses nothing: bucket too ${isSharedWithBucket}, at the start ${isAtStart}`, async () => {
      const tenant = new TestTenant();
      if (isSharedWithBucket) tenant.bucket = new MemoryBucket(tenant.wallClock);
      tenant.options = { ...tenant.options, deleteUptimeMinMs: 60_000 };
      await oldBlock(30 * DAY_MS, tenant);
      const marked = await uploadHours(tenant, DAY_MS);
      const mark = {
        kind: "mark",
        ulid: marked,
        cause: { reason: "request" },
        evidence: "",
      } as const;
      await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
      let compactor = tenant.compactor();
      await tenant.clock.advance(HOUR_MS);
      tenant.skewMs = YEAR_MS;
      if (isAtStart) compactor = tenant.compactor();
      await compactAndClean(tenant, compactor);
      // With one clock for both, and no time to compare it with, nothing shows that it is wrong.
      assert.deepEqual(reasons(compactor), isSharedWithBucket && isAtStart ? [] : ["clock"]);
      await tenant.clock.advance(3000);
      tenant.skewMs = 0;
      await compactAndClean(tenant, compactor);
      assert.deepEqual(await liveCounts(tenant), WHOLE);
      assert.equal((await tenant.blocks({ withMarked: true })).length, 2);
      await settle(tenant, 3, compactor);
      assert.deepEqual(
        [reasons(compactor), (await tenant.blocks({ withMarked: true })).length],
        [[], 1],
      );
    });
  }
}

/** The clock's error at the first cleanup, when the mark is written, and at each cleanup after that. */
const WRONG_CLOCKS = {
  "is corrected": [-DAY_MS, -DAY_MS, -DAY_MS, 0],
  "is behind only between two cleanups": [0, -DAY_MS, 0],
  "stays ahead": [0, 0, 0, DAY_MS],
  "jumps twice": [0, 0, 0, DAY_MS, DAY_MS + 2 * HOUR_MS],
  "jumps and steps back": [0, 0, 0, DAY_MS, DAY_MS - 2 * HOUR_MS],
  "takes small steps": [0, 0, 0, HOUR_MS / 2, HOUR_MS, 1.5 * HOUR_MS],
};

for (const [how, [firstMs = 0, markedMs = 0, ...later]] of Object.entries(WRONG_CLOCKS)) {
  test(`marks of blocks and tenants keep their delay if the bucket's clock ${how}`, async () => {
    for (const [isShared, isOfTenant] of [
      [true, true],
      [true, false],
      [false, true],
      [false, false],
    ]) {
      // A bucket that stays wrong by itself pauses deletion.
      if (!isShared && later.at(-1) !== 0) continue;
      const tenant = new TestTenant();
      let skewMs = 0;
      const skew = (byMs: number): void => {
        skewMs = byMs;
        if (isShared) tenant.skewMs = byMs;
      };
      const nowMs = (): number => tenant.clock.nowMs() + skewMs;
      tenant.bucket = new MemoryBucket({ nowMs });
      const { block } = await oldBlock(0, tenant);
      skew(firstMs);
      const compactor = tenant.compactor();
      await compactor.clean();
      skew(markedMs);
      const mark = {
        kind: "mark",
        ulid: block,
        cause: { reason: "request" },
        evidence: "",
      } as const;
      if (isOfTenant) await writeTenantDeletion(tenant.bucket, TENANT, { requestedAtMs: nowMs() });
      else await applyAction(tenant.bucket, TENANT, nowMs(), mark);
      for (const byMs of later) {
        skew(byMs);
        await compactor.clean();
      }
      const counts = [];
      for (const hours of [2, 9, 1]) {
        await tenant.clock.advance(hours * HOUR_MS);
        await compactor.clean();
        counts.push((await tenant.blocks({ withMarked: true })).length);
      }
      assert.deepEqual(counts, [1, 1, 0], JSON.stringify({ isShared, isOfTenant }));
    }
  });
}

test("a mark has its whole delay, whatever the clock of its writer said", async () => {
  for (const skewMs of [-YEAR_MS, YEAR_MS]) {
    const { tenant, block } = await oldBlock();
    const mark = { kind: "mark", ulid: block, cause: { reason: "request" }, evidence: "" } as const;
    await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs() + skewMs, mark);
    const counts = [];
    for (const hours of [0, 11, 1]) {
      await tenant.clock.advance(hours * HOUR_MS);
      await tenant.compactor().clean();
      counts.push((await tenant.blocks({ withMarked: true })).length);
    }
    assert.deepEqual(counts, [1, 1, 0]);
  }
});

for (const index of ["intact", "corrupt"]) {
  test(`an indexed block that loses its meta.json is kept and named: the index is ${index}`, async () => {
    const { tenant, block } = await oldBlock();
    await tenant.compactor().clean();
    const backup = await saved(tenant, `t/${block}/meta.json`);
    await tenant.bucket.delete(`t/${block}/meta.json`);
    if (index === "corrupt") await tenant.bucket.put("t/bucket-index.json.gz", text("{"));
    for (let restart = 0; restart < 2; restart++) await settle(tenant, 3);
    const damaged = (await readBucketIndex(tenant.bucket, TENANT))?.damagedBlocks;
    assert.deepEqual(
      damaged?.map((one) => one.ulid),
      [block],
    );
    await putAll(tenant, backup);
    await tenant.compactor().clean();
    assert.equal((await readBucketIndex(tenant.bucket, TENANT))?.damagedBlocks, undefined);
    assert.deepEqual(await liveCounts(tenant), WHOLE);
  });
}

for (const hours of [23, 35]) {
  test(`a block with old modification times whose meta.json comes ${hours} h later is kept [slow]`, async () => {
    const { tenant, block } = await oldBlock();
    const meta = await saved(tenant, `t/${block}/meta.json`);
    await tenant.bucket.delete(`t/${block}/meta.json`);
    for (let hour = 0; hour < hours; hour++) {
      await tenant.compactor().clean();
      await tenant.clock.advance(HOUR_MS);
    }
    await putAll(tenant, meta);
    await settle(tenant);
    assert.deepEqual(await liveCounts(tenant), WHOLE);
  });
}

/** A block that was marked and then deleted by hand, which left its mark in `markers/`. */
async function removedByHand() {
  const { tenant, block } = await oldBlock();
  const backup = await saved(tenant, `t/${block}/`);
  await tenant.compactor().clean();
  const mark = { kind: "mark", ulid: block, cause: { reason: "request" }, evidence: "" } as const;
  await applyAction(tenant.bucket, TENANT, tenant.clock.nowMs(), mark);
  for (const key of (await saved(tenant, `t/${block}/`)).keys()) await tenant.bucket.delete(key);
  return { tenant, backup };
}

test("a mark that has outlived its block does not apply to a copy from a backup", async () => {
  const { tenant, backup } = await removedByHand();
  await tenant.compactor().clean();
  await putAll(tenant, backup);
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), WHOLE);
});

test("a block with old modification times that meets a mark in markers/ has the whole delay", async () => {
  const { tenant, backup } = await removedByHand();
  // Unseen by any cleanup, so it is as if it had been copied in with these times a day later.
  await putAll(tenant, backup);
  const counts = [];
  for (const hours of [24, 11, 1]) {
    await tenant.clock.advance(hours * HOUR_MS);
    await tenant.compactor().clean();
    counts.push((await tenant.blocks({ withMarked: true })).length);
  }
  assert.deepEqual(counts, [1, 1, 0]);
});

test("a copied mark has its delay for a compactor whose reading of the bucket's clock is behind", async () => {
  const { tenant, backup } = await removedByHand();
  await putAll(tenant, backup);
  await tenant.clock.advance(DAY_MS);
  // Modification times are whole seconds, and a reading is used for a minute.
  const { bucket } = tenant;
  const attributes = bucket.attributes.bind(bucket);
  bucket.attributes = async (key, signal) => {
    const found = await attributes(key, signal);
    const isClock = found !== undefined && key.endsWith("muninn-clock");
    return isClock ? { ...found, modifiedMs: found.modifiedMs - 999 } : found;
  };
  await tenant.compactor().clean();
  await tenant.compactor().clean();
  assert.equal((await tenant.blocks({ withMarked: true })).length, 1);
});

const CORRUPT = {
  "series-deletions": () => "t/series-deletions.json",
  "tenant-mark": () => "t/markers/tenant-deletion-mark.json",
  block: (block: string) => `t/${block}/deletion-mark.json`,
};

for (const [reason, keyOf] of Object.entries(CORRUPT)) {
  test(`corrupt state destroys nothing: ${keyOf("BLOCK")}`, async () => {
    const { tenant, block } = await oldBlock(reason === "block" ? 0 : DAY_MS);
    await tenant.bucket.put(keyOf(block), text("{"));
    const compactor = tenant.compactor();
    await settle(tenant, 9, compactor);
    assert.deepEqual(reasons(compactor), [reason]);
    await tenant.bucket.delete(keyOf(block));
    assert.deepEqual(await liveCounts(tenant), WHOLE);
  });
}

test("objects of other programs are left alone, and reported once", async () => {
  const { tenant, block } = await oldBlock();
  const logger = new MemoryLogger();
  tenant.logger = logger;
  const atRoot = [...(await saved(tenant, `t/${block}/`))].map(
    ([key, bytes]) => [key.slice(2), bytes] as const,
  );
  const keys = [
    `uploads/${ulid(1)}/report.pdf`,
    `t/${ulid(2)}/report.pdf`,
    `t/${block}/notes.txt`,
    "t/README",
    "t/sidecar-config.json",
    "uploads/sidecar-config.json",
    "uploads/sidecar-uploads.json",
    "t/markers/notes.txt",
    "t/exports/a.csv",
  ];
  const foreign = new Map([...atRoot, ...keys.map((key) => [key, text(key)] as const)]);
  await putAll(tenant, foreign);
  const compactor = tenant.compactor();
  await settle(tenant, 3, compactor);
  await writeTenantDeletion(tenant.bucket, TENANT, { requestedAtMs: tenant.clock.nowMs() });
  await settle(tenant, 4, compactor);
  const left = await saved(tenant, "");
  left.delete("__mimir_cluster/muninn-clock");
  assert.ok(left.delete(tenantMonthKey(TENANT, "2026-01")), "its usage stays");
  assert.deepEqual(left, foreign);
  const reports = logger.lines.filter(({ message }) => message.startsWith("unrecognised"));
  assert.deepEqual(
    reports.map(({ fields }) => fields["user"]),
    [block, TENANT, "uploads"],
  );
});

for (const hasIndex of [false, true]) {
  test(`files that only have the names of a block's are left alone: index of an earlier release ${hasIndex}`, async () => {
    const tenant = new TestTenant();
    const keys = ["chunks/000001", "index", "validation.json"].map(
      (path, i) => `uploads/${ulid(i + 1)}/${path}`,
    );
    const foreign = new Map(keys.map((key) => [key, text(key)]));
    await putAll(tenant, foreign);
    if (hasIndex) {
      const index = { blocks: [], deletionMarks: [], updatedAtMs: tenant.clock.nowMs() };
      await writeBucketIndex(tenant.bucket, "uploads", index);
    }
    const compactor = tenant.compactor();
    await settle(tenant, 4, compactor);
    const left = await saved(tenant, "uploads/");
    assert.equal(left.delete("uploads/bucket-index.json.gz"), hasIndex);
    assert.deepEqual(left, foreign);
    assert.deepEqual(
      compactor.status.deletions.flatMap((report) => report.foreign),
      [1, 2, 3].map((i) => `uploads/${ulid(i)}/`),
    );
  });
}

test("an abandoned upload is deleted also if the tenant has no block", async () => {
  const { tenant, block } = await oldBlock();
  await tenant.bucket.delete(`t/${block}/meta.json`);
  await settle(tenant, 4);
  assert.deepEqual(await saved(tenant, `t/${block}/`), new Map());
});
