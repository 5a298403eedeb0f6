/** Only some of a day's blocks come back from a backup. They must neither hide other blocks nor be taken for redundant. */

import assert from "node:assert/strict";
import test from "node:test";
import { planBlocks } from "../../src/querier/sources/blocks/plan-blocks.ts";
import { RESOLUTIONS_MS } from "../../src/tsdb/block/block-meta.ts";
import { queryFixture } from "../querier/query-fixture.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { compactAndClean, DAY, listing, sampleCounts, uploadHours } from "./small-day.ts";
import { A, B, editMeta, flipByte, liveCounts, putAll, saved, settle } from "./stored-data.ts";

const WRONG_RULE = [{ selector: '{job="a"}', periodMs: DAY_MS }];

function newTenant(): TestTenant {
  const tenant = new TestTenant();
  tenant.options = { ...tenant.options, retentionChangeDelayMs: tenant.options.deletionDelayMs };
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  tenant.afterCompaction = addHourCopies;
  return tenant;
}

function uploadJob(tenant: TestTenant, job: string, hour: number): Promise<string> {
  const fromMs = hour * HOUR_MS;
  const chunks = cutChunks(columnsOf([[START_MS + fromMs, 1]]));
  const series = [{ labels: { __name__: "up", job }, chunks }];
  return tenant.upload(series, { fromMs, toMs: fromMs + 2 * HOUR_MS });
}

async function backUp(tenant: TestTenant, resolutionMs: number): Promise<Map<string, Uint8Array>> {
  const block = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === resolutionMs);
  return await saved(tenant, `t/${resolutionMs === 0 ? "" : "downsampled/"}${block?.ulid}/`);
}

async function jobsRead(tenant: TestTenant): Promise<string> {
  return (
    await blocksQueryable(tenant).labelValues(TENANT, "job", { ...DAY, matcherSets: [], limit: 0 })
  ).join();
}

const CUTS: Record<string, (tenant: TestTenant) => Promise<void>> = {
  "a corrected rule": async (tenant) => {
    tenant.limits = { ...tenant.limits, compactorSeriesRetention: WRONG_RULE };
    await settle(tenant, 3);
    tenant.limits = { ...tenant.limits, compactorSeriesRetention: [] };
  },
  "a finished deletion": async (tenant) => {
    await deleteSeries(tenant, '{job="a"}', 0, DAY_MS);
    await settle(tenant, 4);
  },
};

