/**
 * Which series of a block satisfy all matchers: set operations on the postings of its index. As in Prometheus an absent label is an
 * empty one: a matcher that "" does not satisfy names the series that are in, one that "" satisfies those that are out.
 */
import type { ByteSource } from "../../base/byte-source.ts";
import { viewOf } from "../../base/data-view.ts";
import { perform, type Work } from "../../base/work.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { MatcherTests, matching } from "../../model/matcher-tests.ts";
import { intersect, subtract, union } from "../head/postings.ts";
import { RefSet } from "../head/ref-set.ts";
import type { BlockHeader } from "./block-header.ts";
import type { PostingsPlace } from "./postings-table.ts";
import { type ReadContext, readRanges } from "./read-ranges.ts";
import { SectionReader } from "./section-reader.ts";

export interface OpenIndex {
  readonly index: ByteSource;
  readonly header: BlockHeader;
}

/** Where postings lie in the index. Numbers, not objects: a pattern can match millions of values. */
export class PostingsRanges {
  readonly begins: number[] = [];
  readonly ends: number[] = [];
  sizeBytes = 0;
  /** Only those of index version 1 are not. */
  isInFileOrder = true;
  #lastBegin = 0;

  constructor(places: readonly Pick<PostingsPlace, "begin" | "end">[] = []) {
    for (const place of places) this.add(place);
  }

  get count(): number {
    return this.begins.length;
  }

