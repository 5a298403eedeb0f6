import { stringsOf } from "../../base/text-column.ts";
import type { Work } from "../../base/work.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { MatcherTests, matching } from "../../model/matcher-tests.ts";
import { below, intersect, subtract, union } from "./postings.ts";
import { RefSet } from "./ref-set.ts";
import { valueBatches } from "./value-batches.ts";

/**
 * Which series of a head satisfy all matchers. As in Prometheus an absent label is an empty one, so there are two kinds:
 *
 *     matcher that "" does not satisfy    the series are those of the pairs that match          (intersection)
 *     matcher that "" satisfies           the series are all but those of the other pairs       (subtraction)
 *
 * Postings are views of the kernel's memory, which a push may move. Only pair ids are kept across a `yield`.
 */
interface Condition {
  /** Pair ids in batches. */
  readonly batches: Uint32Array[];
  pairCount: number;
  /** Series of the pairs, a series counted once per pair. */
  refCount: number;
}

/** A set of refs this many times smaller than the lists to meet is compared with each list by itself. */
const SMALL_RATIO = 4;
/** Refs, or literal values, that one step deals with. */
const STEP_REFS = 65_536;
const STEP_LITERALS = 256;
/** Up to this many lists are combined directly; more go through a bitmap of the whole head. */
const DIRECT_PAIRS = 64;

/**
 * Refs of the series that satisfy `matchers`, ascending. Series created after the first step are left out: their labels were not
 * all examined. A series that was removed since the index was last cleaned may be among them; `collect` passes over it.
 * Throws OpError "execution" for far too many patterns.
 */
export function* selectRefs(
  reader: HeadReader,
  matchers: readonly CompiledMatcher[],
  tests = new MatcherTests(),
): Work<Uint32Array> {
  const end = reader.refEnd;
  const required: Condition[] = [];
  const excluded: Condition[] = [];
  for (const matcher of matchers) {
    if (matcher.matchesAll) continue;
    const condition = yield* conditionOf(reader, matcher, tests);
    if (condition.refCount > 0) (matcher.matchesEmpty ? excluded : required).push(condition);
    else if (!matcher.matchesEmpty) return new Uint32Array(0);
  }
  // The rarest condition first, so that the others are met when little is left.
  const [rarest, ...others] = required.sort((a, b) => a.refCount - b.refCount);
  let refs = yield* rarest === undefined ? reader.liveRefs(end) : refsOf(reader, rarest, end);
  for (const condition of others) refs = yield* filter(reader, refs, condition, true);
  for (const condition of excluded) refs = yield* filter(reader, refs, condition, false);
  return refs;
}

/** The pairs whose series are in (the matcher refuses ""), or are out (it accepts it). */
function* conditionOf(
  reader: HeadReader,
  matcher: CompiledMatcher,
  tests: MatcherTests,
): Work<Condition> {
  const condition: Condition = { batches: [], pairCount: 0, refCount: 0 };
  const nameId = reader.tryNameId(matcher.name);
  if (nameId === undefined) return condition;
  const literals = matcher.matchesEmpty ? matcher.rejectedLiterals : matcher.literals;
  if (literals !== undefined) {
    for (let from = 0; from < literals.length; from += STEP_LITERALS) {
      addPairs(
        reader,
        condition,
        reader.pairIdsOf(nameId, literals.slice(from, from + STEP_LITERALS)),
      );
      yield;
    }
    return condition;
  }
  // `=~".+"`, `!=""` and `=""` need no look at the values: none is empty.
  const isAny = matcher.matchesNonEmpty || (matcher.matchesEmpty && matcher.literals?.length === 1);
  for (const ids of isAny ? reader.pairBatches(nameId) : valueBatches(reader, nameId)) {
    tests.add(matcher, ids.length);
    if (isAny) {
      addPairs(reader, condition, ids);
    } else {
      const values = stringsOf(reader.pairs(ids).values(), 0, ids.length);
      const found = yield* matching(matcher, values, !matcher.matchesEmpty);
      addPairs(
        reader,
        condition,
        Uint32Array.from(found, (index) => ids[index] as number),
      );
    }
    yield;
  }
  return condition;
}

