/** Restores, copies and wrong clocks that meet downsampling, marks and retries. */

import assert from "node:assert/strict";
import test from "node:test";
import { copyOfHint } from "../../src/blocks/copy-of.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { Retries } from "../../src/compactor/jobs/retries.ts";
import { planBlocks, RAW } from "../../src/querier/sources/blocks/plan-blocks.ts";
import { text, ulid } from "../blocks/bucket-fixture.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { histogram } from "../testkit/histograms.ts";
import { writeTenantDeletion } from "../testkit/marks.ts";
import type { SeriesFixture } from "../testkit/series-set.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies, addLossyCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, DAY, listing, uploadHours } from "./small-day.ts";
import { A, B, editMeta, liveCounts, putAll, saved, settle } from "./stored-data.ts";

const YEAR_MS = 365 * DAY_MS;

async function downsampled(): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  return tenant;
}

async function seriesCounts(tenant: TestTenant): Promise<number[]> {
  return (await tenant.blocks()).map(({ stats }) => stats.numSeries);
}

/** Runs `write` while the bucket's clock is off. */
async function withBucketClock(
  { clock }: TestTenant,
  offsetMs: number,
  write: () => Promise<unknown>,
): Promise<void> {
  const right = clock.nowMs.bind(clock);
  clock.nowMs = () => right() + offsetMs;
  await write();
  clock.nowMs = right;
}

for (const kept5mMs of [0, DAY_MS]) {
  test(`an abandoned series deletion is taken back at 1h too when raw data has expired (5m kept for ${kept5mMs} ms) [slow]`, async () => {
    const tenant = await downsampled();
    tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
    await settle(tenant, 8);
    await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
    await compactAndClean(tenant);
    assert.deepEqual(await seriesCounts(tenant), [1, 1]);
    await changeDeletions(tenant.bucket, TENANT, () => []);
    tenant.limits = { ...tenant.limits, compactorRetention5mMs: kept5mMs };
    await settle(tenant, 9);
    assert.deepEqual(await seriesCounts(tenant), kept5mMs === 0 ? [2, 2] : [2]);
  });
}

test("a series retention that is corrected after raw data has expired leaves one block of each resolution [slow]", async () => {
  const tenant = await downsampled();
  const right = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  const compactorSeriesRetention = [{ selector: '{job="a"}', periodMs: DAY_MS }];
  tenant.limits = { ...tenant.limits, compactorSeriesRetention };
  await settle(tenant, 1);
  tenant.limits = { ...right, compactorSeriesRetention };
  await settle(tenant, 1);
  tenant.limits = right;
  await settle(tenant, 16);
  assert.deepEqual(await seriesCounts(tenant), [2, 2]);
});

test("two 5m blocks with the same samples do not replace each other's copy for ever [slow]", async () => {
  const tenant = await downsampled();
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 8);
  const copy = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === 300_000);
  const original = copy?.ulid ?? "";
  // As if it were the copy of another raw block with the same sources.
  for (const [key, bytes] of await saved(tenant, `t/downsampled/${original}/`)) {
    const json = (): string =>
      JSON.stringify({
        ...(JSON.parse(new TextDecoder().decode(bytes)) as object),
        ulid: ulid(1),
        compaction: { ...copy?.compaction, hints: [copyOfHint(ulid(2))] },
      });
    await tenant.bucket.put(
      key.replace(original, ulid(1)),
      key.endsWith("meta.json") ? text(json()) : bytes,
    );
  }
  // A round ends only when no job is left.
  let requests = 0;
  tenant.bucket.before = async ({ key }) => {
    if (key.endsWith("/chunks/000001") && ++requests > 50) throw new Error("it does not rest");
  };
  await settle(tenant);
  assert.deepEqual(await seriesCounts(tenant), [2, 2, 2, 2]);
});

