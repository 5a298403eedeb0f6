/**
 * Adds external labels to the series of a block or a Prometheus, which do not store them. A series' own label of the same name wins,
 * as in remote write.
 */

import { compareText } from "../base/text-order.ts";
import { perform, type Work } from "../base/work.ts";
import { formatLabelName } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "./encoded-series.ts";
import {
  type LabelRecord,
  type MayStore,
  storedMatcherSets,
  storedRequest,
  valueIn,
} from "./external-matchers.ts";
import { distinctSeries } from "./merge.ts";
import { mergeSelected, mergeTexts, withEveryLabel } from "./merge-answers.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "./queryable.ts";
import { onlyShard } from "./series-shard.ts";
import { SymbolTexts } from "./symbol-texts.ts";
import { MERGED_SERIES } from "./warnings.ts";

/** A Queryable of one tenant. */
export interface SeriesStore {
  select(request: SelectRequest): Promise<EncodedSeriesSet>;
  labelNames(request: LabelsRequest): Promise<string[]>;
  labelValues(name: string, request: LabelsRequest): Promise<string[]>;
  series(request: SeriesRequest): Promise<EncodedSeriesSet>;
}

const STEP_SERIES = 1024;
const LIMIT_GROWTH = 8;

export function withExternalLabels(
  store: SeriesStore,
  given: LabelRecord,
  mayStore: MayStore = () => true,
): SeriesStore {
  const external = withoutEmpty(given);
  const names = Object.keys(external).sort(compareText);
  if (names.length === 0) return store;
  const texts = (request: LabelsRequest, ask: (left: LabelsRequest) => Promise<string[]>) => {
    const left = storedRequest(request, external, mayStore);
    return left === undefined ? Promise.resolve([]) : ask(left);
  };
  return {
    select: async (request) => {
      const alternatives = storedMatcherSets(request.matchers, external, mayStore);
      if (alternatives.length === 0) return emptySeriesSet();
      // The shard of a series is that of all its labels, and only all of them tell whether two series become equal.
      const { shard, ...unsharded } = request;
      const needsEveryLabel = shard !== undefined || names.some(mayStore);
      const asked = needsEveryLabel ? withEveryLabel(unsharded) : unsharded;
      const set = await selectAll(store, asked, alternatives);
      const labelled = await perform(distinctWithLabels(set, external), request.budget);
      const own = await perform(onlyShard(labelled, shard), request.budget);
      if (labelled.seriesCount === set.seriesCount) return own;
      return { ...own, warnings: [...(own.warnings ?? []), mergedWarning(names)] };
    },
    labelNames: (request) =>
      texts(request, async (left) => {
        const found = await store.labelNames(left);
        return found.length === 0 ? [] : [...new Set([...found, ...names])].sort(compareText);
      }),
    labelValues: (name, request) =>
      texts(request, async (left) => {
        const value = valueIn(external, name);
        if (value === undefined) return store.labelValues(name, left);
        const own = mayStore(name) ? await store.labelValues(name, left) : [];
        // The external value shows if some series has no value of its own.
        const rest = own.length === 0 ? left : withoutLabel(left, name);
        const found = await store.labelNames({ ...rest, limit: 1 });
        return found.length === 0 ? own : await mergeTexts([own, [value]], request);
      }),
    series: async (request) => {
      const left = storedRequest(request, external, mayStore);
      if (left === undefined) return emptySeriesSet();
      const wanted = request.limit ?? 0;
      for (let limit = wanted; ; limit *= LIMIT_GROWTH) {
        const found = await store.series({ ...left, limit });
        const set = await perform(distinctWithLabels(found, external), request.budget);
        // Fewer series than the limit must mean that there are no more.
        if (set.seriesCount >= wanted || found.seriesCount < limit) return set;
      }
    },
  };
}

async function selectAll(
  store: SeriesStore,
  request: SelectRequest,
  alternatives: readonly (readonly Matcher[])[],
): Promise<EncodedSeriesSet> {
  const [only] = alternatives;
  if (only && alternatives.length === 1) return await store.select({ ...request, matchers: only });
  // The merge frees its inputs, so they must not be lent from a cache.
  const { onLent: _, ...owned } = request;
  const sets: EncodedSeriesSet[] = [];
  for (const matchers of alternatives) sets.push(await store.select({ ...owned, matchers }));
  return await mergeSelected(sets, request);
}

