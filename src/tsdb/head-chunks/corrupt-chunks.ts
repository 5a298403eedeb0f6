/** Finds the head chunks of a read whose checksum is wrong, and reports each as a loss once. */
import { CorruptionError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { inSteps, perform, type RequestBudget, type Work } from "../../base/work.ts";
import { damagedRecords } from "../../kernel/host/crc32c.ts";
import { FRAME_HEADER_BYTES, FRAME_TRAILER_BYTES } from "./format.ts";
import { type ByteRanges, IN_TAIL, type RangeBytes } from "./range-reader.ts";

const STEP_CHUNKS = 4096;
/** No two frames begin within so many bytes. */
const SLOT_BYTES = FRAME_HEADER_BYTES + FRAME_TRAILER_BYTES;
/** With more slots per chunk, ordering costs more than it saves. */
const SLOTS_PER_CHUNK_MAX = 32;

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
  async check(
    ranges: ByteRanges,
    read: RangeBytes,
    budget: RequestBudget | undefined,
  ): Promise<number[]> {
    const corrupt: number[] = [];
    const order = await perform(inFileOrder(ranges, read), budget);
    const step = (from: number, to: number): void =>
      findCorrupt(ranges, read, order.subarray(from, to), corrupt);
    await perform(inSteps(order.length, STEP_CHUNKS, step), budget);
    corrupt.sort((left, right) => left - right);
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

/** The indices of the ranges that have frames. Small chunks come in the order of their bytes, so that they are copied in runs. */
function* inFileOrder({ files }: ByteRanges, { data, starts }: RangeBytes): Work<Uint32Array> {
  const slotCount = Math.ceil(data.length / SLOT_BYTES);
  const slots = new Uint32Array(slotCount <= SLOTS_PER_CHUNK_MAX * files.length ? slotCount : 0);
  const order = new Uint32Array(files.length);
  let count = 0;
  yield* inSteps(files.length, 8 * STEP_CHUNKS, (from, to) => {
    for (let at = from; at < to; at++) {
      if (files[at] === IN_TAIL) continue;
      const slot = Math.floor((starts[at] as number) / SLOT_BYTES);
      if (slot < slots.length && slots[slot] === 0) slots[slot] = at + 1;
      else order[count++] = at;
    }
  });
  yield* inSteps(slots.length, 64 * STEP_CHUNKS, (from, to) => {
    for (let slot = from; slot < to; slot++) {
      if (slots[slot] !== 0) order[count++] = (slots[slot] as number) - 1;
    }
  });
  freeBytes([new Uint8Array(slots.buffer)]);
  return order.subarray(0, count);
}

function findCorrupt(
  { lengths }: ByteRanges,
  { data, starts }: RangeBytes,
  indices: Uint32Array,
  corrupt: number[],
): void {
  const count = indices.length;
  const begins = new Uint32Array(count);
  const ends = new Uint32Array(count);
  for (let record = 0; record < count; record++) {
    const at = indices[record] as number;
    const start = starts[at] as number;
    begins[record] = start - FRAME_HEADER_BYTES;
    ends[record] = start + (lengths[at] as number) + FRAME_TRAILER_BYTES;
  }
  const records = { bytes: data, begins, ends, count, isLittleEndian: true };
  for (const record of damagedRecords(records)) corrupt.push(indices[record] as number);
}