test("a block that is being copied in with an old mark and old modification times is kept [slow]", async () => {
  const tenant = new TestTenant();
  const block = await uploadHours(tenant);
  const right = tenant.limits;
  tenant.limits = { ...right, compactorBlocksRetentionPeriodMs: DAY_MS };
  await tenant.clock.advance(3 * DAY_MS);
  await compactAndClean(tenant);
  const backup = await saved(tenant, `t/${block}/`);
  await settle(tenant, 9);
  tenant.limits = right;
  const early = new Map([...backup].filter(([key]) => !key.endsWith("meta.json")));
  await withBucketClock(tenant, -9 * DAY_MS, () => putAll(tenant, early));
  await compactAndClean(tenant);
  await putAll(tenant, new Map([...backup].filter(([key]) => !early.has(key))));
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120 });
});

for (const isBegun of [false, true]) {
  test(`a tenant whose mark was stored a year ahead is deleted after the usual delay (begun: ${isBegun})`, async () => {
    const tenant = new TestTenant();
    if (!isBegun) await uploadHours(tenant);
    const mark = { requestedAtMs: START_MS, ...(isBegun && { finishedAtMs: START_MS }) };
    await withBucketClock(tenant, YEAR_MS, () => writeTenantDeletion(tenant.bucket, TENANT, mark));
    await settle(tenant, 1);
    assert.equal((await tenant.blocks()).length, isBegun ? 0 : 1);
    await settle(tenant, 2);
    assert.deepEqual(await tenant.keys(), []);
  });
}

test("a block that was stored a year ahead is merged", async () => {
  const tenant = new TestTenant();
  await uploadHours(tenant);
  await withBucketClock(tenant, YEAR_MS, () => uploadHours(tenant, 2 * HOUR_MS));
  await settle(tenant);
  assert.equal((await tenant.blocks()).length, 1);
});

test("a job that failed while the clock was a year ahead is tried again", () => {
  const retries = new Retries();
  retries.failed(TENANT, "job", START_MS + YEAR_MS, "no space");
  assert.equal(retries.isDue(TENANT, "job", START_MS + YEAR_MS), false);
  assert.equal(retries.isDue(TENANT, "job", START_MS), true);
});

test("an earlier release's mark of the future stays readable when it is written again", async () => {
  const tenant = await downsampled();
  const copy = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === HOUR_MS);
  const mark = {
    details: `rewrite into ${ulid(1)}`,
    deletion_time: (START_MS + YEAR_MS) / 1000,
  };
  const folder = `t/downsampled/${copy?.ulid}/`;
  const renamed = (name: string): string => name.replaceAll(copy?.ulid ?? "", ulid(1));
  for (const [key, bytes] of await saved(tenant, folder)) {
    const isMeta = key.endsWith("meta.json");
    const content = isMeta ? text(renamed(new TextDecoder().decode(bytes))) : bytes;
    await tenant.bucket.put(renamed(key), content);
  }
  await tenant.bucket.put(`${folder}deletion-mark.json`, text(JSON.stringify(mark)));
  await settle(tenant);
  assert.equal((await saved(tenant, folder)).size, 0);
});

test("a block at the bucket's root is no tenant, though an earlier release wrote an index into it", async () => {
  const tenant = new TestTenant();
  for (const name of ["meta.json", "index", "chunks/000001", "bucket-index.json.gz"]) {
    await tenant.bucket.put(`t/${name}`, text("theirs"));
  }
  const before = await saved(tenant, "t/");
  await settle(tenant, 1);
  assert.deepEqual(await saved(tenant, "t/"), before);
});

/** Rewrites the marked block's records as an earlier release left them. */
async function asEarlierRelease(tenant: TestTenant, block: string): Promise<void> {
  const [successor] = await tenant.blocks();
  if (successor !== undefined) {
    await editMeta(tenant, successor.ulid, (meta) => {
      meta.muninn = undefined;
    });
  }
  const details = successor
    ? `rewrite into ${successor.ulid}`
    : "rewrite: nothing of it is to be kept";
  const mark = JSON.stringify({ details, deletion_time: tenant.clock.nowMs() / 1000 });
  for (const key of [`t/${block}/deletion-mark.json`, `t/markers/${block}-deletion-mark.json`]) {
    await tenant.bucket.put(key, text(mark));
  }
}

