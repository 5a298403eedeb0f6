import { STRING_BYTES } from "../../base/text-column.ts";
import type { TimeRange } from "../../base/time-range.ts";
import type { Work } from "../../base/work.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { PairBatch } from "../../kernel/host/pair-batch.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { MatcherTests } from "../../model/matcher-tests.ts";
import { type EncodedSeriesSet, withoutChunks } from "../../storage/encoded-series.ts";
import type { SeriesRequest } from "../../storage/queryable.ts";
import { FirstTexts } from "./first-texts.ts";
import { overlap } from "./postings.ts";
import { RefSet } from "./ref-set.ts";
import { limitError } from "./select-chunks.ts";
import { selectRefs } from "./select-refs.ts";
import { valueBatches } from "./value-batches.ts";

/**
 * Label names and values of a head, answered from its index: what has no series (any more) is left out.
 * Label sets of series are those with samples in the time range.
 * An answer is the union over the matcher sets; an empty list of sets, or an empty set, asks for everything.
 */
export type MatcherSets = readonly (readonly CompiledMatcher[])[];

interface Selection {
  readonly refs: Uint32Array;
  readonly set: RefSet;
}

export interface LabelsWanted {
  /** 0 = unlimited. */
  readonly limit: number;
  /** Only series with samples in it count. Absent: all series, which is much cheaper. */
  readonly range?: TimeRange | undefined;
}

const STEP_NAMES = 256;
const STEP_SERIES = 1024;
/** Up to here, the kernel sorts the values of a label in one step. */
const FEW_VALUES = 2048;
const FEW_VALUES_BYTES = 128 * 1024;
/** Longer postings are searched instead of read. */
const SHORT_POSTINGS = 16;

/** Names of the labels that the series selected have, in byte order of UTF-8. */
export function* labelNames(
  reader: HeadReader,
  sets: MatcherSets,
  { limit, range }: LabelsWanted,
): Work<string[]> {
  const selection = yield* selectionOf(reader, sets, range);
  const names = new FirstTexts(limit);
  const end = reader.nameEnd;
  for (let from = 0; from < end; from += STEP_NAMES) {
    const used: number[] = [];
    for (let id = from; id < Math.min(end, from + STEP_NAMES); id++) {
      if (yield* isNameUsed(reader, id, selection)) used.push(id);
    }
    const ids = Uint32Array.from(used);
    yield* names.add(reader.names(ids), ids);
    yield;
  }
  return yield* names.strings();
}

function* isNameUsed(
  reader: HeadReader,
  nameId: number,
  selection: Selection | undefined,
): Work<boolean> {
  for (const ids of reader.pairBatches(nameId)) {
    const pairs = reader.pairs(ids);
    if (ids.some((_, index) => isUsed(pairs, index, selection))) return true;
    yield;
  }
  return false;
}

/** Values of one label of the series selected, in byte order of UTF-8. */
export function* labelValues(
  reader: HeadReader,
  name: string,
  sets: MatcherSets,
  { limit, range }: LabelsWanted,
): Work<string[]> {
  const selection = yield* selectionOf(reader, sets, range);
  const nameId = reader.tryNameId(name);
  if (nameId === undefined) return [];
  const few = fewValues(reader, nameId, selection);
  if (few !== undefined) {
    yield few.length * STRING_BYTES;
    return limit > 0 ? few.slice(0, limit) : few;
  }
  const values = new FirstTexts(limit);
  for (const all of valueBatches(reader, nameId)) {
    const pairs = reader.pairs(all);
    const ids = all.filter((_, index) => isUsed(pairs, index, selection));
    const used = ids.length === all.length ? pairs : reader.pairs(ids);
    yield* values.add(used.values(), ids);
    yield;
  }
  return yield* values.strings();
}

/** Undefined: too many for one step. */
function fewValues(
  reader: HeadReader,
  nameId: number,
  selection: Selection | undefined,
): string[] | undefined {
  const ids = reader.fewPairs(nameId, FEW_VALUES);
  if (ids === undefined) return undefined;
  const pairs = reader.pairs(ids);
  const used = new Uint32Array(ids.length);
  let count = 0;
  let sizeBytes = 0;
  for (let index = 0; index < ids.length; index++) {
    if (!isUsed(pairs, index, selection)) continue;
    used[count++] = ids[index] as number;
    sizeBytes += pairs.valueBytes(index);
  }
  if (sizeBytes > FEW_VALUES_BYTES) return undefined;
  return reader.sortedValues(used.subarray(0, count), sizeBytes);
}

/** The series selected that have samples in the range, without chunks. Throws OpError "max-series-per-query". */
export function* seriesLabels(
  reader: HeadReader,
  sets: MatcherSets,
  request: Omit<SeriesRequest, "matcherSets">,
): Work<EncodedSeriesSet> {
  const { limit = 0, seriesMax } = request;
  const all = (yield* selectedRefs(reader, sets)) ?? (yield* selectRefs(reader, []));
  const refs =
    limit > 0 && all.length > limit ? yield* firstRefs(reader, all, limit, request) : all;
  const collected = yield* reader.collectLabelsInSteps(refs, request);
  if (typeof collected !== "string") return withoutChunks(collected);
  throw limitError(collected, { seriesMax, chunksMax: 0, chunkBytesMax: 0 });
}

/** The first series in the order of labels that have samples in the range. */
function* firstRefs(
  reader: HeadReader,
  refs: Uint32Array,
  limit: number,
  range: TimeRange,
): Work<Uint32Array> {
  const first = new FirstTexts(limit);
  for (let from = 0; from < refs.length;) {
    const found = reader.sortKeys(refs.subarray(from, from + STEP_SERIES), range);
    from += found.done;
    yield* first.add(found, found.refs);
    yield;
  }
  return yield* first.tags();
}

/** undefined: all series. */
function* selectedRefs(reader: HeadReader, sets: MatcherSets): Work<Uint32Array | undefined> {
  const [only] = sets;
  if (only === undefined) return undefined;
  if (sets.some((matchers) => matchers.every((matcher) => matcher.matchesAll))) return undefined;
  if (sets.length === 1) return yield* selectRefs(reader, only);
  const tests = new MatcherTests();
  const all = new RefSet(reader.refEnd);
  for (const matchers of sets) {
    all.add(yield* selectRefs(reader, matchers, tests));
    yield;
  }
  return yield* all.toRefs();
}

function* selectionOf(
  reader: HeadReader,
  sets: MatcherSets,
  range: TimeRange | undefined,
): Work<Selection | undefined> {
  const refs = yield* selectedRefs(reader, sets);
  if (range === undefined) return refs && { refs, set: yield* RefSet.of(refs) };
  const all = refs ?? (yield* selectRefs(reader, []));
  const set = new RefSet(reader.refEnd);
  for (let from = 0; from < all.length;) {
    const found = reader.sortKeys(all.subarray(from, from + STEP_SERIES), range);
    from += found.done;
    set.add(found.refs);
    yield;
  }
  return { refs: yield* set.toRefs(), set };
}

function isUsed(pairs: PairBatch, index: number, selection: Selection | undefined): boolean {
  const count = pairs.refCount(index);
  if (selection === undefined) return count > 0;
  if (count <= SHORT_POSTINGS) return selection.set.countOf(pairs, index) > 0;
  return overlap(pairs.refs(index), selection.refs);
}