function addPairs(reader: HeadReader, condition: Condition, ids: Uint32Array): void {
  if (ids.length === 0) return;
  const pairs = reader.pairs(ids);
  for (let i = 0; i < ids.length; i++) condition.refCount += pairs.refCount(i);
  condition.pairCount += ids.length;
  condition.batches.push(ids);
}

function isSmall({ pairCount, refCount }: Condition): boolean {
  return pairCount <= DIRECT_PAIRS && refCount <= STEP_REFS;
}

/** Views of a pair's postings, a step's worth each. The list may change between two of them, so each is sought by its first ref. */
function* postingsInSlices(reader: HeadReader, pairId: number): Generator<Uint32Array> {
  for (let next = 0; ;) {
    const all = reader.postings(pairId);
    const from = below(all, next).length;
    const slice = all.subarray(from, from + STEP_REFS);
    next = (slice.at(-1) ?? 0) + 1;
    const isLast = slice.length < STEP_REFS;
    yield slice;
    if (isLast) return;
  }
}

function postingsOf(reader: HeadReader, { batches }: Condition): Uint32Array[] {
  return batches.flatMap((ids) => Array.from(ids, (id) => reader.postings(id)));
}

function* refsOf(reader: HeadReader, condition: Condition, end: number): Work<Uint32Array> {
  if (isSmall(condition)) return below(union(postingsOf(reader, condition)), end);
  if (condition.pairCount > 1) return yield* (yield* unite(reader, condition, end)).toRefs();
  // The count is from after `end` was taken, so it covers all refs below that.
  const refs = new Uint32Array(condition.refCount);
  let length = 0;
  for (const slice of postingsInSlices(reader, condition.batches[0]?.[0] as number)) {
    const wanted = below(slice, end);
    refs.set(wanted, length);
    length += wanted.length;
    yield;
  }
  return refs.subarray(0, length);
}

/** Those of `refs` that have one of the pairs, or that have none. */
function* filter(
  reader: HeadReader,
  refs: Uint32Array,
  condition: Condition,
  isWanted: boolean,
): Work<Uint32Array> {
  if (refs.length === 0) return refs;
  yield;
  const isFew = refs.length * condition.pairCount * SMALL_RATIO <= condition.refCount;
  if (
    refs.length <= STEP_REFS &&
    (isSmall(condition) ||
      condition.pairCount === 1 ||
      (isFew && condition.pairCount <= DIRECT_PAIRS))
  ) {
    const lists = postingsOf(reader, condition);
    if (!isWanted) return lists.reduce((left, list) => subtract(left, [list]), refs);
    return union(lists.map((list) => intersect([refs, list])));
  }
  const end = (refs.at(-1) as number) + 1;
  const set = yield* unite(reader, condition, end, isFew ? refs : undefined);
  return yield* set.filter(refs, isWanted);
}

/** `among`: only these refs matter, and searching for them beats reading the lists. */
function* unite(
  reader: HeadReader,
  { batches }: Condition,
  end: number,
  among?: Uint32Array,
): Work<RefSet> {
  const set = new RefSet(end);
  for (const ids of batches) {
    let pairs = reader.pairs(ids);
    let stepRefs = 0;
    for (let i = 0; i < ids.length; i++) {
      const [from, count] = [pairs.refsAt(i), pairs.refCount(i)];
      if (among !== undefined) set.add(intersect([among, pairs.refs(i)]));
      else if (count <= STEP_REFS) set.add(pairs.words, from, from + count);
      else {
        for (const slice of postingsInSlices(reader, ids[i] as number)) {
          set.add(slice);
          yield;
        }
      }
      stepRefs += among === undefined ? count : 16 * among.length;
      if (stepRefs < STEP_REFS) continue;
      yield;
      pairs = reader.pairs(ids);
      stepRefs = 0;
    }
    yield;
  }
  return set;
}
