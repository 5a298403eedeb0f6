import assert from "node:assert/strict";
import test from "node:test";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import type { SeriesDeletion } from "../../src/blocks/deletions/series-deletions.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { cutChunks, type SeriesFixture } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const MINUTE_MS = 60_000;

/** One sample in ten minutes; a replica misses those with the number `missing` of each three. */
function series(fromMs: number, toMs: number, missing: number): SeriesFixture[] {
  return ["a", "b", "c", "d", "e"].map((job, j) => {
    const samples: [number, number][] = [];
    for (let timeMs = fromMs, i = 0; timeMs < toMs; timeMs += 10 * MINUTE_MS, i++) {
      if (i % 3 !== missing) samples.push([START_MS + timeMs, timeMs / MINUTE_MS + j]);
    }
    return { labels: { __name__: "up", job }, chunks: cutChunks(columnsOf(samples), 5) };
  });
}

interface Case {
  readonly shards?: number;
  readonly isDownsampled?: boolean;
  /** Series "a" is deleted. */
  readonly isCut?: boolean;
  /** In the end. */
  readonly blocks: number;
}

const CASES: Readonly<Record<string, Case>> = {
  merge: { blocks: 1 },
  split: { shards: 2, blocks: 2 },
  downsample: { isDownsampled: true, blocks: 2 },
  rewrite: { isCut: true, blocks: 1 },
};

async function filled({ shards = 0, isDownsampled = false, isCut = false }: Case) {
  const tenant = new TestTenant();
  tenant.limits = {
    ...tenant.limits,
    compactorSplitAndMergeShards: shards,
    compactorDownsamplingEnabled: isDownsampled,
  };
  // What is merged is cut on the way: a rewrite is of a block that stands alone.
  for (const fromMs of isCut ? [0] : [0, 2 * HOUR_MS]) {
    const range = { fromMs, toMs: fromMs + 2 * HOUR_MS };
    for (const missing of isCut ? [0] : [0, 1]) {
      await tenant.upload(series(range.fromMs, range.toMs, missing), range);
    }
  }
  if (isCut) await changeDeletions(tenant.bucket, TENANT, () => [DELETION]);
  await tenant.clock.advance(2 * DAY_MS);
  return tenant;
}

const DELETION: SeriesDeletion = {
  id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
  selectors: ['{job="a"}'],
  minTimeMs: 0,
  maxTimeMs: START_MS + DAY_MS,
  requestedAtMs: START_MS,
};

/** As queries see them: raw, and without what is deleted. */
async function visible(tenant: TestTenant, isCut = false) {
  const blocks = (await tenant.blocks()).filter(({ thanos }) => thanos?.resolutionMs === 0);
  const { "__name__=up,job=a": cut, ...others } = await tenant.samples(blocks);
  return isCut || cut === undefined ? others : { ...others, "__name__=up,job=a": cut };
}

class Killed extends Error {}

for (const [what, one] of Object.entries(CASES)) {
  test(`a compactor killed at any call of the bucket loses nothing and doubles nothing: ${what} [slow]`, async () => {
    let survived = false;
    for (let calls = 0; !survived; calls++) {
      assert.ok(calls < 2000, "it never comes to an end");
      const tenant = await filled(one);
      const before = await visible(tenant, one.isCut);
      let left = calls;
      let isDead = false;
      tenant.bucket.before = () => {
        if (left-- > 0 && !isDead) return;
        isDead = true;
        throw new Killed();
      };
      const disk = new MemoryFileSystem();
      const first = tenant.compactor(disk);
      await first.compact();
      await first.clean();
      survived = !isDead;
      tenant.bucket.before = () => undefined;
      assert.deepEqual(await visible(tenant, one.isCut), before, `after ${calls} calls`);

      // The next life, and the time that partial uploads and marked blocks have.
      for (let day = 0; day < 4; day++) {
        const next = tenant.compactor(disk);
        await next.compact();
        await next.clean();
        await tenant.clock.advance(DAY_MS);
      }
      const blocks = await tenant.blocks({ withMarked: true });
      assert.equal(blocks.length, one.blocks, `after ${calls} calls`);
      assert.deepEqual(await visible(tenant), before);
      const kept = new Set(blocks.map(({ ulid }) => ulid));
      const strangers = (await tenant.keys()).filter(
        (key) => !kept.has(key.replace("/downsampled/", "/").split("/")[1] ?? ""),
      );
      const own = [`${TENANT}/bucket-index.json.gz`];
      if (one.isCut) own.push(`${TENANT}/series-deletions-finished.json`);
      if (one.isCut) own.push(`${TENANT}/series-deletions.json`);
      assert.deepEqual(strangers, own, `after ${calls} calls`);
    }
  });
}
