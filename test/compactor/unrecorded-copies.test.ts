/** Downsampled copies of releases that did not record what they were made from. */

import assert from "node:assert/strict";
import test from "node:test";
import { copyOfHint } from "../../src/blocks/copy-of.ts";
import { RESOLUTIONS_MS } from "../../src/tsdb/block/block-meta.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { DAY_MS, HOUR_MS, START_MS, TestTenant } from "./fixture.ts";
import { addLossyCopies } from "./lossy-copies.ts";
import { editMeta, saved, settle } from "./stored-data.ts";

const { raw: RAW, fiveMinutes: FIVE_MINUTES, hour: HOUR } = RESOLUTIONS_MS;

async function downsampled(minutes: readonly number[]): Promise<TestTenant> {
  const writer = new TestTenant();
  writer.afterCompaction = addLossyCopies;
  const chunks = mixedChunks(minutes.map((minute) => [START_MS + minute * 60_000, 1] as const));
  await writer.upload([{ labels: { __name__: "up" }, chunks }], { fromMs: 0, toMs: 2 * HOUR_MS });
  await writer.compactUntil(3);
  return writer;
}

const WRITERS = { whole: await downsampled([0, 90]), cut: await downsampled([0]) };

type Version = readonly [keyof typeof WRITERS, resolutionMs: number];

/** Versions of one raw block with external labels, as release 0.2.0 left them. */
async function upgraded(...versions: readonly Version[]): Promise<TestTenant> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  for (const [i, [name, resolutionMs]] of versions.entries()) {
    const blocks = await WRITERS[name].blocks();
    const from = blocks.find(({ thanos }) => (thanos?.resolutionMs ?? RAW) === resolutionMs);
    assert.ok(from);
    const [folder, id] = resolutionMs === RAW ? ["", ulid(100)] : ["downsampled/", ulid(i + 1)];
    for (const [key, bytes] of await saved(WRITERS[name], `t/${folder}${from.ulid}/`)) {
      await tenant.bucket.put(key.replace(from.ulid, id), bytes);
    }
    await editMeta(tenant, folder + id, (meta) => {
      const hints = [
        ...(resolutionMs === RAW ? [] : [copyOfHint(ulid(100))]),
        ...(name === "cut" ? [`muninn:without:${ulid(9)}`] : []),
      ];
      const compaction = { level: 2, sources: [ulid(50)], hints };
      const thanos = { ...(meta as { thanos?: object }).thanos, labels: { site: "eu" } };
      Object.assign(meta, { ulid: id, muninn: undefined, compaction, thanos });
    });
  }
  await tenant.clock.advance(3 * DAY_MS);
  return tenant;
}

/** Of the fullest block of each resolution. */
async function samplesAtRest(tenant: TestTenant): Promise<number[]> {
  await settle(tenant);
  const blocks = await tenant.blocks();
  await settle(tenant, 1);
  assert.deepEqual(await tenant.blocks(), blocks);
  return [RAW, FIVE_MINUTES, HOUR].map((resolutionMs) => {
    const own = blocks.filter(({ thanos }) => thanos?.resolutionMs === resolutionMs);
    return Math.max(0, ...own.map(({ stats }) => stats.numSamples));
  });
}

for (const [keptMs, samples] of [
  [DAY_MS, [0, 0, 2]],
  [0, [0, 2, 2]],
] as const) {
  test(`the 1h copy of a cut 5m copy does not stand for the uncut one (5m kept for ${keptMs} ms)`, async () => {
    const tenant = await upgraded(["whole", FIVE_MINUTES], ["cut", FIVE_MINUTES], ["cut", HOUR]);
    tenant.limits = { ...tenant.limits, compactorRetention5mMs: keptMs };
    assert.deepEqual(await samplesAtRest(tenant), samples);
  });
}

test("a raw block does not expire on the word of a cut copy that names it", async () => {
  const tenant = await upgraded(["whole", RAW], ["cut", FIVE_MINUTES], ["cut", HOUR]);
  tenant.limits = { ...tenant.limits, compactorRetentionRawMs: DAY_MS };
  assert.deepEqual(await samplesAtRest(tenant), [0, 2, 2]);
  assert.equal((await tenant.blocks()).length, 2);
});

test("an upgrade downsamples nothing again before it is due to expire", async () => {
  const tenant = await upgraded(["whole", FIVE_MINUTES], ["whole", HOUR]);
  tenant.limits = { ...tenant.limits, compactorRetention5mMs: 30 * DAY_MS };
  const blocks = await tenant.blocks();
  await settle(tenant, 2);
  assert.deepEqual(await tenant.blocks(), blocks);
});

test("a restored 5m block replaces the 1h copy of its cut version [slow]", async () => {
  const tenant = await upgraded(["whole", FIVE_MINUTES], ["whole", HOUR], ["cut", HOUR]);
  await editMeta(tenant, `downsampled/${ulid(3)}`, (meta) => {
    const edits = { deletions: [] };
    const history = { inputs: [ulid(8)], ancestors: [ulid(8), ulid(1)], replaces: [], cuts: [] };
    Object.assign(meta, { muninn: { version: 1, block: ulid(3), edits, ...history } });
  });
  assert.deepEqual(await samplesAtRest(tenant), [0, 2, 2]);
  assert.equal((await tenant.blocks()).length, 2);
});

test("what is made of a copy without sources has none either, since it may be of any block", async () => {
  const tenant = await upgraded(["whole", FIVE_MINUTES]);
  await editMeta(tenant, `downsampled/${ulid(1)}`, (meta) => {
    Object.assign(meta, { compaction: { level: 2, sources: [] } });
  });
  tenant.limits = { ...tenant.limits, compactorRetention5mMs: DAY_MS };
  assert.deepEqual(await samplesAtRest(tenant), [0, 0, 2]);
  for (const { compaction } of await tenant.blocks()) assert.deepEqual(compaction.sources, []);
});
