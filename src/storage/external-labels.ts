/**
 * The external labels of a block (those that a Prometheus gives to all that it sends away) belong to each of its series and are not in its
 * index, nor in what Prometheus itself answers. Here both answer as if they were. Where a series has such a label itself, the external one counts, as in Thanos,
 * and series that differ in nothing else become one.
 */

import { compareText } from "../base/text-order.ts";
import { perform, type Work } from "../base/work.ts";
import { compileMatcher } from "../model/compiled-matcher.ts";
import { formatLabelName } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "./encoded-series.ts";
import { distinctSeries } from "./merge.ts";
import { withEveryLabel } from "./merge-answers.ts";
import type { LabelsRequest, MatchRequest, SelectRequest, SeriesRequest } from "./queryable.ts";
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

type LabelRecord = Readonly<Record<string, string>>;

/** `mayStore`: whether a series of the store can have a label of this name. */
export function withExternalLabels(
  store: SeriesStore,
  given: LabelRecord,
  mayStore: (name: string) => boolean = () => true,
): SeriesStore {
  const external = withoutEmpty(given);
  const names = Object.keys(external).sort(compareText);
  if (names.length === 0) return store;
  const texts = (request: LabelsRequest, ask: (left: LabelsRequest) => Promise<string[]>) => {
    const left = requestLeft(request, external);
    return left === undefined ? Promise.resolve([]) : ask(left);
  };
  return {
    select: async (request) => {
      const matchers = matchersLeft(request.matchers, external);
      if (matchers === undefined) return emptySeriesSet();
      // The shard of a series is that of all its labels, and so is its identity where one is replaced.
      const { shard, ...unsharded } = request;
      const needsEveryLabel = shard !== undefined || names.some(mayStore);
      const asked = needsEveryLabel ? withEveryLabel(unsharded) : unsharded;
      const set = await store.select({ ...asked, matchers });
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
        // If any series is there, it has this value.
        const found = await store.labelNames({ ...left, limit: 1 });
        return found.length === 0 ? [] : [value];
      }),
    series: async (request) => {
      const left = requestLeft(request, external);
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

function mergedWarning(names: readonly string[]): string {
  return `${MERGED_SERIES} (${names.map(formatLabelName).join(", ")}) were merged, keeping one sample per timestamp; rename the label in Prometheus`;
}

/** A label with an empty value is no label. */
export function withoutEmpty(labels: LabelRecord): LabelRecord {
  return Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== ""));
}

/** `constructor` is a label name too. */
function valueIn(labels: LabelRecord, name: string): string | undefined {
  return Object.hasOwn(labels, name) ? labels[name] : undefined;
}

/** Undefined: the external labels exclude all series. */
export function matchersLeft(
  matchers: readonly Matcher[],
  external: LabelRecord,
): readonly Matcher[] | undefined {
  const left: Matcher[] = [];
  for (const matcher of matchers) {
    const value = valueIn(external, matcher.name);
    if (value === undefined) left.push(matcher);
    else if (!compileMatcher(matcher).matches(value)) return undefined;
  }
  return left;
}

export function requestLeft<Request extends MatchRequest>(
  request: Request,
  external: LabelRecord,
): Request | undefined {
  if (request.matcherSets.length === 0) return request;
  const sets = request.matcherSets
    .map((matchers) => matchersLeft(matchers, external))
    .filter((matchers) => matchers !== undefined);
  return sets.length === 0 ? undefined : { ...request, matcherSets: sets };
}

/** Series that differ only in a label that is replaced become one. */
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
      const { before, isReplaced } = places.of(name);
      for (; next < before; next++) push(firstSymbol + 2 * next, firstSymbol + 2 * next + 1);
      if (!isReplaced) push(name, set.labels[2 * label + 1] as number);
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

/** How many of the added labels come before one with the name of this symbol, and whether one of them replaces it. */
class LabelPlaces {
  readonly #symbols: SymbolTexts;
  readonly #names: readonly string[];
  readonly #known = new Map<number, { readonly before: number; readonly isReplaced: boolean }>();

  constructor(symbols: SymbolTexts, added: readonly (readonly [string, string])[]) {
    this.#symbols = symbols;
    this.#names = added.map(([name]) => name);
  }

  of(symbol: number): { readonly before: number; readonly isReplaced: boolean } {
    let place = this.#known.get(symbol);
    if (place === undefined) {
      const text = this.#symbols.text(symbol);
      const before = this.#names.filter((name) => compareText(name, text) < 0).length;
      place = { before, isReplaced: this.#names.includes(text) };
      this.#known.set(symbol, place);
    }
    return place;
  }
}
