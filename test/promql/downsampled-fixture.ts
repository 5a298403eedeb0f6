import { must } from "../../src/base/assert.ts";
import type { TimeRange } from "../../src/base/time-range.ts";
import { finish } from "../../src/base/work.ts";
import { cutsThroughWindows, withoutCuts } from "../../src/blocks/deletions/cut-series.ts";
import type { DeletedIntervals } from "../../src/blocks/deletions/deleted-intervals.ts";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import {
  evaluate,
  evaluatePart,
  evaluateRest,
  type GridSeries,
  type QueryResult,
  type RestResult,
} from "../../src/promql/engine/engine.ts";
import { encodePartialResult } from "../../src/promql/partial/partial-result.ts";
import { planQuery, type QueryOptions, type QueryPlan } from "../../src/promql/plan/plan.ts";
import type { SelectorPlan } from "../../src/promql/plan/reads.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { chunkBytes } from "../../src/storage/opaque-chunks.ts";
import { AGGREGATES } from "../../src/storage/queryable.ts";
import { queryWindows } from "../../src/tsdb/downsample/query-windows.ts";
import { type AnySample, encodedSeries, mixedChunks } from "../testkit/encoded-series.ts";
import { type ChunkFixture, seriesSet } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import {
  asWrittenBy,
  downsampled,
  type OtherWriter,
  type Sample,
} from "../tsdb/downsample/fixtures.ts";

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const NO_LIMITS = { samplesMax: 0 };

const kernel = new QueryKernel();

function planOf(query: string, options: QueryOptions): QueryPlan {
  const parsing = { experimentalFunctions: ["all"] };
  return planQuery(parseExpr(query, parsing), options);
}

export interface StoreOptions {
  /** Before this time there are no raw samples. */
  readonly rawFromMs?: number | undefined;
  /** The finest resolution that there is before it. */
  readonly finestMs?: number;
  /** Requested, but still in the blocks. */
  readonly deleted?: TimeRange | undefined;
  readonly writer?: OtherWriter | undefined;
  /** Other downsampled blocks of the same series, which are read too. */
  readonly beside?: DownsampledStore;
  /** Those are raw blocks instead. */
  readonly isBesideRaw?: boolean;
  /** As a store does, leave out the chunks outside a selector's time. */
  readonly omitsUnreadChunks?: boolean;
  /** The querier adds to the aggregates that the plan asks for. */
  readonly hasAllAggregates?: boolean;
}

type LabelsOf = (series: number) => Readonly<Record<string, string>>;

export function setOfAll(
  all: readonly (readonly AnySample[])[],
  labels: LabelsOf,
): EncodedSeriesSet {
  const series = all.map((samples, i) => {
    if (samples.some(([, value]) => typeof value === "object")) {
      return { labels: labels(i), chunks: mixedChunks(samples) };
    }
    const { timestampsMs, values } = columnsOf(samples as readonly Sample[]);
    return encodedSeries(labels(i), { times: Float64Array.from(timestampsMs, Number), values });
  });
  return seriesSet(series);
}

/** The chunks of one series at a resolution of five minutes, as a query is given them. */
export async function windowChunks(samples: readonly Sample[]): Promise<ChunkFixture[]> {
  const raw = setOfAll([samples], () => ({ __name__: "m" }));
  const stored = await downsampled(raw, { fromMs: 0, toMs: 5 * MINUTE });
  const set = finish(queryWindows(stored, 5 * MINUTE, AGGREGATES));
  return Array.from(set.chunkEncodings, (encoding, chunk) => ({
    columns: columnsOf([
      [set.chunkMinTimesMs[chunk]!, 0],
      [set.chunkMaxTimesMs[chunk]!, 0],
    ]),
    encoding,
    bytes: chunkBytes(set, chunk),
  }));
}

/** Series m{i="0"} and so on, raw and at both resolutions, as blocks would have them. */
export class DownsampledStore {
  readonly #raw: readonly (readonly AnySample[])[];
  readonly #labels: LabelsOf;
  readonly #sets: ReadonlyMap<number, EncodedSeriesSet>;
  /** Made of the samples before a time alone. */
  readonly #parts = new Map<number, DownsampledStore>();
  /** Of the chunks that queries were given. */
  chunkBytes = 0;
  /** The resolution that the last query asked for. */
  resolutionMs = 0;

  private constructor(
    raw: readonly (readonly AnySample[])[],
    labels: LabelsOf,
    sets: ReadonlyMap<number, EncodedSeriesSet>,
  ) {
    this.#raw = raw;
    this.#labels = labels;
    this.#sets = sets;
  }

