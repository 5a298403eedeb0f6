import type { ByteSource } from "../../base/byte-source.ts";
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { inSteps, perform, type RequestBudget, type Work } from "../../base/work.ts";

/** Ranges that lie at most so far apart are read together: a request to object storage costs more than the bytes between. */
const GAP_BYTES_MAX = 512 * 1024;
const READ_BYTES_MAX = 16 * 1024 * 1024;
const READS_AT_ONCE = 8;

/** Ranges, and bytes of them, that are visited in one step. */
export const STEP_RANGES = 256;
const STEP_BYTES = 128 * 1024;

/** Whose read it is. Without a share, nothing pauses but the reads themselves. */
export interface ReadContext {
  readonly signal?: AbortSignal | undefined;
  readonly budget?: RequestBudget | undefined;
}

export interface ReadOptions extends ReadContext {
  readonly gapBytesMax?: number;
  /** Of a request that joins ranges. */
  readonly readBytesMax?: number;
  /** Called with what a request brought, after its last visit. */
  readonly onVisited?: (bytes: Uint8Array) => void;
}

/** Range i of a source: begins[i] .. ends[i]. Begins ascend; ranges may overlap. */
export interface Ranges {
  readonly begins: ArrayLike<number>;
  readonly ends: ArrayLike<number>;
  readonly count: number;
}

/** What one request brought: the bytes from `begin` on, with the ranges [from, to) in them. */
export interface ReadPart {
  readonly bytes: Uint8Array;
  readonly begin: number;
  readonly from: number;
  readonly to: number;
}

/** For work that takes nanoseconds an item. A query makes dozens of small reads, for which a turn costs more than the work. */
export function performIfLong<Result>(
  work: Work<Result>,
  items: number,
  budget: RequestBudget | undefined,
): Promise<Result> | Result {
  return perform(work, items > STEP_RANGES ? budget : undefined);
}

/** Reads many ranges in few requests, a bounded number at a time, which are answered in any order. One may be visited in several parts. */
export async function readParts(
  source: ByteSource,
  ranges: Ranges,
  visit: (part: ReadPart) => void,
  options: ReadOptions = {},
): Promise<void> {
  const planning = planReads(ranges, options);
  const reads = await performIfLong(planning, ranges.count, options.budget);
  const read = async ({ begin, end, from, to }: Read): Promise<void> => {
    options.signal?.throwIfAborted();
    const bytes = await source.read(begin, end - begin, options.signal);
    await perform(visitInSteps(ranges, { bytes, begin, from, to }, visit), options.budget);
    options.onVisited?.(bytes);
  };
  await (reads.length === 1 ? read(reads[0] as Read) : mapConcurrently(reads, READS_AT_ONCE, read));
}

function* visitInSteps(
  { begins }: Ranges,
  part: ReadPart,
  visit: (part: ReadPart) => void,
): Work<void> {
  for (let from = part.from, to = from; from < part.to; from = to) {
    if (from > part.from) yield;
    const [toMax, beginMax] = [
      Math.min(part.to, from + STEP_RANGES),
      (begins[from] as number) + STEP_BYTES,
    ];
    while (to < toMax && (begins[to] as number) < beginMax) to++;
    visit({ ...part, from, to });
  }
}

/** As `readParts`, range by range. The bytes are a view. */
export async function readRanges(
  source: ByteSource,
  ranges: Ranges,
  visit: (index: number, bytes: Uint8Array) => void,
  options?: ReadOptions,
): Promise<void> {
  const { begins, ends } = ranges;
  await readParts(
    source,
    ranges,
    ({ bytes, begin, from, to }) => {
      for (let i = from; i < to; i++) {
        visit(i, bytes.subarray((begins[i] as number) - begin, (ends[i] as number) - begin));
      }
    },
    options,
  );
}

/** Ranges [from, to) by one request. */
interface Read {
  readonly begin: number;
  end: number;
  readonly from: number;
  to: number;
}

function* planReads(
  { begins, ends, count }: Ranges,
  { gapBytesMax = GAP_BYTES_MAX, readBytesMax = READ_BYTES_MAX }: ReadOptions,
): Work<Read[]> {
  const reads: Read[] = [];
  let read: Read | undefined;
  yield* inSteps(count, 65_536, (from, to) => {
    for (let i = from; i < to; i++) {
      const begin = begins[i] as number;
      const end = ends[i] as number;
      const joins =
        read !== undefined &&
        begin - read.end <= gapBytesMax &&
        Math.max(end, read.end) - read.begin <= readBytesMax;
      if (read === undefined || !joins) {
        read = { begin, end, from: i, to: i + 1 };
        reads.push(read);
      } else {
        read.end = Math.max(read.end, end);
        read.to = i + 1;
      }
    }
  });
  return reads;
}
