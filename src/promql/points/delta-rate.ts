/** Calculates `rate`, `increase` and `irate` of a series of deltas, from the shares that chains.ts gives each point. */
import {
  countAndSumOf,
  type HistogramRecord,
  recordAt,
  rowOfRecords,
  setGauge,
} from "../../kernel/host/histogram-row.ts";
import { HISTOGRAM_NOTE } from "../../kernel/host/query-histograms.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import type { EvalContext } from "../engine/eval-context.ts";
import type { Row } from "../engine/rows.ts";
import type { RangeModifier } from "../syntax/functions.ts";
import { Chains, type Share, sumOf, type Window } from "./chains.ts";
import { loadPoints } from "./kernel-points.ts";
import { endingIn, type Point, type StepWindows, sampleAt } from "./point.ts";

export interface DeltaRate {
  readonly name: "rate" | "increase" | "irate";
  readonly modifier: RangeModifier | undefined;
  readonly windows: StepWindows;
  /** Steps with 0 get no value. */
  readonly isRead: Uint8Array;
}

/** Histograms are added up for so many bytes of steps at a time. */
const BATCH_BYTES = 1 << 20;

/** `totals` has what release 0.5.0 stored for the series. `notes` are HISTOGRAM_NOTE bits. */
export function rateOfDeltas(
  context: EvalContext,
  rate: DeltaRate,
  deltas: readonly Point[],
  totals: readonly Point[],
): { readonly row: Row; readonly notes: number } {
  const { name, windows, isRead } = rate;
  const sharesAt = sharesOf(context, rate, deltas, totals);
  const seconds = name === "rate" ? windows.rangeMs / 1000 : 1;
  const values = new Float64Array(isRead.length);
  const present = new Uint8Array(isRead.length);
  const sums = new HistogramShares(context, isRead.length, seconds);
  for (let step = 0; step < isRead.length; step++) {
    if (isRead[step] === 0) continue;
    context.budget.checkStop();
    const endMs = windows.firstEndMs + step * windows.endStepMs;
    const shares = sharesAt({ beginMs: endMs - windows.rangeMs, endMs }, step);
    const has = (isFloat: boolean): boolean =>
      shares.some(({ points }) => points.some((one) => (one.histogram === undefined) === isFloat));
    const [hasFloats, hasHistograms] = [has(true), has(false)];
    if (hasFloats && hasHistograms) sums.notes |= HISTOGRAM_NOTE.mixedTypes;
    else if (hasHistograms) sums.add(step, shares);
    else if (hasFloats) {
      let sum = 0;
      for (const { points, times, per } of shares)
        sum += times === per ? sumOf(points) : (sumOf(points) * times) / per;
      values[step] = sum / seconds;
      present[step] = 1;
    }
  }
  const records = sums.finish();
  for (const [step, record] of records.entries()) if (record !== undefined) present[step] = 1;
  return { row: { values, present, histograms: rowOfRecords(records) }, notes: sums.notes };
}

function sharesOf(
  context: EvalContext,
  rate: DeltaRate,
  deltas: readonly Point[],
  totals: readonly Point[],
): (window: Window, step: number) => Share[] {
  const chains = new Chains(deltas);
  const oldAt = ofTotals(context, rate, totals);
  const { lookbackMs } = context.plan.options;
  return (window, step) => {
    const growth = oldAt(step);
    const old = growth === undefined ? [] : [{ points: [growth], times: 1, per: 1 }];
    if (rate.modifier === "anchored") return [...chains.ended(window), ...old];
    if (rate.modifier === "smoothed") return [...chains.prorated(window, lookbackMs), ...old];
    const { from, to } = endingIn(totals, window.beginMs, window.endMs);
    if (rate.name !== "irate")
      return chains.increase(window, growth && { points: totals.slice(from, to), growth });
    const isOld = growth !== undefined && isNewer(totals[to - 1]!, deltas, window);
    return isOld ? old : chains.latestRate(window);
  };
}

function isNewer(total: Point, deltas: readonly Point[], { endMs }: Window): boolean {
  const { from, to } = endingIn(deltas, total.endMs - 1, endMs);
  return from === to;
}