for (const [selector, left] of [
  ['{job="a"}', { [B]: 120 }],
  ["up", {}],
] as const) {
  for (const edit of ["deletion", "retention"]) {
    test(`an earlier release's ${edit} of ${selector} holds, and can be taken back within the delay [slow]`, async () => {
      for (const isTakenBack of [false, true]) {
        const tenant = new TestTenant();
        const [block, right] = [await uploadHours(tenant), tenant.limits];
        await tenant.clock.advance(3 * DAY_MS);
        if (edit === "deletion") await deleteSeries(tenant, selector, 0, DAY_MS);
        else
          tenant.limits = { ...right, compactorSeriesRetention: [{ selector, periodMs: DAY_MS }] };
        await tenant.compactor().compact();
        await asEarlierRelease(tenant, block);
        if (isTakenBack) {
          tenant.limits = right;
          await changeDeletions(tenant.bucket, TENANT, () => []);
        }
        await settle(tenant, 9);
        assert.deepEqual(await liveCounts(tenant), isTakenBack ? { [A]: 120, [B]: 120 } : left);
        assert.deepEqual(await tenant.blocks({ withMarked: true }), await tenant.blocks());
      }
    });
  }
}

async function markWithoutProof(tenant: TestTenant, block: string, details: string): Promise<void> {
  const mark = JSON.stringify({ details, deletion_time: tenant.clock.nowMs() / 1000 });
  await tenant.bucket.put(`t/downsampled/${block}/deletion-mark.json`, text(mark));
}

async function onlyDownsampled(): Promise<{ tenant: TestTenant; copies: string[] }> {
  const tenant = await downsampled();
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 8);
  return { tenant, copies: (await tenant.blocks()).map((block) => block.ulid) };
}

test("the last copies of a day are not deleted on an earlier release's word [slow]", async () => {
  const { tenant, copies } = await onlyDownsampled();
  for (const copy of copies) {
    await markWithoutProof(tenant, copy, "rewrite: nothing of it is to be kept");
  }
  await settle(tenant);
  assert.deepEqual(await seriesCounts(tenant), [2, 2]);
});

test("restored copies that an earlier release took for duplicates of their rewrites come back [slow]", async () => {
  const { tenant, copies } = await onlyDownsampled();
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await compactAndClean(tenant);
  await changeDeletions(tenant.bucket, TENANT, () => []);
  for (const copy of copies) {
    await tenant.bucket.delete(`t/downsampled/markers/${copy}-deletion-mark.json`);
    await markWithoutProof(tenant, copy, "all of its samples are in other blocks");
  }
  await settle(tenant);
  const left = await tenant.blocks();
  assert.ok(copies.every((copy) => left.some((block) => block.ulid === copy)));
  // The 1 h copy that was made of the cut one stays beside the restored one.
  assert.deepEqual(await seriesCounts(tenant), [2, 2, 1]);
});

const VALUES = { floats: 1, histograms: histogram(), NaNs: Number.NaN } as const;
type Kind = keyof typeof VALUES;

function seriesAt(minutes: readonly number[], kind: Kind): SeriesFixture {
  const samples = minutes.map((minute) => [START_MS + minute * 60_000, VALUES[kind]] as const);
  return { labels: { __name__: "up" }, chunks: mixedChunks(samples) };
}

/** Stores the copy of a raw block that is gone, as an earlier release wrote it. */
async function putOldCopy(
  tenant: TestTenant,
  id: number,
  minutes: readonly number[],
  sources: readonly number[],
  kind: Kind = "floats",
  resolutionMs = 300_000,
): Promise<void> {
  const writer = new TestTenant();
  writer.afterCompaction = addLossyCopies;
  await writer.upload([seriesAt(minutes, kind)], { fromMs: 0, toMs: 2 * HOUR_MS });
  await writer.compactUntil(3);
  const copy = (await writer.blocks()).find(({ thanos }) => thanos?.resolutionMs === resolutionMs);
  for (const [key, bytes] of await saved(writer, `t/downsampled/${copy?.ulid}/`)) {
    await tenant.bucket.put(key.replace(copy?.ulid ?? "", ulid(id)), bytes);
  }
  await editMeta(tenant, `downsampled/${ulid(id)}`, (meta) => {
    const hints = [copyOfHint(ulid(100 + id))];
    const compaction = { level: 2, sources: sources.map((source) => ulid(source)), hints };
    Object.assign(meta, { ulid: ulid(id), muninn: undefined, compaction });
  });
}

