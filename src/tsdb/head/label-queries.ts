import { OpError } from "../../base/errors.ts";
import { compareText } from "../../base/text-order.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { MatcherTests } from "../../model/matcher-tests.ts";
import { type EncodedSeriesSet, withoutChunks } from "../../storage/encoded-series.ts";
import type { SeriesRequest } from "../../storage/queryable.ts";
import { overlap, union } from "./postings.ts";
import { selectRefs } from "./select-refs.ts";

/**
 * Label names and values of a head, answered from the index alone: what has no series (any more) is left out, and as in
 * Prometheus the times of the samples play no part. Label sets of series are those with samples in the time range.
 * An answer is the union over the matcher sets; an empty list of sets, or an empty set, asks for everything.
 */
export type MatcherSets = readonly (readonly CompiledMatcher[])[];

/** Names of the labels that the series selected have, in byte order of UTF-8. `limit` 0 = unlimited. */
export function labelNames(
  reader: HeadReader,
  sets: MatcherSets,
  { limit }: { readonly limit: number },
): string[] {
  const refs = selectedRefs(reader, sets);
  const names: string[] = [];
  for (const { id, name } of reader.labelNames()) {
    const ids = reader.pairIds(id);
    if (ids.some((pairId) => isUsed(reader.postings(pairId), refs))) names.push(name);
  }
  return sortedAndCut(names, limit);
}

/** Values of one label of the series selected, in byte order of UTF-8. */
export function labelValues(
  reader: HeadReader,
  name: string,
  sets: MatcherSets,
  { limit }: { readonly limit: number },
): string[] {
  const refs = selectedRefs(reader, sets);
  const nameId = reader.tryNameId(name);
  if (nameId === undefined) return [];
  const { ids, values } = reader.pairsOf(nameId);
  const used = values.filter((_value, index) =>
    isUsed(reader.postings(ids[index] as number), refs),
  );
  return sortedAndCut(used, limit);
}

/** The series selected that have samples in the range, without chunks. Throws OpError "max-series-per-query". */
export function seriesLabels(
  reader: HeadReader,
  sets: MatcherSets,
  request: Omit<SeriesRequest, "matcherSets">,
): EncodedSeriesSet {
  const refs = selectedRefs(reader, sets) ?? selectRefs(reader, []);
  const collected = reader.collectLabels(refs, request);
  if (typeof collected === "string") {
    throw new OpError(
      "max-series-per-query",
      `the query exceeded the maximum number of series (limit: ${request.seriesMax} series) (err-mimir-max-series-per-query). Narrow the selectors or the time range, or raise the per-tenant limit with -querier.max-fetched-series-per-query`,
    );
  }
  return withoutChunks(collected);
}

/** undefined: all series. */
function selectedRefs(reader: HeadReader, sets: MatcherSets): Uint32Array | undefined {
  if (sets.length === 0) return undefined;
  if (sets.some((matchers) => matchers.every((matcher) => matcher.matchesAll))) return undefined;
  const tests = new MatcherTests();
  return union(sets.map((matchers) => selectRefs(reader, matchers, tests)));
}

function isUsed(postings: Uint32Array, refs: Uint32Array | undefined): boolean {
  return refs === undefined ? postings.length > 0 : overlap(postings, refs);
}

function sortedAndCut(texts: string[], limit: number): string[] {
  texts.sort(compareText);
  return limit > 0 && texts.length > limit ? texts.slice(0, limit) : texts;
}
