/** `rate`, `increase` and `irate` of series that have downsampled chunks. Results go where the kernel puts its own. */
import { maxOf, minOf } from "../../../base/arrays.ts";
import type { QueryKernel, Windows } from "../../../kernel/host/query-kernel.ts";
import type { Span } from "../../../storage/spans.ts";
import { dedupMarginMs, withDedupMargin } from "../../dedup/margin.ts";
import { HOLE_INTERVALS } from "../../dedup/scrape-interval.ts";
import type { SeriesReader } from "../../engine/set-reader.ts";
import { NeedsFinerData } from "./accuracy.ts";
import { JointIncrease } from "./joint-increase.ts";
import { LatestRate } from "./latest-rate.ts";
import {
  hasHistograms,
  hasOverlaps,
  hasWindows,
  rangeSpans,
  readLayers,
  type SeriesSpans,
  type SpanRequest,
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
}

const RAW_NEAR_MS = dedupMarginMs({ resolutionMaxMs: 0 });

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
    const request = rangeSpans(options.windows, options.steps);
    this.#request = options.name === "irate" ? { ...request, endOf: (timeMs) => timeMs } : request;
    this.#divisor = options.name === "rate" ? options.windows.rangeMs / 1000 : 1;
    this.errors = new Float64Array(options.steps);
  }

  /** `runKernel` evaluates the series as samples, which is exact for raw chunks and a rough fallback for others. */
  run(series: number, runKernel: () => void): void {
    const { set } = this.#reader;
    const members = this.#reader.members(series);
    this.errors.fill(0);
    const isLatest = this.#options.name === "irate";
    const suitsKernel = isLatest && members.length === 1 && !hasOverlaps(set, members[0]!);
    if (suitsKernel || !members.some((member) => hasWindows(set, member))) {
      runKernel();
      return;
    }
    const request =
      members.length === 1 ? this.#request : withDedupMargin(this.#request, RAW_NEAR_MS);
    const sources = this.#read(members, request);
    const isMixed = members.some((member) => hasHistograms(set, member, request));
    const isPlain =
      !isLatest &&
      sources?.length === members.length &&
      (members.length === 1 || isFirstComplete(sources, this.#request));
    if (this.#options.isBounded && (!isPlain || isMixed || sources.some(({ isCut }) => isCut))) {
      throw new NeedsFinerData("spans do not describe the series");
    }
    const joint = sources && !isPlain ? this.#join(sources, members, request) : undefined;
    const hasRaw = sources?.some(({ raw }) => raw.size > 0) === true;
    // This also loads the histograms, whose ranges the caller corrects.
    if (isMixed || (!isPlain && (hasRaw || joint === undefined))) runKernel();
    else {
      this.#kernel.histograms.clear();
      this.#kernel.presence.fill(0);
    }
    if (isPlain) this.#evaluate(sources[0]!);
    else if (joint !== undefined) {
      this.#evaluateJointly(joint, hasRaw ? lastWindowMs(sources!) : Infinity);
    }
  }

  #read(members: readonly number[], request: SpanRequest): SeriesSpans[] | undefined {
    const { set } = this.#reader;
    const replicas = members.map((member) => readLayers(this.#kernel, set, member, request));
    return replicas.includes(undefined) ? undefined : replicas.flatMap((layers) => layers ?? []);
  }

  #join(
    sources: readonly SeriesSpans[],
    members: readonly number[],
    request: SpanRequest,
  ): JointIncrease | LatestRate | undefined {
    if (this.#options.name === "irate") return new LatestRate(sources);
    const mayHaveNaN = sources.some(({ raw }) => raw.values().some((span) => span.isIrregular));
    const numbers = mayHaveNaN ? this.#read(members, { ...request, skipsNaN: true }) : sources;
    return numbers && JointIncrease.of(numbers);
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

  /** The kernel's result stands for ranges from `untilMs` on, and for those that begin or end with a NaN sample. */
  #evaluateJointly(joint: JointIncrease | LatestRate, untilMs: number): void {
    const { windows, steps } = this.#options;
    const { values, presence } = this.#kernel;
    for (let s = 0; s < steps; s++) {
      const endMs = windows.firstEndMs + s * windows.endStepMs;
      if (endMs - windows.rangeMs >= untilMs) return;
      if (presence[s] === 1 && Number.isNaN(values[s])) continue;
      const result = joint.over(endMs - windows.rangeMs, endMs);
      presence[s] = result === undefined ? 0 : 1;
      if (result !== undefined) values[s] = result / this.#divisor;
    }
  }
}

/** The time of the last downsampled sample. */
function lastWindowMs(sources: readonly SeriesSpans[]): number {
  return maxOf(
    sources.map(({ spans, raw }) => spans.findLast((span) => !raw.has(span))?.lastMs ?? -Infinity),
  );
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