for (const [name, minutes, sources, left] of [
  ["lacks some of its samples", [0, 60], [50], 2],
  ["has more sources and lacks some of its samples", [0, 60, 90], [50, 51], 2],
  ["has all of its samples", [0, 30, 60], [50, 51], 1],
] as const) {
  test(`an earlier release's mark is checked against a copy that ${name} [slow]`, async () => {
    const tenant = new TestTenant();
    await putOldCopy(tenant, 1, [0, 30], [50]);
    await putOldCopy(tenant, 2, minutes, sources);
    await markWithoutProof(tenant, ulid(1), "all of its samples are in other blocks");
    await settle(tenant);
    const blocks = await tenant.blocks({ withMarked: true });
    assert.equal(blocks.length, left);
    assert.deepEqual(await tenant.blocks(), blocks);
  });
}

for (const details of ["all of its samples are in other blocks", `rewrite into ${ulid(2)}`]) {
  test(`an earlier release's mark does not rest on a copy with external labels that it cut (${details}) [slow]`, async () => {
    const tenant = new TestTenant();
    await putOldCopy(tenant, 1, [0, 30], [50]);
    await putOldCopy(tenant, 2, [0], [50]);
    for (const id of [1, 2]) {
      await editMeta(tenant, `downsampled/${ulid(id)}`, (meta) => {
        const cut = id === 2 ? [`muninn:without:${ulid(9)}`] : [];
        meta.compaction.hints = [copyOfHint(ulid(100)), ...cut];
        meta.thanos.labels = { site: "eu" };
      });
    }
    await markWithoutProof(tenant, ulid(1), details);
    await settle(tenant);
    assert.ok((await copies5m(tenant)).includes(ulid(1)));
  });
}

/** An old copy, and a raw block with its sources and samples at minutes 0, 60 and 110. */
async function withOldCopy(minutes: readonly number[], kind: Kind): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  await putOldCopy(tenant, 1, minutes, [50], kind);
  const raw = await tenant.upload([seriesAt([0, 60, 110], kind)], { fromMs: 0, toMs: 2 * HOUR_MS });
  await editMeta(tenant, raw, (meta) => {
    meta.compaction.sources = [ulid(50)];
  });
  await tenant.clock.advance(3 * DAY_MS);
  return tenant;
}

async function copies5m(tenant: TestTenant): Promise<string[]> {
  const copies = (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === 300_000);
  return copies.map((copy) => copy.ulid);
}

for (const [kind, minutes, left] of [
  ["floats", [0, 30], 2],
  ["histograms", [0, 30], 2],
  ["NaNs", [0, 30], 2],
  ["histograms", [0, 60, 105], 1],
] as const) {
  test(`a series deletion excuses a new copy only from the time that it touches (${kind} at ${minutes.join()}) [slow]`, async () => {
    const tenant = await withOldCopy(minutes, kind);
    await deleteSeries(tenant, "up", 100 * 60_000, 2 * HOUR_MS);
    await settle(tenant);
    assert.equal((await copies5m(tenant)).length, left);
  });
}

test("histograms at other times do not stand in for those of an older copy [slow]", async () => {
  const tenant = await withOldCopy([0, 30], "histograms");
  await settle(tenant);
  assert.ok((await copies5m(tenant)).includes(ulid(1)));
});

test("an older copy comes back when the deletion that excused its successor is abandoned [slow]", async () => {
  const tenant = await withOldCopy([0, 105], "floats");
  await deleteSeries(tenant, "up", 100 * 60_000, 2 * HOUR_MS);
  await compactAndClean(tenant);
  assert.ok(!(await copies5m(tenant)).includes(ulid(1)));
  await changeDeletions(tenant.bucket, TENANT, () => []);
  await settle(tenant);
  assert.ok((await copies5m(tenant)).includes(ulid(1)));
});

