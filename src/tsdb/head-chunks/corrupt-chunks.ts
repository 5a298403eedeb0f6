/** Finds the head chunks of a read whose checksum is wrong, and reports each as a loss once. */
import { CorruptionError } from "../../base/errors.ts";
import { inSteps, perform, type Share } from "../../base/work.ts";
import { damagedRecords } from "../../kernel/host/crc32c.ts";
import { FRAME_HEADER_BYTES, FRAME_TRAILER_BYTES } from "./format.ts";
import { type ByteRanges, IN_TAIL, type RangeBytes } from "./range-reader.ts";

const STEP_CHUNKS = 4096;

export class CorruptChunks {
  readonly #path: (file: number) => string;
  readonly #report: (error: CorruptionError) => Promise<void>;
  /** Offsets by file. */
  readonly #reported = new Map<number, Set<number>>();

  constructor(path: (file: number) => string, report: (error: CorruptionError) => Promise<void>) {
    this.#path = path;
    this.#report = report;
  }

  /**
   * The indices of the ranges to leave out. A read that finds a new one fails instead, because its caller still takes this
   * replica for complete.
   */
  async check(ranges: ByteRanges, read: RangeBytes, share: Share | undefined): Promise<number[]> {
    const corrupt: number[] = [];
    const step = (from: number, to: number): void => findCorrupt(ranges, read, from, to, corrupt);
    await perform(inSteps(ranges.files.length, STEP_CHUNKS, step), share);
    const found = corrupt
      .map((at) => ({
        file: ranges.files[at] as number,
        offsetBytes: ranges.offsets[at] as number,
      }))
      .filter(({ file, offsetBytes }) => this.#reported.get(file)?.has(offsetBytes) !== true);
    const [first] = found;
    if (first === undefined) return corrupt;
    const error = new CorruptionError(
      "the checksum of a head chunk does not match; later reads leave it out, and its samples count as lost",
      { ...first, file: this.#path(first.file) },
    );
    await this.#report(error);
    for (const { file, offsetBytes } of found) {
      this.#reported.set(file, (this.#reported.get(file) ?? new Set<number>()).add(offsetBytes));
    }
    throw error;
  }

  forget(file: number): void {
    this.#reported.delete(file);
  }
}

function findCorrupt(
  { files, lengths }: ByteRanges,
  { data, starts }: RangeBytes,
  from: number,
  to: number,
  corrupt: number[],
): void {
  const indices = new Uint32Array(to - from);
  const begins = new Uint32Array(to - from);
  const ends = new Uint32Array(to - from);
  let count = 0;
  for (let at = from; at < to; at++) {
    if (files[at] === IN_TAIL) continue;
    const start = starts[at] as number;
    indices[count] = at;
    begins[count] = start - FRAME_HEADER_BYTES;
    ends[count++] = start + (lengths[at] as number) + FRAME_TRAILER_BYTES;
  }
  const records = { bytes: data, begins, ends, count, isLittleEndian: true };
  for (const record of damagedRecords(records)) corrupt.push(indices[record] as number);
}