  add({ begin, end }: Pick<PostingsPlace, "begin" | "end">): void {
    if (begin < this.#lastBegin) this.isInFileOrder = false;
    this.#lastBegin = begin;
    this.begins.push(begin);
    this.ends.push(end);
    this.sizeBytes += end - begin;
  }
}

/** Up to this many lists of this size are combined directly; more go through a bitmap of the whole block. */
const DIRECT_LISTS = 256;
const DIRECT_BYTES = 256 * 1024;

/** Refs of the series, ascending. Throws OpError "execution" for far too many patterns. */
export async function selectSeries(
  block: OpenIndex,
  matchers: readonly CompiledMatcher[],
  context: ReadContext = {},
  tests = new MatcherTests(),
): Promise<Uint32Array> {
  const { postings } = block.header;
  const required: PostingsRanges[] = [];
  const excluded: PostingsRanges[] = [];
  for (const matcher of matchers) {
    if (matcher.matchesAll) continue;
    const ranges = await rangesOf(block.header, matcher, tests, context);
    if (ranges.count > 0) (matcher.matchesEmpty ? excluded : required).push(ranges);
    else if (!matcher.matchesEmpty) return new Uint32Array(0);
  }
  if (required.length === 0) {
    const all = await postings.all(context);
    if (all === undefined) return new Uint32Array(0);
    required.push(new PostingsRanges([all]));
  }
  // The shortest first: where nothing is left, the rest need not be read.
  required.sort((a, b) => a.sizeBytes - b.sizeBytes);
  const all = [...required, ...excluded];
  const small = await readSmall(block.index, all, context);
  let refs: Uint32Array | undefined;
  for (const [index, ranges] of all.entries()) {
    const found = small.get(ranges) ?? (await readUnion(block, ranges, context));
    refs = await perform(combine(refs, found, index < required.length), context.budget);
    if (refs.length === 0) break;
  }
  return refs ?? new Uint32Array(0);
}

/** The lists of the first matchers that are small together, in one round of requests. */
async function readSmall(
  index: ByteSource,
  all: readonly PostingsRanges[],
  context: ReadContext,
): Promise<ReadonlyMap<PostingsRanges, Uint32Array[]>> {
  const found = new Map<PostingsRanges, Uint32Array[]>();
  const places: { begin: number; end: number; lists: Uint32Array[] }[] = [];
  let sizeBytes = 0;
  for (const ranges of all) {
    sizeBytes += ranges.sizeBytes;
    if (places.length + ranges.count > DIRECT_LISTS || sizeBytes > DIRECT_BYTES) break;
    const lists: Uint32Array[] = [];
    found.set(ranges, lists);
    for (const [i, begin] of ranges.begins.entries())
      places.push({ begin, end: ranges.ends[i] as number, lists });
  }
  places.sort((left, right) => left.begin - right.begin);
  const visit = (i: number, refs: Uint32Array): void => void places[i]?.lists.push(refs);
  await readPostings(index, new PostingsRanges(places), visit, context);
  return found;
}

function* combine(
  refs: Uint32Array | undefined,
  found: Uint32Array[] | RefSet,
  isWanted: boolean,
): Work<Uint32Array> {
  if (found instanceof RefSet) return yield* refs ? found.filter(refs, isWanted) : found.toRefs();
  if (refs === undefined) return union(found);
  return isWanted ? intersect([refs, union(found)]) : subtract(refs, found);
}

async function readUnion(
  block: OpenIndex,
  ranges: PostingsRanges,
  context: ReadContext,
): Promise<Uint32Array[] | RefSet> {
  if (ranges.count === 1 || (ranges.count <= DIRECT_LISTS && ranges.sizeBytes <= DIRECT_BYTES)) {
    const lists: Uint32Array[] = [];
    await readPostings(block.index, ranges, (_, refs) => lists.push(refs), context);
    return lists;
  }
  const end = refEndOf(block.header);
  const set = new RefSet(end);
  const add = (index: number, refs: Uint32Array): void => {
    if ((refs.at(-1) ?? 0) >= end) {
      const reader = new SectionReader(
        new Uint8Array(0),
        block.index.name,
        ranges.begins[index] as number,
      );
      reader.fail("postings refer to a series that does not exist");
    }
    set.add(refs);
  };
  await readPostings(block.index, ranges, add, context);
  return set;
}

/** Above the ref of every series. */
export function refEndOf({ toc, refBytes }: BlockHeader): number {
  return Math.ceil(toc.labelIndices / refBytes);
}

/** Pairs whose series are in (the matcher refuses ""), or are out (it accepts it). */
async function rangesOf(
  { postings }: BlockHeader,
  matcher: CompiledMatcher,
  tests: MatcherTests,
  context: ReadContext,
): Promise<PostingsRanges> {
  const { signal, budget } = context;
  const isExcluding = matcher.matchesEmpty;
  const literals = isExcluding ? matcher.rejectedLiterals : matcher.literals;
  if (literals) return new PostingsRanges(await postings.find(matcher.name, literals, context));
  const ranges = new PostingsRanges();
  const prefix = isExcluding ? undefined : matcher.prefix;
  for await (const batch of postings.values(matcher.name, { prefix, signal, budget })) {
    tests.add(matcher, batch.length);
    const values = batch.map(({ value }) => value);
    const found = await perform(matching(matcher, values, !isExcluding), budget);
    for (const index of found) ranges.add(batch[index] as PostingsPlace);
  }
  return ranges;
}

/** Visits the lists in any order. */
export async function readPostings(
  index: ByteSource,
  ranges: PostingsRanges,
  visit: (index: number, refs: Uint32Array) => void,
  context: ReadContext,
): Promise<void> {
  if (!ranges.isInFileOrder) {
    const places = ranges.begins.map((begin, i) => ({ begin, end: ranges.ends[i] as number, i }));
    const sorted = new PostingsRanges(places.sort((left, right) => left.begin - right.begin));
    return await readPostings(index, sorted, (at, refs) => visit(places[at]!.i, refs), context);
  }
  await readRanges(
    index,
    ranges,
    (i, bytes) => {
      visit(i, parsePostings(new SectionReader(bytes, index.name, ranges.begins[i] as number)));
    },
    context,
  );
}

function parsePostings(reader: SectionReader): Uint32Array {
  const length = reader.uint32();
  if (length > reader.left || length % 4 !== 0) reader.fail("the length of postings is wrong", 0);
  const begin = reader.at;
  const count = reader.uint32();
  if (length !== 4 + 4 * count) reader.fail("the number of postings is wrong", begin);
  const view = viewOf(reader.bytes);
  const refs = new Uint32Array(count);
  let [last, hasRepeats] = [-1, false];
  for (let i = 0, at = reader.at; i < count; i++, at += 4) {
    const ref = view.getUint32(at);
    if (ref <= last) {
      if (ref < last) reader.fail("postings do not ascend", at);
      hasRepeats = true;
    }
    last = ref;
    refs[i] = ref;
  }
  reader.at += 4 * count;
  reader.checksum(begin, "postings");
  // A series that repeats a label is listed once for each time.
  return hasRepeats ? refs.filter((ref, i) => ref !== refs[i - 1]) : refs;
}
