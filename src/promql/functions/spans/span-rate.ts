/** `rate`, `increase` and `irate` of series that have downsampled chunks. Results go where the kernel puts its own. */
import { maxOf } from "../../../base/arrays.ts";
import type { QueryKernel, Windows } from "../../../kernel/host/query-kernel.ts";
import type { SeriesReader } from "../../engine/set-reader.ts";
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
  /** Throws if the query is to stop. */
  readonly checkStop: () => void;
}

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

  constructor(kernel: QueryKernel, reader: SeriesReader, options: SpanRateOptions) {
    this.#kernel = kernel;
    this.#reader = reader;
    this.#options = options;
    this.#request = rangeSpans(options.windows, options.steps);
    this.#divisor = options.name === "rate" ? options.windows.rangeMs / 1000 : 1;
  }

  /** `runKernel` evaluates the series as samples, which is exact for raw chunks and a rough fallback for others. */
  run(series: number, runKernel: RunKernel): void {
    const { set } = this.#reader;
    const members = this.#reader.members(series);
    if (!members.some((member) => hasWindows(set, member))) {
      runKernel();
      return;
    }
    const isSingle = members.length === 1 && !hasOverlaps(set, members[0]!);
    if (isSingle && this.#options.name !== "irate") this.#runOnOnly(members[0]!, runKernel);
    else this.#runByStep(members, runKernel);
  }

  /** One source serves all steps. */
  #runOnOnly(member: number, runKernel: () => void): void {
    const { set } = this.#reader;
    const layers = readLayers(this.#kernel, set, member, this.#request);
    const only = layers?.length === 1 ? layers[0] : undefined;
    this.#prepare(only === undefined || hasHistograms(set, member, this.#request), runKernel);
    if (only !== undefined) this.#evaluate(only);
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

  #evaluate({ spans }: SeriesSpans): void {
    const { windows, steps } = this.#options;
    const { values, presence } = this.#kernel;
    const increases = new SpanIncrease(spans);
    for (let s = 0; s < steps; s++) {
      const endMs = windows.firstEndMs + s * windows.endStepMs;
      const increase = increases.over(endMs - windows.rangeMs, endMs);
      presence[s] = increase === undefined ? 0 : 1;
      if (increase !== undefined) values[s] = increase / this.#divisor;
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
  if (increase !== undefined) return { value: increase };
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