for (const [name, cut] of Object.entries(CUTS)) {
  for (const lateBlocks of [0, 2]) {
    test(`restored copies keep what ${name} cut from their raw block (late blocks: ${lateBlocks}) [slow]`, async () => {
      const tenant = newTenant();
      await uploadHours(tenant);
      await tenant.compactUntil(3);
      const backup = await saved(tenant, "t/downsampled/");
      await cut(tenant);
      assert.equal(await jobsRead(tenant), "b");
      await putAll(tenant, backup);
      for (let i = 0; i < lateBlocks; i++) {
        await uploadJob(tenant, "b", 2);
        await tenant.compactUntil(0);
      }
      tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
      await settle(tenant, 3);
      assert.equal(await jobsRead(tenant), "a,b");
      tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
      await settle(tenant, 3);
      assert.equal(await jobsRead(tenant), "a,b");
    });
  }

  test(`a restored 1 h copy keeps what ${name} cut from its 5 m copy [slow]`, async () => {
    const tenant = newTenant();
    tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
    await uploadHours(tenant);
    await tenant.compactUntil(3);
    await settle(tenant, 2);
    const backup = await backUp(tenant, RESOLUTIONS_MS.hour);
    await cut(tenant);
    tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
    await settle(tenant, 2);
    assert.equal(await jobsRead(tenant), "b");
    await putAll(tenant, backup);
    await settle(tenant, 3);
    assert.equal(await jobsRead(tenant), "a,b");
  });

  for (const restored of ["before", "after"]) {
    test(`copies restored ${restored} a late merge keep what ${name} cut while downsampling was off [slow]`, async () => {
      const tenant = newTenant();
      await uploadHours(tenant);
      await tenant.compactUntil(3);
      const backup = await saved(tenant, "t/downsampled/");
      tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: false };
      await cut(tenant);
      if (restored === "before") await putAll(tenant, backup);
      await uploadJob(tenant, "b", 2);
      await settle(tenant, 3);
      if (restored === "after") await putAll(tenant, backup);
      tenant.limits = {
        ...tenant.limits,
        compactorDownsamplingEnabled: true,
        compactorRetentionRawMs: DAY_MS,
      };
      await settle(tenant, 3);
      assert.equal(await jobsRead(tenant), "a,b");
      tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
      await settle(tenant, 3);
      assert.equal(await jobsRead(tenant), "a,b");
    });
  }

  test(`a restored 5 m copy that ${name} had cut does not cause the loss of an uncut 1 h copy [slow]`, async () => {
    const tenant = newTenant();
    tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
    await uploadHours(tenant);
    await tenant.compactUntil(3);
    await settle(tenant, 2);
    const uncut = await backUp(tenant, RESOLUTIONS_MS.hour);
    await cut(tenant);
    const backup = await backUp(tenant, RESOLUTIONS_MS.fiveMinutes);
    const retain5m = async (compactorRetention5mMs: number): Promise<void> => {
      tenant.limits = { ...tenant.limits, compactorRetention5mMs };
      await settle(tenant, 3);
    };
    await retain5m(DAY_MS);
    await putAll(tenant, uncut);
    await retain5m(0);
    assert.equal(await jobsRead(tenant), "a,b");
    await putAll(tenant, backup);
    await settle(tenant, 3);
    await using api = queryFixture([blocksQueryable(tenant)]);
    const rest = `time=${START_MS / 1000 + 4 * 3600}&max_source_resolution=1h`;
    const { body } = await api.get(`query?query=sum(count_over_time(up[6h]))&${rest}`);
    assert.equal(body.data.result[0].value[1], "240");
    await retain5m(DAY_MS);
    assert.equal(await jobsRead(tenant), "a,b");
  });
}

test("with downsampling off, restored copies outlive the raw block restored with them [slow]", async () => {
  const tenant = newTenant();
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const backup = new Map([
    ...(await backUp(tenant, 0)),
    ...(await saved(tenant, "t/downsampled/")),
  ]);
  await CUTS["a corrected rule"]?.(tenant);
  tenant.limits = {
    ...tenant.limits,
    compactorDownsamplingEnabled: false,
    compactorRetentionRawMs: DAY_MS,
  };
  await settle(tenant, 2);
  await putAll(tenant, backup);
  await settle(tenant, 3);
  assert.equal(await jobsRead(tenant), "a,b");
});

