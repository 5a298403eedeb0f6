/** Samples that tombstones deleted from a block must not return from a downsampled copy that was made before. */

import assert from "node:assert/strict";
import test from "node:test";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { openRemoteBlock } from "../../src/blocks/remote-block.ts";
import type { Limits } from "../../src/model/limits.ts";
import { LOSSLESS_HINT } from "../../src/tsdb/block/lossless.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { queryFixture } from "../querier/query-fixture.ts";
import { UP } from "../store-gateway/gateway-fixture.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { uploadHours } from "./small-day.ts";
import { editMeta, putAll, saved, settle } from "./stored-data.ts";

const ON = { compactorDownsamplingEnabled: true };
const OFF = { compactorDownsamplingEnabled: false };
const rule = (job: string) => ({
  compactorSeriesRetention: [{ selector: `{job="${job}"}`, periodMs: DAY_MS }],
});
const NO_RULE = { compactorSeriesRetention: [] };

/** Deletes the first minutes of each series. Returns the file's key. */
async function putTombstonesOn(tenant: TestTenant, resolutionMs: number, minutes: number[]) {
  const block = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === resolutionMs);
  const folder = resolutionMs === 0 ? TENANT : `${TENANT}/downsampled`;
  const refs = await (await openRemoteBlock(tenant.bucket, folder, block?.ulid ?? "")).refs(UP);
  const ranges = minutes.map(
    (count, i) =>
      [refs[i] ?? 0, [{ minTimeMs: 0, maxTimeMs: START_MS + count * 60_000 - 1 }]] as const,
  );
  const key = `${folder}/${block?.ulid}/tombstones`;
  await tenant.bucket.put(key, formatTombstones(new Map(ranges)));
  return key;
}

/** Two series of 120 samples, at every resolution. */
async function downsampledDay(
  upload: (tenant: TestTenant) => Promise<unknown> = uploadHours,
  tenant = new TestTenant(),
) {
  tenant.options = { ...tenant.options, retentionChangeDelayMs: tenant.options.deletionDelayMs };
  const set = (limits: Partial<Limits>) => {
    tenant.limits = { ...tenant.limits, ...limits };
  };
  set(ON);
  tenant.afterCompaction = addHourCopies;
  await upload(tenant);
  await tenant.compactUntil(3);
  return {
    tenant,
    set,
    settleWith: (limits: Partial<Limits>) => {
      set(limits);
      return settle(tenant, 2);
    },
    putTombstones: (...minutes: number[]) => putTombstonesOn(tenant, 0, minutes),
    /** Samples of the first two hours, at every setting. */
    expect: async (wanted: number | RegExp) => {
      await using api = queryFixture([blocksQueryable(tenant)]);
      for (const resolution of ["0s", "auto", "5m", "1h"]) {
        const rest = `time=${START_MS / 1000 + 7199.999}&max_source_resolution=${resolution}`;
        const { body } = await api.get(`query?query=sum(count_over_time(up[6h]))&${rest}`);
        if (wanted instanceof RegExp) assert.match(String(body.warnings), wanted, resolution);
        else {
          const count = Number(body.data.result[0]?.value[1] ?? 0);
          assert.deepEqual([count, body.warnings], [wanted, undefined], resolution);
        }
      }
    },
  };
}

for (const between of ["rule", "deletion"]) {
  test(`copies from before tombstones are replaced though a ${between} came and went between merges [slow]`, async () => {
    const { tenant, set, settleWith, putTombstones, expect } = await downsampledDay();
    set(OFF);
    await putTombstones(60);
    await uploadHours(tenant, 2 * HOUR_MS);
    if (between === "deletion") await deleteSeries(tenant, '{job="none"}', 0, DAY_MS);
    await settleWith(between === "rule" ? rule("none") : {});
    await settleWith(NO_RULE);
    await uploadHours(tenant, 4 * HOUR_MS);
    await settleWith({});
    await expect(180);
    await settleWith({ ...ON, compactorRetentionRawMs: DAY_MS });
    assert.equal((await tenant.blocks()).length, 2);
    await expect(180);
  });
}

