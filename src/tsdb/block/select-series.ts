/**
 * Which series of a block satisfy all matchers: set operations on the postings of its index. As in Prometheus an absent label is an
 * empty one: a matcher that "" does not satisfy names the series that are in, one that "" satisfies those that are out.
 */
import type { ByteSource } from "../../base/byte-source.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { MatcherTests } from "../../model/matcher-tests.ts";
import { intersect, subtract, union } from "../head/postings.ts";
import type { BlockHeader } from "./block-header.ts";
import type { PostingsPlace } from "./postings-table.ts";
import { readRanges } from "./read-ranges.ts";
import { SectionReader } from "./section-reader.ts";

export interface OpenIndex {
  readonly index: ByteSource;
  readonly header: BlockHeader;
}

/** Refs of the series, ascending. Throws OpError "execution" for far too many patterns. */
export async function selectSeries(
  block: OpenIndex,
  matchers: readonly CompiledMatcher[],
  signal?: AbortSignal,
  tests = new MatcherTests(),
): Promise<Uint32Array> {
  const { postings } = block.header;
  const required: PostingsPlace[][] = [];
  const excluded: PostingsPlace[][] = [];
  for (const matcher of matchers) {
    if (matcher.matchesAll) continue;
    const places = await placesOf(block.header, matcher, tests, signal);
    if (matcher.matchesEmpty) {
      if (places.length > 0) excluded.push(places);
    } else {
      if (places.length === 0) return new Uint32Array(0);
      required.push(places);
    }
  }
  if (required.length === 0) {
    const all = await postings.all(signal);
    if (all === undefined) return new Uint32Array(0);
    required.push([all]);
  }
  // The shortest first: where nothing is left, the rest need not be read.
  let refs: Uint32Array | undefined;
  for (const places of required.sort((a, b) => sizeOf(a) - sizeOf(b))) {
    const found = union(await readPostings(block.index, places, signal));
    refs = refs === undefined ? found : intersect([refs, found]);
    if (refs.length === 0) return refs;
  }
  for (const places of excluded) {
    refs = subtract(refs ?? new Uint32Array(0), await readPostings(block.index, places, signal));
  }
  return refs ?? new Uint32Array(0);
}

/** Pairs whose series are in (the matcher refuses ""), or are out (it accepts it). */
async function placesOf(
  { postings }: BlockHeader,
  matcher: CompiledMatcher,
  tests: MatcherTests,
  signal: AbortSignal | undefined,
): Promise<PostingsPlace[]> {
  const isExcluding = matcher.matchesEmpty;
  const literals = isExcluding ? matcher.rejectedLiterals : matcher.literals;
  if (literals) return await postings.find(matcher.name, literals, signal);
  const places: PostingsPlace[] = [];
  const prefix = isExcluding ? undefined : matcher.prefix;
  for await (const batch of postings.values(matcher.name, { prefix, signal })) {
    tests.add(matcher, batch.length);
    for (const place of batch) if (matcher.matches(place.value) !== isExcluding) places.push(place);
  }
  return places;
}

function sizeOf(places: readonly PostingsPlace[]): number {
  return places.reduce((sum, { begin, end }) => sum + end - begin, 0);
}

/** Lists in the order of `places`, which is that of the file. */
export async function readPostings(
  index: ByteSource,
  places: readonly PostingsPlace[],
  signal?: AbortSignal,
): Promise<Uint32Array[]> {
  const lists: Uint32Array[] = [];
  const ranges = {
    count: places.length,
    begins: places.map(({ begin }) => begin),
    ends: places.map(({ end }) => end),
  };
  await readRanges(
    index,
    ranges,
    (i, bytes) => {
      lists[i] = parsePostings(new SectionReader(bytes, index.name, ranges.begins[i] as number));
    },
    { signal },
  );
  return lists;
}

function parsePostings(reader: SectionReader): Uint32Array {
  const length = reader.uint32();
  if (length > reader.left || length % 4 !== 0) reader.fail("the length of postings is wrong", 0);
  const begin = reader.at;
  const count = reader.uint32();
  if (length !== 4 + 4 * count) reader.fail("the number of postings is wrong", begin);
  const { bytes } = reader;
  const refs = new Uint32Array(count);
  let last = -1;
  for (let i = 0, at = reader.at; i < count; i++, at += 4) {
    const ref =
      (((bytes[at] as number) << 24) |
        ((bytes[at + 1] as number) << 16) |
        ((bytes[at + 2] as number) << 8) |
        (bytes[at + 3] as number)) >>>
      0;
    if (ref <= last) reader.fail("postings do not ascend", at);
    last = ref;
    refs[i] = ref;
  }
  reader.at += 4 * count;
  reader.checksum(begin, "postings");
  return refs;
}