  static async of(
    raw: readonly (readonly AnySample[])[],
    labels: LabelsOf = (i) => ({ __name__: "m", i: `${i}` }),
  ): Promise<DownsampledStore> {
    const samples = setOfAll(raw, labels);
    const fiveMinutes = await downsampled(samples, { fromMs: 0, toMs: 5 * MINUTE });
    const hour = await downsampled(fiveMinutes, { fromMs: 5 * MINUTE, toMs: HOUR });
    const sets = [
      [0, samples],
      [5 * MINUTE, fiveMinutes],
      [HOUR, hour],
    ] as const;
    return new DownsampledStore(raw, labels, new Map(sets));
  }

  /** `rawFromMs` and `finestMs` stand for what has expired. */
  async ask(query: string, options: QueryOptions, store: StoreOptions = {}): Promise<QueryResult> {
    try {
      const plan = planOf(query, options);
      this.resolutionMs = Math.max(0, ...plan.selectors.map(({ hints }) => hints.resolutionMaxMs));
      return evaluate(query, plan, await this.#setsFor(plan, store), kernel, NO_LIMITS);
    } finally {
      kernel.release();
    }
  }

  /** An instant query, of which so many slices of the time are evaluated one by one. */
  async askInSlices(query: string, options: QueryOptions, count: number): Promise<RestResult> {
    const slices = Array.from({ length: count }, (_, index) =>
      planOf(query, { ...options, whole: options, slice: { index, count } }),
    );
    const answers: Uint8Array[] = [];
    for (const plan of slices) {
      const sets = await this.#setsFor(plan);
      const { table, groups } = evaluatePart(query, plan, sets, kernel, NO_LIMITS);
      answers.push(encodePartialResult(table, groups));
    }
    return evaluateRest(query, must(slices[0], "a slice"), answers, kernel, NO_LIMITS);
  }

  async #setsFor({ selectors }: QueryPlan, store: StoreOptions = {}): Promise<EncodedSeriesSet[]> {
    const sets: EncodedSeriesSet[] = [];
    for (const selector of selectors) sets.push(await this.#select(selector, store));
    return sets;
  }

  async #select(selector: SelectorPlan, store: StoreOptions): Promise<EncodedSeriesSet> {
    const { hints, matchers } = selector;
    const { rawFromMs, finestMs = 0, writer, deleted, beside, isBesideRaw } = store;
    const resolutionMs = Math.max(hints.resolutionMaxMs, finestMs);
    let set = this.#sets.get(resolutionMs) as EncodedSeriesSet;
    if (rawFromMs !== undefined && resolutionMs > 0) {
      const old = await this.#before(rawFromMs);
      set = old.#sets.get(resolutionMs) as EncodedSeriesSet;
    }
    if (writer !== undefined) set = asWrittenBy(writer, set);
    const aggregates = store.hasAllAggregates === true ? AGGREGATES : hints.aggregates;
    if (resolutionMs > 0) set = finish(queryWindows(set, resolutionMs, aggregates));
    if (rawFromMs !== undefined && resolutionMs > 0) {
      const recent = this.#raw.map((samples) => samples.filter(([timeMs]) => timeMs >= rawFromMs));
      set = followedBy(set, setOfAll(recent, this.#labels));
    }
    if (beside !== undefined) {
      const plan = { hints, matchers } as SelectorPlan;
      const other = isBesideRaw
        ? beside.#sets.get(0)!
        : await beside.#select(plan, { finestMs, writer });
      set = inOrder(followedBy(set, other));
    }
    if (store.omitsUnreadChunks === true) set = within(set, selector);
    this.chunkBytes += set.data.length;
    // Series of other metrics keep their chunks, at a time that no query reaches.
    const name = matchers.find((matcher) => matcher.name === "__name__")?.value;
    const chunkMinTimesMs = set.chunkMinTimesMs.slice();
    for (let i = 0; i < set.seriesCount; i++) {
      if (this.#labels(i)["__name__"] !== name)
        chunkMinTimesMs.fill(Infinity, set.chunkOffsets[i], set.chunkOffsets[i + 1]);
    }
    const cuts = {
      of: () => (deleted === undefined ? [] : [deleted]),
    } as unknown as DeletedIntervals;
    const isFinest = hints.resolutionMaxMs === 0;
    const found = { ...set, chunkMinTimesMs };
    // As the querier does: a window that is cut would lose all its samples.
    if (!isFinest && deleted !== undefined && finish(cutsThroughWindows(found, cuts))) {
      const finest = { ...hints, resolutionMaxMs: 0 };
      return await this.#select({ ...selector, hints: finest }, store);
    }
    return finish(withoutCuts(found, cuts, isFinest));
  }

  async #before(timeMs: number): Promise<DownsampledStore> {
    const known = this.#parts.get(timeMs);
    if (known !== undefined) return known;
    const old = this.#raw.map((samples) => samples.filter(([sampleMs]) => sampleMs < timeMs));
    const part = await DownsampledStore.of(old, this.#labels);
    this.#parts.set(timeMs, part);
    return part;
  }
}

/** The chunks of the second set behind those of the first, series by series. */
function followedBy(first: EncodedSeriesSet, second: EncodedSeriesSet): EncodedSeriesSet {
  const places: { from: EncodedSeriesSet; chunk: number }[] = [];
  const chunkOffsets = new Uint32Array(first.seriesCount + 1);
  for (let series = 0; series < first.seriesCount; series++) {
    for (const from of [first, second]) {
      const end = from.chunkOffsets[series + 1]!;
      for (let chunk = from.chunkOffsets[series]!; chunk < end; chunk++)
        places.push({ from, chunk });
    }
    chunkOffsets[series + 1] = places.length;
  }
  return {
    ...first,
    chunkOffsets,
    chunkMinTimesMs: Float64Array.from(places, ({ from, chunk }) => from.chunkMinTimesMs[chunk]!),
    chunkMaxTimesMs: Float64Array.from(places, ({ from, chunk }) => from.chunkMaxTimesMs[chunk]!),
    chunkEncodings: Uint8Array.from(places, ({ from, chunk }) => from.chunkEncodings[chunk]!),
    chunkByteOffsets: Uint32Array.from(
      places,
      ({ from, chunk }) => from.chunkByteOffsets[chunk]! + (from === first ? 0 : first.data.length),
    ),
    chunkByteLengths: Uint32Array.from(places, ({ from, chunk }) => from.chunkByteLengths[chunk]!),
    data: Uint8Array.from(Buffer.concat([first.data, second.data])),
  };
}

function within(set: EncodedSeriesSet, { minTimeMs, maxTimeMs }: TimeRange): EncodedSeriesSet {
  const isRead = (_: number, chunk: number): boolean =>
    set.chunkMinTimesMs[chunk]! <= maxTimeMs && set.chunkMaxTimesMs[chunk]! >= minTimeMs;
  return {
    ...set,
    chunkOffsets: set.chunkOffsets.map(
      (end) => set.chunkEncodings.slice(0, end).filter(isRead).length,
    ),
    chunkMinTimesMs: set.chunkMinTimesMs.filter(isRead),
    chunkMaxTimesMs: set.chunkMaxTimesMs.filter(isRead),
    chunkEncodings: set.chunkEncodings.filter(isRead),
    chunkByteOffsets: set.chunkByteOffsets.filter(isRead),
    chunkByteLengths: set.chunkByteLengths.filter(isRead),
  };
}

/** Each series' chunks by their start. */
function inOrder(set: EncodedSeriesSet): EncodedSeriesSet {
  const { chunkOffsets, chunkMinTimesMs } = set;
  const order = Uint32Array.from(chunkMinTimesMs.keys());
  for (let series = 0; series < set.seriesCount; series++) {
    order
      .subarray(chunkOffsets[series], chunkOffsets[series + 1])
      .sort((left, right) => chunkMinTimesMs[left]! - chunkMinTimesMs[right]!);
  }
  return {
    ...set,
    chunkMinTimesMs: chunkMinTimesMs.map((_, i) => chunkMinTimesMs[order[i]!]!),
    chunkMaxTimesMs: set.chunkMaxTimesMs.map((_, i) => set.chunkMaxTimesMs[order[i]!]!),
    chunkEncodings: set.chunkEncodings.map((_, i) => set.chunkEncodings[order[i]!]!),
    chunkByteOffsets: set.chunkByteOffsets.map((_, i) => set.chunkByteOffsets[order[i]!]!),
    chunkByteLengths: set.chunkByteLengths.map((_, i) => set.chunkByteLengths[order[i]!]!),
  };
}

/** Of a range query: per series, the value at each step, undefined where there is none. */
export function rowsOf({ data }: QueryResult): (number | undefined)[][] {
  if (data.kind !== "grid") throw new Error("a range query");
  return data.series.map(({ steps, values }: GridSeries) => {
    const row: (number | undefined)[] = Array.from({ length: data.grid.count });
    steps.forEach((step, i) => {
      row[step] = values[i];
    });
    return row;
  });
}

/** The largest difference, as a part of the larger of the two; Infinity where only one has a value. Of one series, or of all. */
export function worstDifference(left: QueryResult, right: QueryResult, series?: number): number {
  const pick = (rows: (number | undefined)[][]): (number | undefined)[][] =>
    series === undefined ? rows : rows.slice(series, series + 1);
  const rows = pick(rowsOf(left));
  const others = pick(rowsOf(right));
  if (rows.length !== others.length) return Infinity;
  let worst = 0;
  rows.forEach((row, i) => {
    row.forEach((value, step) => {
      const other = others[i]?.[step];
      if (value === undefined && other === undefined) return;
      if (value === undefined || other === undefined) worst = Infinity;
      else if (value !== other) {
        const scale = Math.max(Math.abs(value), Math.abs(other));
        worst = Math.max(worst, Math.abs(value - other) / scale);
      }
    });
  });
  return worst;
}
