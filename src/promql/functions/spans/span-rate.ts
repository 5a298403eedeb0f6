/** `rate`, `increase` and `irate` of series that have downsampled chunks. Results go where the kernel puts its own. */
import { maxOf, minOf } from "../../../base/arrays.ts";
import type { QueryKernel, Windows } from "../../../kernel/host/query-kernel.ts";
import type { Span } from "../../../storage/spans.ts";
import { dedupMarginMs, withDedupMargin } from "../../dedup/margin.ts";
import { HOLE_INTERVALS } from "../../dedup/scrape-interval.ts";
import type { SeriesReader } from "../../engine/set-reader.ts";
import { NeedsFinerData } from "./accuracy.ts";
import { LatestRate } from "./latest-rate.ts";
import { nextSeamMs, PiecewiseIncrease } from "./piecewise-increase.ts";
import { firstWithoutHole, type Replicas, sourcesIn } from "./range-layers.ts";
import {
  endOnEndlessGrid,
  hasHistograms,
  hasOverlaps,
  hasWindows,
  rangeSpans,
  readLayers,
  type SeriesSpans,
  type SpanRequest,
  windowTimes,
} from "./read-spans.ts";
import { SpanIncrease } from "./span-increase.ts";

export interface SpanRateOptions {
  readonly windows: Windows;
  readonly steps: number;
  readonly name: "rate" | "increase" | "irate";
  /** Throw NeedsFinerData where the error is unknown. */
  readonly isBounded: boolean;
  /** The result is annotated as approximate, so estimated spans will do. */
  readonly lacksRaw: boolean;
  /** Throws if the query is to stop. */
  readonly checkStop: () => void;
}

const RAW_NEAR_MS = dedupMarginMs({ resolutionMaxMs: 0 });

/** With `rawAfterMs`, the end of the downsampled chunks, it loads only what follows. */
type RunKernel = (rawAfterMs?: number) => void;

/** Of one step. The kernel's result stands instead always, or if it is NaN, or never. */
interface StepResult {
  readonly value?: number | undefined;
  readonly kernel?: "always" | "ifNaN" | undefined;
}

export class SpanRate {
  readonly #kernel: QueryKernel;
  readonly #reader: SeriesReader;
  readonly #options: SpanRateOptions;
  readonly #request: SpanRequest;
  readonly #divisor: number;
  /** How far each value of the last series may be from the raw one. */
  readonly errors: Float64Array;

  constructor(kernel: QueryKernel, reader: SeriesReader, options: SpanRateOptions) {
    this.#kernel = kernel;
    this.#reader = reader;
    this.#options = options;
    this.#request = rangeSpans(options.windows, options.steps);
    this.#divisor = options.name === "rate" ? options.windows.rangeMs / 1000 : 1;
    this.errors = new Float64Array(options.steps);
  }

  /** `runKernel` evaluates the series as samples, which is exact for raw chunks and a rough fallback for others. */
  run(series: number, runKernel: RunKernel): void {
    const { set } = this.#reader;
    const members = this.#reader.members(series);
    this.errors.fill(0);
    if (!members.some((member) => hasWindows(set, member))) {
      runKernel();
      return;
    }
    const { name, isBounded } = this.#options;
    const isSingle = members.length === 1 && !hasOverlaps(set, members[0]!);
    if (isBounded || (isSingle && name !== "irate")) this.#runOnFirst(members, runKernel);
    else this.#runByStep(members, runKernel);
  }

