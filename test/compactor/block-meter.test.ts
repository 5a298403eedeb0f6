import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import type { Compactor } from "../../src/compactor/compactor.ts";
import { METERING_FOLDER, tenantMonthKey } from "../../src/metering/records.ts";
import { readUsage, type UsageDay } from "../../src/metering/report.ts";
import { writeTenantDeletion } from "../testkit/marks.ts";
import { SEED } from "../testkit/seed.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const RANGE_MS = 2 * HOUR_MS;

/** A series, and a time since the start. */
type Sample = readonly [name: string, atMs: number];

function upload(world: TestTenant, samples: readonly Sample[], fromMs: number, toMs: number) {
  const series = [...Map.groupBy(samples, ([name]) => name)].map(([job, own]) => ({
    labels: { __name__: "m", job },
    chunks: [{ columns: columnsOf(own.map(([, atMs]) => [START_MS + atMs, 1])) }],
  }));
  return world.upload(series, { fromMs, toMs });
}

/** One every 20 minutes. */
function samplesOf(names: string, fromMs: number, toMs: number): Sample[] {
  const times = Array.from({ length: (toMs - fromMs) / 1_200_000 }, (_, i) => fromMs + i * 1.2e6);
  return names.split("").flatMap((name) => times.map((atMs): Sample => [name, atMs]));
}

function usage({ bucket }: TestTenant, end = "2026-01-01"): Promise<UsageDay[]> {
  const query = { start: "2026-01-01", end, isWanted: () => true };
  return readUsage(bucket, query, new AbortController().signal);
}

async function firstDay(world: TestTenant): Promise<string> {
  const [day] = await usage(world);
  return `${day?.state} ${day?.samples} samples, ${day?.series} series`;
}

async function run(world: TestTenant, compactor: Compactor, rounds: number, stepMs = HOUR_MS) {
  for (let round = 0; round < rounds; round++) {
    await world.clock.advance(stepMs);
    await compactor.compact();
    await compactor.clean();
  }
}

/** Its first day has 12 samples in two series, from two replicas. */
async function withFinalDay(): Promise<[TestTenant, Compactor]> {
  const world = new TestTenant();
  const compactor = world.compactor();
  await world.clock.advance(3 * HOUR_MS);
  for (const names of ["ab", "b"]) await upload(world, samplesOf(names, 0, RANGE_MS), 0, RANGE_MS);
  await run(world, compactor, 1);
  assert.equal(await firstDay(world), "open 12 samples, 2 series");
  await run(world, compactor, 3, 12 * HOUR_MS);
  assert.equal(await firstDay(world), "open 12 samples, 2 series");
  await run(world, compactor, 2);
  assert.equal(await firstDay(world), "final 12 samples, 2 series");
  return [world, compactor];
}

test("a sample counts once, whatever the replicas, shards, restarts and retention [slow]", async () => {
  for (let seed = SEED; seed < SEED + 8; seed++) {
    const random = new SeededRandom(seed);
    const below = (count: number): number => random.uint32() % count;
    const retentionMs = [0, 3 * HOUR_MS, 8 * HOUR_MS, HOUR_MS][seed % 4] ?? 0;
    const hasRule = retentionMs === 0 && seed % 8 < 4;
    const world = new TestTenant();
    world.limits = {
      ...world.limits,
      compactorBlocksRetentionPeriodMs: retentionMs,
      compactorSeriesRetention: hasRule ? [{ selector: '{job="a"}', periodMs: 4 * HOUR_MS }] : [],
      compactorSplitAndMergeShards: below(2) * 2,
      compactorDownsamplingEnabled: below(2) === 0,
    };
    const ingesters = 3 + below(3);
    let [compactor, stored] = [world.compactor(), 0];
    for (let hour = 1; hour <= 44; hour++) {
      const toMs = (hour - 1) * HOUR_MS;
      // The ingesters upload an hour after the range, and the compactor comes half an hour later.
      await world.clock.advance(HOUR_MS / 2);
      if (toMs > 0 && toMs <= DAY_MS && toMs % RANGE_MS === 0 && below(3) > 0) {
        const all = samplesOf("abcd", toMs - RANGE_MS, toMs);
        const held = Array.from({ length: ingesters }, (): Sample[] => []);
        for (const sample of all) {
          const missed = below(4);
          for (const replica of [0, 1, 2].filter((one) => one !== missed))
            held[(sample[0].charCodeAt(0) + replica) % ingesters]?.push(sample);
        }
        for (const own of held) if (own.length > 0) await upload(world, own, toMs - RANGE_MS, toMs);
        stored += all.length;
      }
      if (below(6) === 0) compactor = world.compactor();
      await run(world, compactor, 1, HOUR_MS / 2);
      const [day] = await usage(world);
      const where = `seed ${seed}, hour ${hour}: ${JSON.stringify(day)}`;
      assert.ok((day?.samples ?? 0) <= stored, where);
      if (day?.state === "final") assert.equal(day.samples, stored, where);
    }
    // Replicas that expire before they are merged cannot be told apart.
    if (retentionMs === HOUR_MS) assert.match(await firstDay(world), /^estimate/, `seed ${seed}`);
    else assert.equal(await firstDay(world), `final ${stored} samples, 4 series`, `seed ${seed}`);
  }
});