test("copies from before tombstones are replaced when a rule cuts a later version of their block [slow]", async () => {
  const { tenant, settleWith, set, putTombstones, expect } = await downsampledDay();
  set(OFF);
  await putTombstones(60);
  await uploadHours(tenant, 2 * HOUR_MS);
  await settleWith({});
  await settleWith({ ...ON, ...rule("b") });
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(60);
});

test("with downsampling off, a block with tombstones is read in place of its copies, and outlives its period [slow]", async () => {
  const { settleWith, putTombstones, expect } = await downsampledDay();
  await putTombstones(60);
  await settleWith(OFF);
  await expect(180);
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(180);
  await settleWith(ON);
  await expect(180);
});

test("copies do not bring back a block of which tombstones and a deletion left nothing", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay();
  await putTombstones(120);
  await deleteSeries(tenant, '{job="b"}', 0, DAY_MS);
  await settleWith({});
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(0);
});

test("a restored copy with samples that no other block has is kept, and queries warn of its deleted ones [slow]", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay();
  const backup = await saved(tenant, "t/downsampled/");
  await putTombstones(60);
  await settleWith(rule("b"));
  await settleWith(NO_RULE);
  await expect(60);
  await putAll(tenant, backup);
  await settleWith({});
  await expect(60);
  for (const limits of [{ compactorRetentionRawMs: DAY_MS }, { compactorRetention5mMs: DAY_MS }]) {
    await settleWith(limits);
    await expect(/block \w+ may have samples that tombstones deleted/);
  }
});

for (const [resolutionMs, before, after] of [
  [0, { compactorRetention5mMs: DAY_MS }, { compactorRetentionRawMs: DAY_MS }],
  [300_000, { compactorRetentionRawMs: DAY_MS }, { compactorRetention5mMs: DAY_MS }],
] as const) {
  test(`tombstones removed from a block of resolution ${resolutionMs} leave no cut copy [slow]`, async () => {
    const { tenant, settleWith, expect } = await downsampledDay();
    await settleWith(before);
    const key = await putTombstonesOn(tenant, resolutionMs, [60]);
    await settleWith({});
    await tenant.bucket.delete(key);
    await settleWith({});
    await settleWith(after);
    await expect(240);
  });
}

test("a restored 5 m copy does not replace the only block that knows of tombstones [slow]", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay();
  const backup = await saved(tenant, "t/downsampled/");
  await putTombstones(60);
  await settleWith({});
  await settleWith({ compactorRetentionRawMs: DAY_MS, compactorRetention5mMs: DAY_MS });
  await expect(180);
  await putAll(tenant, backup);
  await settleWith({});
  await expect(/tombstones deleted/);
});

test("a restored copy from earlier tombstones gets no warning on the current one [slow]", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay();
  await putTombstones(15);
  await settleWith({});
  const hourly = (await tenant.blocks()).find(({ thanos }) => thanos?.resolutionMs === HOUR_MS);
  const backup = await saved(tenant, `t/downsampled/${hourly?.ulid}/`);
  for (const minutes of [30, 60]) {
    await putTombstones(minutes);
    await settleWith({});
  }
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await putAll(tenant, backup);
  await settleWith({});
  await expect(180);
});

test("queries warn of a copy without a record that has samples which tombstones deleted [slow]", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay();
  for (const { ulid, thanos } of await tenant.blocks()) {
    if (thanos?.resolutionMs === 0) continue;
    await editMeta(tenant, `downsampled/${ulid}`, (meta) => {
      Object.assign(meta, {
        muninn: undefined,
        compaction: {
          ...meta.compaction,
          hints: (meta.compaction.hints ?? []).filter((hint) => hint === LOSSLESS_HINT),
        },
      });
    });
  }
  await putTombstones(60);
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(/tombstones deleted/);
  // This leaves nothing of the 1 h block that knows of them.
  await settleWith({ compactorRetention5mMs: DAY_MS });
  await deleteSeries(tenant, '{job="b"}', 0, DAY_MS);
  await deleteSeries(tenant, '{job="a"}', HOUR_MS, DAY_MS);
  await settleWith({});
  await expect(/tombstones deleted/);
});