  /** One source serves all steps: the only one or, for a bounded result, a complete preferred replica. */
  #runOnFirst(members: readonly number[], runKernel: () => void): void {
    const request =
      members.length === 1 ? this.#request : withDedupMargin(this.#request, RAW_NEAR_MS);
    const sources = this.#read(members, request)?.flat();
    const isMixed = members.some((member) => hasHistograms(this.#reader.set, member, request));
    const isPlain =
      sources?.length === members.length &&
      (members.length === 1 || isFirstComplete(sources, this.#request));
    if (this.#options.isBounded && (!isPlain || isMixed || sources.some(({ isCut }) => isCut))) {
      throw new NeedsFinerData("spans do not describe the series");
    }
    this.#prepare(isMixed || !isPlain, runKernel);
    if (isPlain) this.#evaluate(sources[0]!);
  }

  /** Each step chooses its estimator by the data in its own range, so splitting a query changes no value. */
  #runByStep(members: readonly number[], runKernel: RunKernel): void {
    const { windows, steps, name, checkStop } = this.#options;
    const { set } = this.#reader;
    const chunks = members.flatMap((member) => windowTimes(set, member));
    const rawAfterMs = maxOf(chunks.map(([, toMs]) => toMs));
    const maxTimeMs = Math.min(this.#request.maxTimeMs, rawAfterMs + windows.rangeMs);
    const endOfStep = endOnEndlessGrid(windows);
    const endOf = (timeMs: number): number =>
      name === "irate" ? timeMs : Math.min(endOfStep(timeMs), nextSeamMs(timeMs, windows.rangeMs));
    const estimate = this.#estimator(members, { ...this.#request, maxTimeMs, endOf }, chunks);
    const results: StepResult[] = [];
    for (let s = 0; s < steps; s++) {
      checkStop();
      const endMs = windows.firstEndMs + s * windows.endStepMs;
      if (endMs - windows.rangeMs >= rawAfterMs) break;
      results.push(estimate(endMs - windows.rangeMs, endMs));
    }
    const isMixed = members.some((member) => hasHistograms(set, member, this.#request));
    const needsKernel = isMixed || results.some(({ kernel }) => kernel !== undefined);
    // The later steps have raw samples only, which windows before them must not displace or lift.
    this.#prepare(results.length < steps, () => {
      runKernel(rawAfterMs);
    });
    if (needsKernel) {
      const { values, presence } = this.#kernel;
      for (let s = results.length; s < steps; s++) {
        results.push({ value: presence[s] === 1 ? values[s]! * this.#divisor : undefined });
      }
      runKernel();
    }
    const { values, presence } = this.#kernel;
    for (const [s, { value, kernel }] of results.entries()) {
      if (kernel === "always") continue;
      if (kernel === "ifNaN" && presence[s] === 1 && Number.isNaN(values[s])) continue;
      presence[s] = value === undefined ? 0 : 1;
      if (value !== undefined) values[s] = value / this.#divisor;
    }
  }

  /** For ranges (beginMs, endMs] that move forward in time. `chunks`: the times of the downsampled ones. */
  #estimator(
    members: readonly number[],
    request: SpanRequest,
    chunks: readonly (readonly [number, number])[],
  ): (beginMs: number, endMs: number) => StepResult {
    const replicas = this.#read(members, request);
    const mayHaveNaN = replicas?.flat().some(hasIrregularRaw) === true;
    const numbers = mayHaveNaN ? this.#read(members, { ...request, skipsNaN: true }) : replicas;
    if (replicas === undefined || numbers === undefined) return () => ({ kernel: "always" });
    const isLatest = this.#options.name === "irate";
    if (isLatest && replicas.flat().length === 1 && !mayHaveNaN) {
      const only = new LatestRate(replicas.flat());
      return (beginMs, endMs) => ({ value: only.over(beginMs, endMs) });
    }
    const joint = new PiecewiseIncrease(numbers);
    return (beginMs, endMs) => {
      const sources = sourcesIn(replicas, beginMs, endMs);
      const isRaw = !chunks.some(([fromMs, toMs]) => fromMs <= endMs && toMs > beginMs);
      if (isRaw && sources.length > 1) return { kernel: "always" };
      if (!isLatest) return increaseIn(sources, joint, beginMs, endMs);
      return { value: new LatestRate(sources).over(beginMs, endMs), kernel: nanRule(sources) };
    };
  }

  /** Running the kernel also loads the histograms, whose ranges the caller corrects. */
  #prepare(needsKernel: boolean, runKernel: () => void): void {
    if (needsKernel) runKernel();
    else {
      this.#kernel.histograms.clear();
      this.#kernel.presence.fill(0);
    }
  }

  #read(members: readonly number[], request: SpanRequest): Replicas | undefined {
    const { set } = this.#reader;
    const replicas = members.map((member) => readLayers(this.#kernel, set, member, request));
    return replicas.every((layers) => layers !== undefined) ? replicas : undefined;
  }

  #evaluate({ spans, isEstimated }: SeriesSpans): void {
    const { windows, steps, isBounded, lacksRaw } = this.#options;
    if (isBounded && isEstimated && !lacksRaw) throw new NeedsFinerData("there are no spans");
    const { values, presence } = this.#kernel;
    const increases = new SpanIncrease(spans);
    for (let s = 0; s < steps; s++) {
      const endMs = windows.firstEndMs + s * windows.endStepMs;
      const increase = increases.over(endMs - windows.rangeMs, endMs);
      presence[s] = increase !== undefined && increase.count.best >= 2 ? 1 : 0;
      if (increase === undefined) continue;
      const { low, best, high } = increase;
      values[s] = best / this.#divisor;
      if (!isBounded || isEstimated) continue;
      this.errors[s] = Math.max(Math.abs(high - best), Math.abs(best - low)) / this.#divisor;
      if (!Number.isFinite(this.errors[s])) throw new NeedsFinerData("the error is unknown");
    }
  }
}

/** Over (beginMs, endMs]. `sources` are narrowed to that range. */
function increaseIn(
  sources: readonly SeriesSpans[],
  joint: PiecewiseIncrease,
  beginMs: number,
  endMs: number,
): StepResult {
  if (sources.length === 0) return {};
  const whole = sources.length === 1 ? sources[0] : firstWithoutHole(sources, beginMs, endMs);
  const increase = whole && new SpanIncrease(whole.spans).over(beginMs, endMs);
  if (increase !== undefined && increase.count.best >= 2) return { value: increase.best };
  if (sources.length === 1) return {};
  const found = joint.over(beginMs, endMs);
  return found === undefined ? { kernel: "always" } : { ...found, kernel: nanRule(sources) };
}

/** Only the kernel knows whether a range begins or ends with a NaN sample. */
function nanRule(sources: readonly SeriesSpans[]): StepResult["kernel"] {
  return sources.some(hasIrregularRaw) ? "ifNaN" : undefined;
}

function hasIrregularRaw({ raw }: SeriesSpans): boolean {
  return raw.values().some((span) => span.isIrregular);
}

/** The preferred replica has no hole, so deduplicating the raw samples would take nothing from the others. */
function isFirstComplete(
  replicas: readonly SeriesSpans[],
  { minTimeMs, maxTimeMs }: SpanRequest,
): boolean {
  const { spans } = replicas[0]!;
  const [first, last] = [spans[0], spans.at(-1)];
  if (first === undefined || last === undefined || replicas.some((one) => one.isEstimated))
    return false;
  const shortestMs = minOf(replicas.map((one) => minOf(intervalsOf(one.spans))));
  const longestMs = maxOf(intervalsOf(spans));
  if (longestMs >= RAW_NEAR_MS || longestMs > HOLE_INTERVALS * shortestMs) return false;
  const earliestMs = minOf(replicas.map((one) => one.spans[0]?.firstMs ?? Infinity));
  const latestMs = maxOf(replicas.map((one) => one.spans.at(-1)?.lastMs ?? -Infinity));
  return (
    first.firstMs <= Math.max(earliestMs, minTimeMs - 2 * RAW_NEAR_MS) &&
    last.lastMs >= Math.min(latestMs - longestMs, maxTimeMs)
  );
}

/** Includes the shortest and the longest interval between samples. */
function intervalsOf(spans: readonly Span[]): number[] {
  const intervalsMs: number[] = [];
  for (const [i, span] of spans.entries()) {
    if (i > 0) intervalsMs.push(span.firstMs - spans[i - 1]!.lastMs);
    if (span.count > 1) intervalsMs.push(span.intervalMinMs, span.intervalMaxMs);
  }
  return intervalsMs;
}
