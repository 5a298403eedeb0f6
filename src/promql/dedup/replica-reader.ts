/** The series of a set, where those that differ in replica labels only are one. */

import { compareText } from "../../base/text-order.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import { hasTenantEntries, keptOfReplica, replicaLabelsFor } from "../../model/replica-labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { IdIndex, oncePerId } from "../engine/hash-index.ts";
import type { LabelMapper, LabelSet } from "../engine/label-table.ts";
import { SetLabels } from "../engine/set-labels.ts";
import type { LoadRange, SeriesReader, SetReader } from "../engine/set-reader.ts";
import { trimToLifetimes } from "../functions/spans/lifetimes.ts";
import { hasHistograms as hasHistogramChunks, readLayers } from "../functions/spans/read-spans.ts";
import { type LoadedReplica, setMergedHistograms } from "./histogram-replicas.ts";
import { mergeInstants } from "./instant-replicas.ts";
import { withDedupMargin } from "./margin.ts";
import { type MergeOptions, mergeReplicas } from "./merge-replicas.ts";
import { picksByType } from "./mixed-types.ts";
import { countBefore, type ReplicaSamples, splitMarkers } from "./track.ts";
import { readCoverage } from "./window-coverage.ts";
import { WindowPicks } from "./window-picks.ts";

/** They drop and keep the replica labels of a series of the set. */
type MappersOf = (series: number) => { readonly drop: LabelMapper; readonly keep: LabelMapper };

type LoadedMember = LoadedReplica & { readonly member: number };

export class ReplicaReader implements SeriesReader {
  readonly #reader: SetReader;
  readonly #mappersOf: MappersOf;
  readonly #nearMs: number;
  /** Of the set, those of a group in the order of their replica labels. */
  readonly #groups: readonly (readonly number[])[];

  /** `nearMs`: as `dedupMarginMs` says. */
  constructor(reader: SetReader, replicaLabels: readonly string[], nearMs: number) {
    this.#reader = reader;
    this.#mappersOf = replicaMappers(reader, replicaLabels);
    this.#nearMs = nearMs;
    this.#groups = groupsOf(reader, this.#mappersOf);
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

  labels(series: number): LabelSet {
    const first = this.#groups[series]![0]!;
    return this.#mappersOf(first).drop(this.#reader.labels(first));
  }

  labelsWithoutMetadata(series: number): LabelSet {
    const first = this.#groups[series]![0]!;
    return this.#mappersOf(first).drop(this.#reader.labelsWithoutMetadata(first));
  }

  load(kernel: QueryKernel, series: number, range: LoadRange): number {
    const group = this.#groups[series]!;
    if (group.length === 1) return this.#reader.load(kernel, group[0]!, range);
    const nearMs = this.#nearMs;
    const wide = withDedupMargin({ ...range, runs: undefined }, nearMs);
    const trim = this.#floatTrimmer(kernel, group, wide);
    const loaded = this.#columnsOf(kernel, group, trim ? { ...wide, lookbackMs: undefined } : wide);
    const hasHistograms = loaded.some(({ histograms }) => histograms !== undefined);
    const replicas = hasHistograms ? loaded.map(splitMarkers) : loaded;
    const [only] = replicas;
    if (only === undefined) return 0;
    const windows = replicas.length === 1 ? undefined : this.#windowsOf(kernel, loaded, wide);
    const histograms = loaded.flatMap((replica) => replica.histograms?.times ?? []);
    const trimmed = trim ? replicas.map((one, i) => trim(one, loaded[i]!.member)) : replicas;
    const isMixed = hasHistograms && replicas.some(({ times }) => times.length > 0);
    const common = { isCounter: range.isCounter === true, nearMs, lookbackMs: range.lookbackMs };
    const picks = isMixed ? picksByType(loaded, trimmed, common, windows) : undefined;
    const floats = picks?.floats ?? trimmed;
    const options = { ...common, picks: picks?.floatPicks };
    const merged =
      replicas.length === 1 ? only : mergeFloats(floats, options, windows, range, histograms);
    kernel.loadColumns(merged.times, merged.values, merged.times.length);
    if (hasHistograms)
      setMergedHistograms(kernel.histograms, loaded, { ...options, picks: picks?.histogramPicks });
    return merged.times.length + kernel.histograms.sampleCount;
  }

  /**
   * For an instant selector over downsampled floats and histograms. The floats are trimmed after loading, because the markers that
   * this adds must not end another replica's histograms.
   */
  #floatTrimmer(
    kernel: QueryKernel,
    group: readonly number[],
    range: LoadRange,
  ): ((floats: ReplicaSamples, member: number) => ReplicaSamples) | undefined {
    const { set } = this;
    const { lookbackMs } = range;
    if (lookbackMs === undefined || this.resolutionMs === 0) return undefined;
    if (!group.some((member) => hasHistogramChunks(set, member, range))) return undefined;
    const request = { ...range, needsGrowth: false, endOf: () => Infinity };
    const layers = new Map(group.map((one) => [one, readLayers(kernel, set, one, request)]));
    return (floats, member) => {
      const found = layers.get(member);
      return found?.length === 1 ? trimToLifetimes(floats, found[0]!, lookbackMs) : floats;
    };
  }

