/** The series of a set, where those that differ in replica labels only are one. */

import { compareText } from "../../base/text-order.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import type { Labels } from "../../model/labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { dropLabels } from "../engine/label-ops.ts";
import type { LoadRange, SeriesReader, SetReader } from "../engine/set-reader.ts";
import { type CountedSamples, takeFullerWindows } from "./fuller-windows.ts";
import { type LoadedReplica, setMergedHistograms } from "./histogram-replicas.ts";
import { withDedupMargin } from "./margin.ts";
import { mergeReplicas } from "./merge-replicas.ts";
import { type ReplicaSamples, splitMarkers } from "./track.ts";

export class ReplicaReader implements SeriesReader {
  readonly #reader: SetReader;
  readonly #replicaLabels: readonly string[];
  readonly #nearMs: number;
  /** Of the set, those of a group in the order of their replica labels. */
  readonly #groups: readonly (readonly number[])[];

  /** `nearMs`: as `dedupMarginMs` says. */
  constructor(reader: SetReader, replicaLabels: readonly string[], nearMs: number) {
    this.#reader = reader;
    this.#replicaLabels = replicaLabels;
    this.#nearMs = nearMs;
    this.#groups = groupsOf(reader, replicaLabels);
  }

  get seriesCount(): number {
    return this.#groups.length;
  }

  get set(): EncodedSeriesSet {
    return this.#reader.set;
  }

  members(series: number): readonly number[] {
    return this.#groups[series]!;
  }

  get resolutionMs(): number {
    return this.#reader.resolutionMs;
  }

  labels(series: number): Labels {
    return dropLabels(this.#reader.labels(this.#groups[series]![0]!), this.#replicaLabels);
  }

  load(kernel: QueryKernel, series: number, range: LoadRange): number {
    const group = this.#groups[series]!;
    if (group.length === 1) return this.#reader.load(kernel, group[0]!, range);
    const nearMs = this.#nearMs;
    const wide = withDedupMargin(range, nearMs);
    const loaded = this.#columnsOf(kernel, group, wide);
    const hasHistograms = loaded.some(({ histograms }) => histograms !== undefined);
    const replicas = hasHistograms ? loaded.map(splitMarkers) : loaded;
    const [only] = replicas;
    if (only === undefined) return 0;
    const options = { isCounter: range.isCounter === true, nearMs };
    const merged = replicas.length === 1 ? only : mergeReplicas(replicas, options);
    if (replicas.length > 1 && isOfCounts(range) && this.resolutionMs > 0) {
      const keeping = { ...wide, keepsRecords: hasHistograms };
      takeFullerWindows(merged, this.#withCounts(kernel, group, keeping, replicas));
    }
    kernel.loadColumns(merged.times, merged.values, merged.times.length);
    if (hasHistograms) setMergedHistograms(kernel.histograms, loaded, options);
    return merged.times.length + kernel.histograms.sampleCount;
  }

  /** Of those that have samples there. */
  #columnsOf(kernel: QueryKernel, group: readonly number[], range: LoadRange): LoadedReplica[] {
    let memberRange = range;
    return group.flatMap((member): LoadedReplica[] => {
      if (this.#reader.load(kernel, member, memberRange) === 0) return [];
      const { times, values } = kernel.columns();
      const floats = { times: times.slice(), values: values.slice() };
      if (kernel.histograms.sampleCount === 0) return [floats];
      memberRange = { ...range, keepsRecords: true };
      const counters = range.isCounter === true ? kernel.histograms.counters() : undefined;
      return [{ ...floats, histograms: { ...kernel.histograms.entries(), counters } }];
    });
  }

  #withCounts(
    kernel: QueryKernel,
    group: readonly number[],
    range: LoadRange,
    replicas: readonly ReplicaSamples[],
  ): CountedSamples[] {
    if (range.shown === "count") return replicas.map((one) => ({ ...one, counts: one.values }));
    const counted = this.#columnsOf(kernel, group, { ...range, shown: "count" });
    return replicas.map((one, i) => ({ ...one, counts: counted[i]!.values }));
  }
}

/** A window with fewer samples than there were has less of these. */
function isOfCounts({ shown }: LoadRange): boolean {
  return shown === "count" || shown === "sum";
}

function groupsOf(reader: SetReader, replicaLabels: readonly string[]): number[][] {
  const { set } = reader;
  const numbers = textNumbers(reader, set.symbolOffsets.length - 1);
  const groups = new Map<string, { series: number; replica: string }[]>();
  for (let series = 0; series < set.seriesCount; series++) {
    let key = "";
    let replica = "";
    for (let i = set.labelOffsets[series]!; i < set.labelOffsets[series + 1]!; i++) {
      const name = set.labels[2 * i]!;
      const value = set.labels[2 * i + 1]!;
      if (replicaLabels.includes(reader.symbol(name))) replica += `${reader.symbol(value)}\0`;
      else key += `${numbers[name]},${numbers[value]};`;
    }
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [{ series, replica }]);
    else group.push({ series, replica });
  }
  return [...groups.values()].map((group) =>
    group
      .sort((left, right) => compareText(left.replica, right.replica))
      .map(({ series }) => series),
  );
}

/** A number for each symbol, the same where the text is the same. */
function textNumbers(reader: SetReader, count: number): Uint32Array {
  const known = new Map<string, number>();
  return Uint32Array.from({ length: count }, (_, symbol) => {
    const text = reader.symbol(symbol);
    const number = known.get(text) ?? symbol;
    known.set(text, number);
    return number;
  });
}