test("a backfill reopens its day, and counts only its new samples", async () => {
  const [world, compactor] = await withFinalDay();
  await upload(world, samplesOf("bc", 0, RANGE_MS), 0, RANGE_MS);
  await compactor.clean();
  assert.match(await firstDay(world), /^open/);
  await run(world, compactor, 3);
  assert.equal(await firstDay(world), "final 18 samples, 3 series");
  assert.equal((await usage(world))[0]?.final_since, new Date(world.clock.nowMs()).toJSON());
});

test("deleting series or expiring blocks lowers only the bytes [slow]", async () => {
  const [world, compactor] = await withFinalDay();
  const deletion = {
    id: "01JAZZ0000000000000000000A",
    selectors: ['{job="a"}'],
    minTimeMs: START_MS,
    maxTimeMs: START_MS + DAY_MS,
    requestedAtMs: world.clock.nowMs(),
  };
  await changeDeletions(world.bucket, TENANT, () => [deletion]);
  await run(world, compactor, 3, 10 * HOUR_MS);
  assert.equal((await world.blocks({ withMarked: true }))[0]?.stats.numSamples, 6);
  world.limits = { ...world.limits, compactorBlocksRetentionPeriodMs: HOUR_MS };
  await run(world, compactor, 3, 4 * DAY_MS);
  assert.deepEqual(await world.blocks({ withMarked: true }), []);
  assert.equal(await firstDay(world), "final 12 samples, 2 series");
  const sizes = (await usage(world, "2026-01-31")).map(({ bucket_bytes }) => bucket_bytes ?? 0);
  assert.ok((sizes[0] ?? 0) > (sizes[2] ?? 0) && (sizes[2] ?? 0) > 0, sizes.join());
  assert.equal(sizes.at(-1), 0);

  world.limits = { ...world.limits, compactorBlocksRetentionPeriodMs: 0 };
  await upload(world, samplesOf("c", 0, RANGE_MS), 0, RANGE_MS);
  await run(world, compactor, 3);
  assert.equal(await firstDay(world), "estimate 12 samples, 2 series", "nothing to compare with");
});

test("a deleted tenant keeps its usage, and its open days become estimates", async () => {
  const [world, compactor] = await withFinalDay();
  await writeTenantDeletion(world.bucket, TENANT, { requestedAtMs: world.clock.nowMs() });
  await run(world, compactor, 4, 12 * HOUR_MS);
  assert.deepEqual(await world.keys(), []);
  const days = await usage(world, "2026-01-31");
  assert.deepEqual(
    days.map(({ state, samples }) => `${state} ${samples}`),
    ["final 12", "estimate 0"],
  );
});

test("blocks with other external labels add up, and a block of several days is shared out", async () => {
  const world = new TestTenant();
  await world.clock.advance(10 * DAY_MS);
  const chunks = [{ columns: columnsOf([[START_MS, 1]]) }];
  for (const replica of ["a", "b"]) {
    const range = { fromMs: 0, toMs: RANGE_MS };
    await world.upload([{ labels: { __name__: "m" }, chunks }], range, { replica });
  }
  await upload(world, samplesOf("a", DAY_MS, 2.5 * DAY_MS), DAY_MS, 2.5 * DAY_MS);
  await run(world, world.compactor(), 3);
  assert.deepEqual(
    (await usage(world, "2026-01-10")).map((day) => [day.state, day.samples, day.bucket_bytes]),
    [
      ["final", 2, null],
      ["estimate", 72, null],
      ["estimate", 36, null],
    ],
  );
});

test("a corrupt record is kept and named, and holds up no cleanup", async () => {
  const [world, compactor] = await withFinalDay();
  const key = tenantMonthKey(TENANT, "2026-01");
  await world.bucket.put(key, Buffer.from("{"));
  world.limits = { ...world.limits, compactorBlocksRetentionPeriodMs: HOUR_MS };
  await run(world, compactor, 2);
  assert.deepEqual(await world.blocks(), []);
  await assert.rejects(usage(world), /2026-01\/tenants\/t\.json is corrupt: restore it/);
  await world.bucket.delete(key);
  await run(world, compactor, 3);
  assert.equal(await firstDay(world), "final 12 samples, 2 series");
});

test("13 whole months are kept, also if the clock is years ahead", async () => {
  const world = new TestTenant();
  const months = async (): Promise<number> =>
    (await Array.fromAsync(world.bucket.list(METERING_FOLDER, { delimiter: "/" }))).length;
  for (let back = 0; back < 16; back++) {
    const month = new Date(Date.UTC(2026, -back)).toJSON().slice(0, 7);
    await world.bucket.put(tenantMonthKey("gone", month), Buffer.from("{}"));
  }
  await world.compactor().clean();
  assert.equal(await months(), 14);
  assert.ok(await world.bucket.attributes(tenantMonthKey("gone", "2024-12")));
  await world.clock.advance(1000 * DAY_MS);
  await world.compactor().clean();
  assert.equal(await months(), 14);
});
