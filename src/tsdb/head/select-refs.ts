import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { MatcherTests } from "../../model/matcher-tests.ts";
import { intersect, subtract, union } from "./postings.ts";

/**
 * Which series of a head satisfy all matchers. As in Prometheus an absent label is an empty one, so there are two kinds:
 *
 *     matcher that "" does not satisfy    the series are those of the pairs that match          (intersection)
 *     matcher that "" satisfies           the series are all but those of the other pairs       (subtraction)
 *
 * `HeadReader.postings` gives views that any call of the kernel which allocates would detach. Therefore all pair ids are
 * found first, and from then on nothing but `postings` is called.
 */
interface Condition {
  readonly pairIds: readonly number[];
  /** Series of the pairs, a series counted once per pair. */
  readonly refCount: number;
}

/** A set of refs this many times smaller than the lists to meet is compared with each list by itself. */
const SMALL_RATIO = 4;

/**
 * Refs of all series that satisfy `matchers`, ascending. A series that was removed since the index was last cleaned
 * may be among them; `collect` passes over it. Throws OpError "execution" for far too many patterns.
 */
export function selectRefs(
  reader: HeadReader,
  matchers: readonly CompiledMatcher[],
  tests = new MatcherTests(),
): Uint32Array {
  const required: Condition[] = [];
  const excluded: Condition[] = [];
  for (const matcher of matchers) {
    if (matcher.matchesAll) continue;
    const nameId = reader.tryNameId(matcher.name);
    if (matcher.matchesEmpty) {
      if (nameId === undefined) continue;
      excluded.push(conditionOf(reader, otherPairs(reader, nameId, matcher, tests)));
    } else {
      const pairIds = nameId === undefined ? [] : matchingPairs(reader, nameId, matcher, tests);
      const condition = conditionOf(reader, pairIds);
      if (condition.refCount === 0) return new Uint32Array(0);
      required.push(condition);
    }
  }
  const everything = required.length === 0 ? allPairs(reader) : [];
  const included =
    required.length === 0 ? unitePairs(reader, everything) : intersectAll(reader, required);
  return subtractAll(reader, included, excluded);
}

/** Pairs of a name whose value satisfies the matcher. */
function matchingPairs(
  reader: HeadReader,
  nameId: number,
  matcher: CompiledMatcher,
  tests: MatcherTests,
): readonly number[] {
  if (matcher.literals) return pairsOfValues(reader, nameId, matcher.literals);
  return filterPairs(reader, nameId, { matcher, tests, isMatch: true });
}

/** Pairs of a name whose value does not satisfy the matcher. */
function otherPairs(
  reader: HeadReader,
  nameId: number,
  matcher: CompiledMatcher,
  tests: MatcherTests,
): readonly number[] {
  if (matcher.rejectedLiterals) return pairsOfValues(reader, nameId, matcher.rejectedLiterals);
  return filterPairs(reader, nameId, { matcher, tests, isMatch: false });
}

function pairsOfValues(reader: HeadReader, nameId: number, values: readonly string[]): number[] {
  const pairIds: number[] = [];
  for (const value of values) {
    const pairId = reader.tryPairId(nameId, value);
    if (pairId !== undefined) pairIds.push(pairId);
  }
  return pairIds;
}

interface Trial {
  readonly matcher: CompiledMatcher;
  readonly tests: MatcherTests;
  /** Whether the values that match are wanted, or the others. */
  readonly isMatch: boolean;
}

function filterPairs(
  reader: HeadReader,
  nameId: number,
  { matcher, tests, isMatch }: Trial,
): number[] {
  const { ids, values, postingsCounts } = reader.pairsOf(nameId);
  tests.add(matcher, ids.length);
  const pairIds: number[] = [];
  for (const [index, value] of values.entries()) {
    if (postingsCounts[index] === 0 || matcher.matches(value) !== isMatch) continue;
    pairIds.push(ids[index] as number);
  }
  return pairIds;
}

function conditionOf(reader: HeadReader, pairIds: readonly number[]): Condition {
  let refCount = 0;
  for (const pairId of pairIds) refCount += reader.postings(pairId).length;
  return { pairIds, refCount };
}

/** Every pair there is: a series without a metric name is a series too. */
function allPairs(reader: HeadReader): number[] {
  const pairIds: number[] = [];
  for (const { id } of reader.labelNames()) {
    for (const pairId of reader.pairIds(id)) pairIds.push(pairId);
  }
  return pairIds;
}

function postingsOf(reader: HeadReader, pairIds: readonly number[]): Uint32Array[] {
  return pairIds.map((pairId) => reader.postings(pairId));
}

function unitePairs(reader: HeadReader, pairIds: readonly number[]): Uint32Array {
  return union(postingsOf(reader, pairIds));
}

/** The rarest condition first; those with one pair are met at once, so that unions come when little is left. */
function intersectAll(reader: HeadReader, conditions: readonly Condition[]): Uint32Array {
  const single = conditions.filter((condition) => condition.pairIds.length === 1);
  const several = conditions.filter((condition) => condition.pairIds.length > 1);
  several.sort((a, b) => a.refCount - b.refCount);
  let refs =
    single.length > 0
      ? intersect(single.flatMap((condition) => postingsOf(reader, condition.pairIds)))
      : undefined;
  for (const { pairIds, refCount } of several) {
    if (refs === undefined) {
      refs = unitePairs(reader, pairIds);
      continue;
    }
    if (refs.length === 0) break;
    refs = meet(refs, postingsOf(reader, pairIds), refCount);
  }
  return refs ?? new Uint32Array(0);
}

/** Refs that are in any of the lists. */
function meet(refs: Uint32Array, lists: readonly Uint32Array[], listsLength: number): Uint32Array {
  if (refs.length * lists.length * SMALL_RATIO > listsLength) {
    return intersect([refs, union(lists)]);
  }
  return union(lists.map((list) => intersect([refs, list])));
}

function subtractAll(
  reader: HeadReader,
  refs: Uint32Array,
  conditions: readonly Condition[],
): Uint32Array {
  const pairIds = new Set(conditions.flatMap((condition) => condition.pairIds));
  return pairIds.size === 0 ? refs : subtract(refs, postingsOf(reader, [...pairIds]));
}
