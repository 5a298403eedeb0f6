/** Deletions and tombstones that begin or end inside downsampled windows, against a plain model of the samples. */

import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import type { TimeRange } from "../../src/base/time-range.ts";
import {
  KNOWN_DELETIONS_DEFAULTS,
  KnownDeletions,
} from "../../src/blocks/deletions/known-deletions.ts";
import type { SeriesDeletion } from "../../src/blocks/deletions/series-deletions.ts";
import { WithoutDeleted } from "../../src/blocks/deletions/without-deleted.ts";
import { runTask } from "../../src/compactor/jobs/task.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { evaluate } from "../../src/promql/engine/engine.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import type { Queryable, SelectRequest } from "../../src/storage/queryable.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { rowsOf } from "../promql/downsampled-fixture.ts";
import { histogram } from "../testkit/histograms.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { mixedChunks } from "../testkit/mixed-series.ts";
import { type SeriesFixture, seriesSet } from "../testkit/series-set.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { description, NO_LIMITS } from "../tsdb/block/fixtures.ts";
import { asWrittenBy, downsampled, type OtherWriter } from "../tsdb/downsample/fixtures.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addLossyCopies } from "./lossy-copies.ts";
import { deleteSeries } from "./observed-round.ts";
import { settle } from "./stored-data.ts";

const FIVE_MINUTES_MS = 300_000;
/** More than one chunk of 5 m windows. */
const LENGTH_MS = 12 * HOUR_MS;
const RANGE = { minTimeMs: START_MS, maxTimeMs: START_MS + LENGTH_MS };

interface Sample {
  readonly timeMs: number;
  readonly value: number;
  readonly isHistogram: boolean;
  /** Numbers the stretches of one sample type. Each has its own chunks, also within a window. */
  readonly run: number;
}

const anyStretch = fc.record({
  kind: fc.constantFrom("counter", "counter", "restart", "gauge", "histogram"),
  gapMs: fc.oneof(fc.constant(0), fc.nat(2 * HOUR_MS)),
  everyMs: fc.constantFrom(60_000, 61_003, 300_000, 433_000, 2_500_000),
  count: fc.integer({ min: 1, max: 150 }),
});

const anySeries = fc.array(anyStretch, { minLength: 1, maxLength: 6 }).map((stretches) => {
  const samples: Sample[] = [];
  let [timeMs, value, run] = [START_MS, 0, 0];
  for (const { kind, gapMs, everyMs, count } of stretches) {
    const isHistogram = kind === "histogram";
    if (isHistogram !== samples.at(-1)?.isHistogram) run++;
    if (kind === "restart") value = 0;
    timeMs += gapMs;
    for (let i = 0; i < count && timeMs < RANGE.maxTimeMs; i++, timeMs += everyMs) {
      const noise = (samples.length * 7919) % 101;
      value = kind === "gauge" ? noise : value + 1 + noise;
      samples.push({ timeMs, value, isHistogram, run });
    }
  }
  return samples;
});

/** Faults gather at samples and at the edges of windows, so two ends in three are within a millisecond of one. */
const anyEnd = fc.record({
  at: fc.nat(LENGTH_MS - 1),
  snap: fc.constantFrom("nothing", "nothing", "sample", "sample", FIVE_MINUTES_MS, HOUR_MS),
  offMs: fc.integer({ min: -1, max: 1 }),
});

const anyCase = fc
  .record({
    samples: anySeries,
    resolutionMs: fc.constantFrom(FIVE_MINUTES_MS, HOUR_MS),
    ends: fc.array(fc.tuple(anyEnd, anyEnd, fc.constantFrom(1000, 400_000, LENGTH_MS)), {
      minLength: 1,
      maxLength: 3,
    }),
  })
  .map(({ samples, resolutionMs, ends }) => {
    const lengthMs = samples.at(-1)!.timeMs - START_MS + HOUR_MS;
    const cuts = ends.map(([from, to, lengthMaxMs]): TimeRange => {
      const [one, other] = [from, to].map(({ at, snap, offMs }) => {
        if (snap === "sample") return samples[at % samples.length]!.timeMs + offMs;
        const timeMs = START_MS + (at % lengthMs);
        return typeof snap === "number" ? timeMs - (timeMs % snap) + offMs : timeMs;
      }) as [number, number];
      const nearMs = one + ((other - one) % lengthMaxMs);
      return { minTimeMs: Math.min(one, nearMs), maxTimeMs: Math.max(one, nearMs) };
    });
    return { samples, resolutionMs, cuts };
  });