function withoutLabel(request: LabelsRequest, name: string): LabelsRequest {
  const absent: Matcher = { type: "=", name, value: "" };
  const sets = request.matcherSets.length === 0 ? [[]] : request.matcherSets;
  return { ...request, matcherSets: sets.map((matchers) => [...matchers, absent]) };
}

function mergedWarning(names: readonly string[]): string {
  return `${MERGED_SERIES} add (${names.map(formatLabelName).join(", ")}) were merged, keeping one sample per timestamp; rename the label in Prometheus`;
}

/** A label with an empty value is no label. */
export function withoutEmpty(labels: LabelRecord): LabelRecord {
  return Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== ""));
}

/** A series without a label becomes one with the series that has its external value. */
function* distinctWithLabels(set: EncodedSeriesSet, external: LabelRecord): Work<EncodedSeriesSet> {
  const labelled = yield* addLabels(set, external);
  const pairsOf = ({ labelOffsets, seriesCount }: EncodedSeriesSet): number =>
    labelOffsets[seriesCount] ?? 0;
  const addedPairs = Object.keys(external).length * set.seriesCount;
  if (pairsOf(labelled) === pairsOf(set) + addedPairs) return labelled;
  return yield* distinctSeries(labelled);
}

/** Puts the labels in their places among those of each series; the symbols stand behind those of the set. */
function* addLabels(set: EncodedSeriesSet, external: LabelRecord): Work<EncodedSeriesSet> {
  const added = Object.entries(external).sort(([left], [right]) => compareText(left, right));
  const symbols = new SymbolTexts(set);
  const places = new LabelPlaces(symbols, added);
  const firstSymbol = set.symbolOffsets.length - 1;
  const labelCount = set.labels.length + 2 * added.length * set.seriesCount;
  yield 4 * labelCount + set.symbolBytes.length;
  const labels = new Uint32Array(labelCount);
  let length = 0;
  const push = (name: number, value: number): void => {
    labels[length++] = name;
    labels[length++] = value;
  };
  const labelOffsets = new Uint32Array(set.seriesCount + 1);
  for (let series = 0; series < set.seriesCount; series++) {
    let next = 0;
    const end = set.labelOffsets[series + 1] as number;
    for (let label = set.labelOffsets[series] as number; label < end; label++) {
      const name = set.labels[2 * label] as number;
      const { before, isExternal } = places.of(name);
      for (; next < before; next++) push(firstSymbol + 2 * next, firstSymbol + 2 * next + 1);
      if (isExternal) next++;
      push(name, set.labels[2 * label + 1] as number);
    }
    for (; next < added.length; next++) {
      push(firstSymbol + 2 * next, firstSymbol + 2 * next + 1);
    }
    labelOffsets[series + 1] = length / 2;
    if ((series + 1) % STEP_SERIES === 0) yield;
  }
  return {
    ...set,
    ...symbols.with(added.flat()),
    labelOffsets,
    labels: labels.subarray(0, length),
  };
}

/** How many of the added labels come before one with the name of this symbol, and whether one of them has that name. */
class LabelPlaces {
  readonly #symbols: SymbolTexts;
  readonly #names: readonly string[];
  readonly #known = new Map<number, { readonly before: number; readonly isExternal: boolean }>();

  constructor(symbols: SymbolTexts, added: readonly (readonly [string, string])[]) {
    this.#symbols = symbols;
    this.#names = added.map(([name]) => name);
  }

  of(symbol: number): { readonly before: number; readonly isExternal: boolean } {
    let place = this.#known.get(symbol);
    if (place === undefined) {
      const text = this.#symbols.text(symbol);
      const before = this.#names.filter((name) => compareText(name, text) < 0).length;
      place = { before, isExternal: this.#names.includes(text) };
      this.#known.set(symbol, place);
    }
    return place;
  }
}