  /** Of those that have samples there. */
  #columnsOf(kernel: QueryKernel, group: readonly number[], range: LoadRange): LoadedMember[] {
    let memberRange = range;
    return group.flatMap((member): LoadedMember[] => {
      if (this.#reader.load(kernel, member, memberRange) === 0) return [];
      const { times, values } = kernel.columns();
      // A spliced counter rounds by where it begins, which must not depend on where a chunk does.
      const isSamples = this.resolutionMs === 0;
      const from = isSamples ? countBefore(times, range.minTimeMs) : 0;
      const to = isSamples ? countBefore(times, range.maxTimeMs + 1) : times.length;
      const floats = { member, times: times.slice(from, to), values: values.slice(from, to) };
      if (kernel.histograms.sampleCount === 0) return from < to ? [floats] : [];
      memberRange = { ...range, keepsRecords: true };
      const counters = range.isCounter === true ? kernel.histograms.counters() : undefined;
      return [{ ...floats, histograms: { ...kernel.histograms.entries(), counters } }];
    });
  }

  #windowsOf(
    kernel: QueryKernel,
    loaded: readonly LoadedMember[],
    range: LoadRange,
  ): WindowPicks | undefined {
    const { set, resolutionMs } = this;
    if (resolutionMs === 0 || range.rawAfterMs !== undefined) return undefined;
    const replicas = loaded.map(({ member }) =>
      readCoverage(kernel, set, member, { ...range, resolutionMs }),
    );
    return new WindowPicks(replicas, resolutionMs, range.shown);
  }
}

function mergeFloats(
  replicas: readonly ReplicaSamples[],
  options: MergeOptions,
  windows: WindowPicks | undefined,
  { lookbackMs }: LoadRange,
  histogramTimes: readonly Float64Array[],
): ReplicaSamples {
  if (windows === undefined || lookbackMs === undefined) {
    return mergeReplicas(replicas, options, windows);
  }
  const raw = mergeReplicas(replicas, options);
  return mergeInstants(replicas, raw, windows, lookbackMs, histogramTimes);
}

function replicaMappers({ set, table }: SetReader, entries: readonly string[]): MappersOf {
  const keptValues = new Map<string, string>();
  const mappersFor = (tenant: string) => {
    const names = replicaLabelsFor(entries, tenant);
    const dropAll = table.dropping(names);
    const drop = (labels: LabelSet): LabelSet => {
      let rest = dropAll(labels);
      if (rest === labels) return rest;
      for (const name of names) {
        const kept = keptValues.getOrInsertComputed(table.value(labels, name), keptOfReplica);
        if (kept !== "") rest = table.with(rest, name, kept);
      }
      return rest;
    };
    return { drop, keep: table.keeping(names) };
  };
  const shared = mappersFor("");
  if (!hasTenantEntries(entries)) return () => shared;
  const labels = new SetLabels(table, set);
  const byTenant = new Map<string, typeof shared>();
  const bySeries = Array.from({ length: set.seriesCount }, (_, series) => {
    const tenant = table.value(labels.of(series), "__tenant_id__");
    const mappers = byTenant.get(tenant) ?? mappersFor(tenant);
    byTenant.set(tenant, mappers);
    return mappers;
  });
  return (series) => bySeries[series]!;
}

function groupsOf({ set, table }: SetReader, mappersOf: MappersOf): number[][] {
  // The reader's own labels may be fewer than tell the series apart.
  const labels = new SetLabels(table, set);
  const index = new IdIndex();
  const groups: number[][] = [];
  for (let series = 0; series < set.seriesCount; series++) {
    const number = index.add(mappersOf(series).drop(labels.of(series)));
    if (number === groups.length) groups.push([series]);
    else groups[number]!.push(series);
  }
  const textOf = oncePerId((replica: LabelSet) =>
    table.toLabels(replica).reduce((text, { value }) => `${text}${value}\0`, ""),
  );
  const replicaOf = (series: number): string => textOf(mappersOf(series).keep(labels.of(series)));
  for (const group of groups) group.sort((a, b) => compareText(replicaOf(a), replicaOf(b)));
  return groups;
}