/**
 * A histogram goes if it is deleted. The floats of a window go together, if a cut reaches between the first and the last
 * of them.
 */
function survivors(samples: readonly Sample[], cuts: readonly TimeRange[], resolutionMs: number) {
  const groups = Map.groupBy(samples, ({ timeMs, isHistogram, run }) =>
    isHistogram ? timeMs : `${run} ${Math.floor(timeMs / resolutionMs)}`,
  );
  return [...groups.values()]
    .filter((group) => !isCut(cuts, group[0]!.timeMs, group.at(-1)!.timeMs))
    .flat();
}

function isCut(cuts: readonly TimeRange[], fromMs: number, toMs: number): boolean {
  return cuts.some(({ minTimeMs, maxTimeMs }) => minTimeMs <= toMs && maxTimeMs >= fromMs);
}

function seriesOf(samples: readonly Sample[]): SeriesFixture[] {
  const mixed = samples.map(({ timeMs, value, isHistogram }) => {
    const one = { count: value, zeroCount: value, sum: value };
    return [timeMs, isHistogram ? histogram(one) : value] as const;
  });
  return samples.length === 0 ? [] : [{ labels: { __name__: "m" }, chunks: mixedChunks(mixed) }];
}

function requestsOf(cuts: readonly TimeRange[]): SeriesDeletion[] {
  return cuts.map((cut, i) => ({ ...cut, id: `${i}`, selectors: ["m"], requestedAtMs: 0 }));
}

type Source = Pick<Queryable, "select">;

function withPending(source: Source, cuts: readonly TimeRange[]): Source {
  const known = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, {
    bucket: new MemoryBucket(),
    clock: new TestClock(),
    logger: SILENT,
    limits: { forTenant: () => ({ ...defaultConfig().limits, adminApiEnabled: true }) },
  });
  known.learn(TENANT, { deletions: requestsOf(cuts), lastRequestedAtMs: 0 });
  const select = (tenant: string, request: SelectRequest) => source.select(tenant, request);
  return new WithoutDeleted(Object.assign(new MemoryQueryable({}), { select }), known);
}

const kernel = new QueryKernel();

type Row = (number | undefined)[];

/** At the last millisecond of each window. */
async function ask(source: Source, query: string, resolutionMs: number): Promise<Row> {
  const plan = planQuery(
    parseExpr(query.replace("$window", `${resolutionMs}ms`), { experimentalFunctions: [] }),
    {
      startMs: START_MS + resolutionMs - 1,
      endMs: RANGE.maxTimeMs - 1,
      stepMs: resolutionMs,
      lookbackMs: FIVE_MINUTES_MS,
      subqueryStepMs: 60_000,
      delayedNameRemoval: false,
      resolutionMaxMs: HOUR_MS,
    },
  );
  const everything = { minTimeMs: START_MS, maxTimeMs: RANGE.maxTimeMs, limits: NO_LIMITS };
  const { matchers, hints } = plan.selectors[0]!;
  const set = await source.select(TENANT, { ...everything, matchers, hints });
  try {
    const [row = []] = rowsOf(evaluate(query, plan, [set], kernel, { samplesMax: 0 }));
    return Array.from({ length: LENGTH_MS / resolutionMs }, (_, i) => row[i]);
  } finally {
    kernel.release();
  }
}

const AGGREGATES = [
  "count_over_time(m[$window])",
  "sum_over_time(m[$window]) > -1",
  "min_over_time(m[$window])",
  "max_over_time(m[$window])",
  "histogram_count(sum_over_time(m[$window]))",
];
const GROWTH = "increase(m[1d]) > -1";
/** Computed from the `counter` aggregate rather than from spans. */
const LAST_GROWTH = "irate(m[1d]) > -1";

async function answers(source: Source, queries: readonly string[], resolutionMs: number) {
  const rows: Record<string, Row> = {};
  for (const query of queries) rows[query] = await ask(source, query, resolutionMs);
  return rows;
}