test("a restored block that a wrong rule had cut does not hide the copies of the repaired day [slow]", async () => {
  const tenant = newTenant();
  const { limits } = tenant;
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  tenant.limits = { ...limits, compactorSeriesRetention: WRONG_RULE };
  await compactAndClean(tenant);
  const backup = await backUp(tenant, 0);
  tenant.limits = limits;
  await settle(tenant, 2);
  tenant.limits = { ...limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  assert.equal(await jobsRead(tenant), "a,b");
  tenant.limits = limits;
  await putAll(tenant, backup);
  await settle(tenant, 2);
  assert.equal(await jobsRead(tenant), "a,b");
});

/** A day of four blocks, of which only copies without a record are left, as Thanos writes them. */
async function thanosDay() {
  const tenant = newTenant();
  const { limits } = tenant;
  const backups = new Map<string, Map<string, Uint8Array>>();
  for (const [job, hour] of Object.entries({ a: 0, b: 2, c: 4, d: 6 })) {
    backups.set(job, await saved(tenant, `t/${await uploadJob(tenant, job, hour)}/`));
  }
  await tenant.compactUntil(3);
  tenant.limits = { ...limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  for (const { ulid } of await tenant.blocks()) {
    await editMeta(tenant, `downsampled/${ulid}`, (meta) => {
      Object.assign(meta, { muninn: undefined, compaction: { ...meta.compaction, hints: [] } });
    });
  }
  tenant.limits = limits;
  const restore = (job: string) => putAll(tenant, backups.get(job) ?? new Map());
  return { tenant, restore };
}

for (const other of ["restored", "backfilled"]) {
  test(`a restored block, merged with a ${other} one, does not hide Thanos' copy of the time between them [slow]`, async () => {
    const { tenant, restore } = await thanosDay();
    await restore("a");
    await (other === "restored" ? restore("c") : uploadJob(tenant, "c", 3));
    await tenant.compactUntil(0);
    const between = {
      ...DAY,
      minTimeMs: START_MS + 2 * HOUR_MS,
      maxTimeMs: START_MS + 3 * HOUR_MS - 1,
    };
    const jobs = await blocksQueryable(tenant).labelValues(TENANT, "job", {
      ...between,
      matcherSets: [],
      limit: 0,
    });
    assert.ok(jobs.includes("b"), jobs.join());
  });
}

test("a block that comes back with other external labels does not give way to its earlier copies", async () => {
  const tenant = newTenant();
  const { limits } = tenant;
  const ulid = await uploadHours(tenant);
  const backup = await saved(tenant, `t/${ulid}/`);
  await editMeta(tenant, ulid, (meta) => {
    meta.thanos.labels = { site: "eu" };
  });
  await tenant.compactUntil(3);
  tenant.limits = { ...limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  tenant.limits = limits;
  await putAll(tenant, backup);
  for (const days of [0, 2]) {
    if (days > 0) await settle(tenant, days);
    const { index } = await listing(tenant);
    const { blocks } = planBlocks(index, DAY, {
      resolutionMaxMs: HOUR_MS,
    });
    assert.deepEqual(blocks.map(({ block }) => block.labels["site"] ?? "").sort(), ["", "eu"]);
  }
});

for (const [restored, left] of [
  ["raw", "fiveMinutes"],
  ["raw", "hour"],
  ["fiveMinutes", "hour"],
] as const) {
  test(`a restored ${restored} block and a later ${left} copy count each sample once [slow]`, async () => {
    const tenant = newTenant();
    const { limits } = tenant;
    await uploadHours(tenant);
    await tenant.compactUntil(3);
    const backup = await backUp(tenant, RESOLUTIONS_MS[restored]);
    await uploadJob(tenant, "c", 0);
    await settle(tenant, 2);
    tenant.limits = {
      ...limits,
      compactorRetentionRawMs: DAY_MS,
      compactorRetention5mMs: left === "hour" ? DAY_MS : 0,
    };
    await settle(tenant, 3);
    tenant.limits = limits;
    await putAll(tenant, backup);
    await tenant.compactor().clean();
    const { blocks } = planBlocks((await listing(tenant)).index, DAY, { resolutionMaxMs: 0 });
    assert.deepEqual(
      new Set(blocks.map(({ block }) => block.resolutionMs)),
      // A lossless copy is read as raw data.
      new Set([0, left === "hour" ? HOUR_MS : 0]),
    );
    for (const days of [0, 2]) {
      if (days > 0) await settle(tenant, days);
      await using api = queryFixture([blocksQueryable(tenant)]);
      for (const resolution of ["0s", "auto", "5m", "1h"]) {
        const rest = `time=${START_MS / 1000 + 4 * 3600}&max_source_resolution=${resolution}`;
        const total = async (name: string): Promise<number> => {
          const { body } = await api.get(`query?query=sum(${name}(up[6h]))&${rest}`);
          return Number(body.data.result[0].value[1]);
        };
        const when = `${resolution} after ${days} days`;
        // Two series count from 0 to 119, and the late one has a single 1.
        assert.equal(await total("count_over_time"), 2 * 120 + 1, when);
        assert.equal(await total("sum_over_time"), 2 * 7140 + 1, when);
        // It is extrapolated by half a scrape interval, or by up to half a 5 m window.
        const increase = (await total("increase")) / 2;
        assert.ok(increase >= 119 && increase <= 119 + 2.5, `${when}: ${increase}`);
      }
    }
  });
}

test("a copy from before an earlier rule is replaced once it is found to have nothing more [slow]", async () => {
  const tenant = newTenant();
  const { limits } = tenant;
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const backup = await saved(tenant, "t/downsampled/");
  tenant.limits = { ...limits, compactorDownsamplingEnabled: false };
  for (const selector of ['{job="none"}', '{job="a"}']) {
    const compactorSeriesRetention = [{ selector, periodMs: DAY_MS }];
    tenant.limits = { ...tenant.limits, compactorSeriesRetention };
    await settle(tenant, 2);
  }
  await putAll(tenant, backup);
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  await settle(tenant, 3);
  assert.deepEqual(
    (await tenant.blocks()).map(({ stats }) => stats.numSeries),
    [1, 1, 1],
  );
});

test("restored copies beside newer ones do not hide a late sample of the same series [slow]", async () => {
  const tenant = newTenant();
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const backup = await saved(tenant, "t/downsampled/");
  await CUTS["a corrected rule"]?.(tenant);
  const chunks = cutChunks(columnsOf([[START_MS + 90_000, 1]]));
  const late = [{ labels: { __name__: "up", job: "b" }, chunks }];
  await tenant.upload(late, { fromMs: 0, toMs: 2 * HOUR_MS });
  await settle(tenant, 2);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 2);
  await putAll(tenant, backup);
  await settle(tenant, 1);
  await using api = queryFixture([blocksQueryable(tenant)]);
  for (const resolution of ["0s", "auto", "5m", "1h"]) {
    const rest = `time=${START_MS / 1000 + 4 * 3600}&max_source_resolution=${resolution}`;
    const { body } = await api.get(`query?query=sum(count_over_time(up[6h]))&${rest}`);
    assert.equal(body.data.result[0].value[1], "241", resolution);
  }
});

test("copies that are restored while the wrong rule is still in force return with its correction [slow]", async () => {
  const tenant = newTenant();
  const { limits } = tenant;
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const backup = await saved(tenant, "t/downsampled/");
  const wrong = { ...limits, compactorSeriesRetention: WRONG_RULE };
  tenant.limits = wrong;
  await settle(tenant, 3);
  // After these, no copy records the saved ones, and the raw block is due to be downsampled.
  for (const compactorDownsamplingEnabled of [true, false]) {
    tenant.limits = { ...wrong, compactorDownsamplingEnabled };
    await uploadJob(tenant, "b", 2);
    await settle(tenant, 2);
  }
  await putAll(tenant, backup);
  tenant.limits = wrong;
  await tenant.compactor().compact();
  tenant.limits = { ...limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 3);
  assert.equal(await jobsRead(tenant), "a,b");
  tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
  await settle(tenant, 3);
  assert.equal(await jobsRead(tenant), "a,b");
});

for (const corrupt of ["restored", "cut"]) {
  test(`of a restored copy and the one that was cut from it, a corrupt ${corrupt} one replaces nothing [slow]`, async () => {
    const tenant = newTenant();
    const periods = { compactorRetentionRawMs: DAY_MS, compactorRetention5mMs: DAY_MS };
    tenant.limits = { ...tenant.limits, ...periods };
    await uploadHours(tenant);
    await tenant.compactUntil(3);
    await settle(tenant, 3);
    const [restored] = await tenant.blocks();
    const backup = await backUp(tenant, RESOLUTIONS_MS.hour);
    tenant.limits = { ...tenant.limits, compactorSeriesRetention: WRONG_RULE };
    await settle(tenant, 3);
    const [cut] = await tenant.blocks({ withMarked: true });
    assert.ok(cut !== undefined && restored !== undefined && cut.ulid !== restored.ulid);
    if (corrupt === "restored") tenant.limits = { ...tenant.limits, compactorSeriesRetention: [] };
    await putAll(tenant, backup);
    const [bad, good] = corrupt === "restored" ? [restored, cut] : [cut, restored];
    await flipByte(tenant, `t/downsampled/${bad.ulid}/chunks/000001`);
    await settle(tenant, 3);
    const others = await tenant.blocks({ except: bad.ulid });
    assert.deepEqual(
      others.map(({ stats }) => stats.numSeries),
      [1],
      `${good.ulid} or its rewrite stays`,
    );
    assert.ok((await tenant.keys()).includes(`t/downsampled/${bad.ulid}/no-compact-mark.json`));
  });
}

async function corruptOne(tenant: TestTenant, resolutionMs: number): Promise<string> {
  const block = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === resolutionMs);
  const folder = `t/${resolutionMs === 0 ? "" : "downsampled/"}${block?.ulid}`;
  await flipByte(tenant, `${folder}/chunks/000001`);
  return block?.ulid ?? "";
}

test("a raw block does not expire in favour of a corrupt copy [slow]", async () => {
  const tenant = newTenant();
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const corrupt = await corruptOne(tenant, RESOLUTIONS_MS.fiveMinutes);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await tenant.compactor().clean();
  assert.deepEqual(await liveCounts(tenant, corrupt), { [A]: 120, [B]: 120 });
  await settle(tenant, 3);
  assert.deepEqual(await liveCounts(tenant, corrupt), {});
  assert.deepEqual(await sampleCounts(blocksQueryable(tenant)), [120, 120]);
});

test("restored copies are not given up because a corrupt raw block could make them again [slow]", async () => {
  const tenant = newTenant();
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const copies = await saved(tenant, "t/downsampled/");
  const raw = await backUp(tenant, 0);
  await CUTS["a corrected rule"]!(tenant);
  await putAll(tenant, new Map([...copies, ...raw]));
  await flipByte(tenant, [...raw.keys()].find((key) => key.endsWith("chunks/000001"))!);
  await settle(tenant, 4);
  const keys = await tenant.keys();
  assert.deepEqual(
    [...copies.keys()].filter((key) => key.endsWith("meta.json") && !keys.includes(key)),
    [],
  );
});

test("a foreign file among the chunks does not make a copy corrupt", async () => {
  const tenant = newTenant();
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  for (const key of await tenant.keys()) {
    if (key.startsWith("t/downsampled/") && key.endsWith("chunks/000001"))
      await tenant.bucket.put(key.replace("000001", ".DS_Store"), Buffer.from("other"));
  }
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  await settle(tenant, 3);
  assert.deepEqual(await liveCounts(tenant), {});
});

test("a cleanup that has spent its time on reading copies leaves the other marks to the next", async () => {
  const tenant = newTenant();
  await uploadHours(tenant);
  await tenant.compactUntil(3);
  const periods = { compactorRetentionRawMs: DAY_MS, compactorRetention5mMs: DAY_MS };
  tenant.limits = { ...tenant.limits, ...periods };
  const compactor = tenant.compactor();
  const getRange = tenant.bucket.getRange.bind(tenant.bucket);
  let isSlow = true;
  tenant.bucket.getRange = async (key, ...rest) => {
    if (isSlow && key.includes("/downsampled/") && key.includes("/chunks/"))
      await tenant.clock.advance(6 * 60_000);
    return await getRange(key, ...rest);
  };
  await compactor.clean();
  assert.equal((await tenant.blocks()).length, 2);
  isSlow = false;
  await compactor.clean();
  assert.equal((await tenant.blocks()).length, 1);
});