for (const [expiring, limits] of Object.entries({
  "raw block expires": { compactorRetentionRawMs: DAY_MS },
  "raw and 5 m blocks expire": { compactorRetentionRawMs: DAY_MS, compactorRetention5mMs: DAY_MS },
})) {
  test(`tombstones that change as the ${expiring} leave no old copy and no warning [slow]`, async () => {
    const { tenant, settleWith, set, putTombstones, expect } = await downsampledDay();
    await putTombstones(30);
    await settleWith({});
    await putTombstones(60);
    set(limits);
    // One compactor throughout: a new one compares all blocks again.
    const compactor = tenant.compactor();
    for (let round = 0; round < 8; round++) {
      await compactor.clean();
      await compactor.compact();
      await compactor.clean();
      await tenant.clock.advance(6 * HOUR_MS);
    }
    await compactor.clean();
    await expect(180);
  });
}

for (const [state, limits] of Object.entries({ on: ON, off: OFF })) {
  test(`changed tombstones with an earlier modification time apply: downsampling ${state} [slow]`, async () => {
    const tenant = new TestTenant();
    tenant.bucket = new MemoryBucket(tenant.wallClock);
    const { settleWith, set, putTombstones, expect } = await downsampledDay(uploadHours, tenant);
    await putTombstones(30);
    await settleWith({});
    set(limits);
    tenant.skewMs = -100 * DAY_MS;
    await putTombstones(60);
    tenant.skewMs = 0;
    await uploadHours(tenant, 8 * HOUR_MS);
    await settleWith({});
    await expect(180);
    await settleWith({ compactorRetentionRawMs: DAY_MS });
    await expect(180);
  });
}

test("tombstones reach the copies of a block that has had more cuts than a record holds [slow]", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay(async (tenant) => {
    for (let i = 0; i < 12; i++) await uploadHours(tenant, i * 2 * HOUR_MS);
    await changeDeletions(tenant.bucket, TENANT, () =>
      Array.from({ length: 90 }, (_, i) => ({
        id: String(i).padStart(26, "0"),
        requestedAtMs: tenant.clock.nowMs(),
        selectors: [`{job="x${i}"}`],
        minTimeMs: START_MS,
        maxTimeMs: START_MS + DAY_MS,
      })),
    );
  });
  await settleWith({});
  await putTombstones(30);
  await settleWith({});
  await putTombstones(60);
  await uploadHours(tenant, 4 * HOUR_MS);
  await settleWith({});
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(180);
  for (const { origin } of await tenant.blocks()) assert.ok(Number(origin?.cuts?.length) <= 1000);
});

async function forgetCuts(tenant: TestTenant): Promise<void> {
  for (const { ulid, thanos } of await tenant.blocks()) {
    await editMeta(tenant, thanos?.resolutionMs ? `downsampled/${ulid}` : ulid, (meta) => {
      Object.assign(meta.muninn ?? {}, { cuts: undefined });
    });
  }
}

test("tombstones reach the copies of a block whose record does not list its cuts [slow]", async () => {
  const { tenant, settleWith, putTombstones, expect } = await downsampledDay(async (tenant) => {
    await uploadHours(tenant);
    await uploadHours(tenant, 2 * HOUR_MS);
  });
  await forgetCuts(tenant);
  await putTombstones(60);
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(180);
});

test("a record that does not list its cuts is no proof that a restored copy is redundant [slow]", async () => {
  const { tenant, settleWith, expect } = await downsampledDay();
  const backup = await saved(tenant, "t/downsampled/");
  await settleWith(rule("a"));
  await settleWith(NO_RULE);
  await expect(120);
  await forgetCuts(tenant);
  await putAll(tenant, backup);
  await uploadHours(tenant, 4 * HOUR_MS);
  await settleWith({});
  await settleWith({ compactorRetentionRawMs: DAY_MS });
  await expect(240);
});