/** Returns the totals' own `irate` at each step, or else their growth, which is not extrapolated. */
function ofTotals(
  { kernel, plan }: EvalContext,
  { name, modifier, windows, isRead }: DeltaRate,
  totals: readonly Point[],
): (step: number) => Point | undefined {
  if (totals.length === 0) return () => undefined;
  kernel.prepare(isRead.length);
  loadPoints(kernel, totals);
  const all = { ...windows, evalStartMs: 0, evalStepMs: 0 };
  const lookbackMs = modifier === undefined ? 0 : plan.options.lookbackMs;
  let result: Pick<Row, "histograms"> = {};
  if (name === "irate") {
    kernel.run(name, all);
    if (kernel.histograms.sampleCount > 0) result = kernel.runOverHistograms(name, all);
  } else {
    const isSmoothed = modifier === "smoothed";
    result = kernel.runAtEdges("increase", { ...windows, lookbackMs, isSmoothed });
  }
  const [values, present] = [kernel.values.slice(), kernel.presence.slice()];
  return (step) => {
    if (present[step] === 0) return undefined;
    const record = recordAt(result.histograms, step);
    return sampleAt(0, record === undefined ? values[step]! : countAndSumOf(record)[0], record);
  };
}

/** Has the kernel add up the shares of many steps at once. */
class HistogramShares {
  notes = 0;
  readonly #context: EvalContext;
  readonly #seconds: number;
  readonly #records: (HistogramRecord | undefined)[];
  #batch: { readonly step: number; readonly shares: readonly Share[] }[] = [];
  #batchBytes = 0;
  #heldBytes = 0;

  constructor(context: EvalContext, steps: number, seconds: number) {
    this.#context = context;
    this.#seconds = seconds;
    this.#records = Array.from({ length: steps });
  }

  add(step: number, shares: readonly Share[]): void {
    this.#batch.push({ step, shares });
    for (const { points } of shares)
      for (const { histogram } of points) this.#batchBytes += histogram!.length;
    if (this.#batchBytes > BATCH_BYTES) this.#flush();
  }

  finish(): (HistogramRecord | undefined)[] {
    this.#flush();
    this.#context.budget.holdHistogramBytes(-this.#heldBytes);
    return this.#records;
  }

  #flush(): void {
    const batch = this.#batch;
    [this.#batch, this.#batchBytes] = [[], 0];
    if (batch.length === 0) return;
    const { kernel, budget } = this.#context;
    const shares = batch.flatMap((one) => one.shares);
    const sums = this.#sums(shares.map(({ points }) => points.map((one) => one.histogram)));
    const times = scaled(kernel, "*", sums, (i) => shares[i]!.times);
    const parts = scaled(kernel, "/", times, (i) => shares[i]!.per);
    let at = 0;
    const totals = this.#sums(batch.map((one) => parts.slice(at, (at += one.shares.length))));
    for (const [i, record] of scaled(kernel, "/", totals, () => this.#seconds).entries()) {
      if (record === undefined) continue;
      setGauge(record, true);
      this.#records[batch[i]!.step] = record;
      this.#heldBytes += record.length;
      budget.holdHistogramBytes(record.length);
    }
  }

  /** Each list is one window of `sum_over_time`. It has no sum if a member is missing, or if their buckets are incompatible. */
  #sums(lists: readonly Records[]): Records {
    const { kernel } = this.#context;
    const points = lists.flatMap((list, i) =>
      list.includes(undefined) ? [] : list.map((record) => sampleAt(i, 0, record)),
    );
    if (points.length === 0) return lists.map(() => undefined);
    const windows = { firstEndMs: 0, endStepMs: 1, rangeMs: 1, evalStartMs: 0, evalStepMs: 0 };
    kernel.prepare(lists.length);
    loadPoints(kernel, points);
    const { histograms, notes } = kernel.runOverHistograms("sum_over_time", windows);
    this.notes |= notes;
    return lists.map((_, i) => recordAt(histograms, i));
  }
}

type Records = readonly (HistogramRecord | undefined)[];

function scaled(
  kernel: QueryKernel,
  op: "*" | "/",
  records: Records,
  numberOf: (index: number) => number,
): Records {
  const left = rowOfRecords(records);
  if (left === undefined) return records;
  const mask = new Uint8Array(records.length).fill(1);
  const first = Float64Array.from(records, (_, i) => numberOf(i));
  const { histograms } = kernel.histograms.calculate(op, { mask, left, first });
  return records.map((_, i) => recordAt(histograms, i));
}