test("a deletion that an older copy has been through does not excuse the rest of a window [slow]", async () => {
  const tenant = await withOldCopy([0, 32], "floats");
  await deleteSeries(tenant, "up", 30 * 60_000, 31 * 60_000);
  await editMeta(tenant, `downsampled/${ulid(1)}`, (meta) => {
    meta.compaction.hints?.push(`muninn:without:${"0".repeat(26)}`);
  });
  await settle(tenant);
  assert.ok((await copies5m(tenant)).includes(ulid(1)));
});

test("a 1h copy comes back when a deletion that came between the two downsamplings is abandoned [slow]", async () => {
  const tenant = await downsampled();
  const hourly = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === HOUR_MS);
  assert.ok(hourly);
  for (const key of (await saved(tenant, `t/downsampled/${hourly.ulid}/`)).keys()) {
    await tenant.bucket.delete(key);
  }
  await putOldCopy(tenant, 1, [0], [50], "floats", HOUR_MS);
  await editMeta(tenant, `downsampled/${ulid(1)}`, (meta) => {
    meta.compaction.sources = [...hourly.compaction.sources];
  });
  await deleteSeries(tenant, '{__name__="up",job=""}', 0, DAY_MS);
  // The raw block's rewrite fails, so the 1h copy is made from a 5m copy that the deletion has not reached.
  tenant.bucket.before = async ({ key }) => {
    if (/^t\/\w{26}\/chunks\//.test(key)) throw new Error("unavailable");
  };
  await compactAndClean(tenant);
  tenant.bucket.before = async () => {};
  await changeDeletions(tenant.bucket, TENANT, () => []);
  await settle(tenant);
  assert.ok((await tenant.blocks()).some((block) => block.ulid === ulid(1)));
});

test("a compared copy comes back when the retention that excused its successor is corrected [slow]", async () => {
  const tenant = await withOldCopy([0, 105], "floats");
  const { limits } = tenant;
  const compactorSeriesRetention = [{ selector: "up", periodMs: DAY_MS }];
  const other = { ...seriesAt([0], "floats"), labels: { __name__: "other" } };
  await tenant.upload([other], { fromMs: 0, toMs: 2 * HOUR_MS });
  await tenant.clock.advance(DAY_MS);
  tenant.limits = { ...limits, compactorSeriesRetention };
  await compactAndClean(tenant);
  assert.ok(!(await copies5m(tenant)).includes(ulid(1)));
  await settle(tenant, 2);
  tenant.limits = limits;
  await settle(tenant);
  assert.ok((await copies5m(tenant)).includes(ulid(1)));
});

test("series that an earlier release deleted without seeing external labels come back", async () => {
  const tenant = new TestTenant();
  const block = await uploadHours(tenant);
  await editMeta(tenant, block, (meta) => {
    Object.assign(meta, {
      thanos: { ...(meta as { thanos?: object }).thanos, labels: { site: "eu" } },
    });
  });
  await tenant.clock.advance(3 * DAY_MS);
  await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
  await tenant.compactor().compact();
  await asEarlierRelease(tenant, block);
  await changeDeletions(tenant.bucket, TENANT, (all) =>
    all.map((one) => ({ ...one, selectors: ['{job="a",site!="eu"}'] })),
  );
  await settle(tenant);
  assert.deepEqual(await liveCounts(tenant), { [A]: 120, [B]: 120 });
});

test("a raw block with the sources of an expired one does not hide that one's copies [slow]", async () => {
  const tenant = await downsampled();
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 9);
  const copy = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === 300_000);
  assert.ok(copy);
  const other = await uploadHours(tenant);
  await editMeta(tenant, other, (meta) => {
    meta.compaction.sources = [...copy.compaction.sources];
  });
  const { blocks } = planBlocks((await listing(tenant)).index, DAY, RAW);
  assert.deepEqual(new Set(blocks.map(({ block }) => block.ulid)), new Set([copy.ulid, other]));
});