/** But for rounding. */
function assertSame(
  found: Record<string, Row>,
  expected: Record<string, Row>,
  stage: string,
): void {
  for (const [query, row] of Object.entries(expected)) {
    for (const [i, wanted] of row.entries()) {
      const value = found[query]![i];
      if (Math.abs(value! - wanted!) <= 1e-9 * wanted!) continue;
      assert.equal(value, wanted, `${stage}: ${query} in window ${i} is ${value}, not ${wanted}`);
    }
  }
}

function rawSource(samples: readonly Sample[]): Source {
  const set = seriesSet(seriesOf(samples));
  return { select: async () => set };
}

class Blocks {
  readonly #disk = new MemoryFileSystem();
  readonly #resolutionMs: number;

  constructor(resolutionMs: number) {
    this.#resolutionMs = resolutionMs;
  }

  #description() {
    const thanos = { labels: {}, resolutionMs: this.#resolutionMs, source: "test" };
    return { ...description(RANGE.minTimeMs, RANGE.maxTimeMs), thanos };
  }

  async write(name: string, samples: readonly Sample[], writer?: OtherWriter): Promise<Source> {
    let set = await downsampled(seriesSet(seriesOf(samples)), { fromMs: 0, toMs: FIVE_MINUTES_MS });
    if (this.#resolutionMs === HOUR_MS) {
      set = await downsampled(set, { fromMs: FIVE_MINUTES_MS, toMs: HOUR_MS });
    }
    const source = {
      symbols: () => seriesSource(seriesOf(samples)).symbols(),
      async *batches() {
        yield writer === undefined ? set : asWrittenBy(writer, set);
      },
    };
    await writeBlock(this.#disk, name, source, this.#description());
    return await this.#open(name);
  }

  async addTombstones(name: string, cuts: readonly TimeRange[]): Promise<Source> {
    const [ref] = await (await openLocalBlock(this.#disk, name)).block.refs([]);
    const bytes = formatTombstones(new Map([[ref!, cuts]]));
    await this.#disk.writeFileAtomic(`${name}/tombstones`, bytes);
    return await this.#open(name);
  }

  /** The job verifies what it writes. */
  async rewrite(name: string, to: string, cuts: readonly TimeRange[]): Promise<Source> {
    const answer = await runTask(this.#disk, {
      range: RANGE,
      inputs: [{ ulid: name, directory: name }],
      outputs: [{ directory: to, description: this.#description() }],
      edits: { deletions: requestsOf(cuts) },
      downsampleToMs: 0,
    });
    assert.ok(answer.ok, JSON.stringify(answer));
    return await this.#open(to);
  }

  async #open(name: string): Promise<Source> {
    const { block } = await openLocalBlock(this.#disk, name);
    return { select: (_, request) => block.select(request) };
  }
}

/** What queries read at each stage, if the first `tombstoneCount` cuts are tombstones and the others requests. */
async function stages(
  blocks: Blocks,
  cuts: readonly TimeRange[],
  tombstoneCount: number,
): Promise<Record<string, Source>> {
  const requested = cuts.slice(tombstoneCount);
  const stored = await blocks.addTombstones("stored", cuts.slice(0, tombstoneCount));
  const rewritten = await blocks.rewrite("stored", "rewritten", requested);
  return {
    pending: withPending(stored, requested),
    rewritten,
    "rewritten and still pending": withPending(rewritten, requested),
    "rewritten twice": await blocks.rewrite("rewritten", "again", cuts),
  };
}

const anyTombstoneCount = fc.constantFrom(0, 0, 1, 3);

test("a cut removes the windows that may hold a deleted sample and no others, pending or rewritten [slow]", async () => {
  const property = fc.property(
    fc.noBias(anyCase),
    anyTombstoneCount,
    async ({ samples, resolutionMs, cuts }, tombstoneCount) => {
      const left = survivors(samples, cuts, resolutionMs);
      const blocks = new Blocks(resolutionMs);
      await blocks.write("stored", samples);
      // Beside histograms, rates are not computed from spans and are only approximate.
      const exact = samples.some((one) => one.isHistogram) ? AGGREGATES : [...AGGREGATES, GROWTH];
      const expected = await answers(rawSource(left), exact, resolutionMs);
      let first: Record<string, Row> | undefined;
      for (const [stage, source] of Object.entries(await stages(blocks, cuts, tombstoneCount))) {
        assertSame(await answers(source, exact, resolutionMs), expected, stage);
        assert.equal(await counterGrowth(source), growthOf(left), stage);
        const rates = await answers(source, [GROWTH, LAST_GROWTH], resolutionMs);
        assertSame(rates, (first ??= rates), stage);
      }
    },
  );
  await fc.assert(property, { numRuns: 15 });
});

function growthOf(samples: readonly Pick<Sample, "value" | "isHistogram">[]): number {
  const values = samples.filter((one) => !one.isHistogram).map(({ value }) => value);
  return values
    .slice(1)
    .reduce((sum, value, i) => sum + value - (value < values[i]! ? 0 : values[i]!), 0);
}

/** Of the `counter` aggregate, over all time. */
async function counterGrowth(source: Source): Promise<number> {
  const hints = { resolutionMaxMs: 0, aggregates: ["counter"] as const };
  const set = await source.select(TENANT, { ...RANGE, matchers: [], limits: NO_LIMITS, hints });
  const chunks = { fromChunk: 0, toChunk: set.chunkEncodings.length };
  kernel.load(set, { ...RANGE, ...chunks, keepStale: false, shown: "counter" });
  const growth = growthOf(
    Array.from(kernel.columns().values, (value) => ({ value, isHistogram: false })),
  );
  kernel.release();
  return growth;
}

test("without spans, windows with a deleted sample go and those that no cut touches stay [slow]", async () => {
  const property = fc.property(
    fc.noBias(anyCase),
    anyTombstoneCount,
    fc.constantFrom<OtherWriter>("Thanos", "earlier version"),
    async ({ samples: all, resolutionMs, cuts }, tombstoneCount, writer) => {
      // Neither writer copies histograms.
      const samples = all.map((one) => ({ ...one, isHistogram: false, run: 0 }));
      const blocks = new Blocks(resolutionMs);
      await blocks.write("stored", samples, writer);
      const left = rawSource(survivors(samples, cuts, resolutionMs));
      const expected = await answers(left, AGGREGATES, resolutionMs);
      let first: Record<string, Row> | undefined;
      for (const [stage, source] of Object.entries(await stages(blocks, cuts, tombstoneCount))) {
        const found = await answers(source, AGGREGATES, resolutionMs);
        for (const query of AGGREGATES) {
          for (const [i, value] of found[query]!.entries()) {
            const startMs = START_MS + i * resolutionMs;
            if (value === undefined && isCut(cuts, startMs, startMs + resolutionMs - 1)) continue;
            assert.equal(value, expected[query]![i], `${stage}: ${query} in window ${i}`);
          }
        }
        assertSame(found, (first ??= found), stage);
      }
    },
  );
  await fc.assert(property, { numRuns: 10 });
});

test("the compactor cuts the only copy that is left, and comes to rest", async () => {
  const property = fc.property(fc.noBias(anyCase), async ({ samples, resolutionMs, cuts }) => {
    const tenant = new TestTenant();
    tenant.options = { ...tenant.options, retentionChangeDelayMs: tenant.options.deletionDelayMs };
    tenant.limits = {
      ...tenant.limits,
      compactorRetentionRawMs: DAY_MS,
      compactorRetention1hMs: 365 * DAY_MS,
      compactorRetention5mMs: resolutionMs === HOUR_MS ? DAY_MS : 365 * DAY_MS,
    };
    tenant.afterCompaction = addLossyCopies;
    await tenant.upload(seriesOf(samples), { fromMs: 0, toMs: LENGTH_MS });
    await tenant.compactUntil(1);
    await settle(tenant, 2);
    tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
    for (const { minTimeMs, maxTimeMs } of cuts) {
      await deleteSeries(tenant, "m", minTimeMs - START_MS, maxTimeMs - START_MS);
    }
    const left = rawSource(survivors(samples, cuts, resolutionMs));
    const expected = await answers(left, AGGREGATES, resolutionMs);
    const pending = withPending(blocksQueryable(tenant), cuts);
    assertSame(await answers(pending, AGGREGATES, resolutionMs), expected, "pending");
    await settle(tenant, 3);
    assertSame(
      await answers(blocksQueryable(tenant), AGGREGATES, resolutionMs),
      expected,
      "rewritten",
    );
  });
  await fc.assert(property, { numRuns: 2 });
});
