import { Buffer } from "node:buffer";
import { maxOf } from "../../base/arrays.ts";
import { assert, must } from "../../base/assert.ts";
import { CorruptionError } from "../../base/errors.ts";
import type { FileHandle } from "../../base/file-system.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { copyText } from "../../base/text-column.ts";
import { finish, inSteps, type RequestBudget, type Work } from "../../base/work.ts";
import { FRAME_HEADER_BYTES, FRAME_TRAILER_BYTES } from "./format.ts";
import { type PlannedRead, ReadPlan } from "./read-plan.ts";

/** In place of a file number, which begin at 1: the range lies in the tail, which the caller fills. */
export const IN_TAIL = 0;

/** Ranges of bytes as parallel arrays: range i is `lengths[i]` bytes of file `files[i]` at `offsets[i]`. */
export interface ByteRanges {
  readonly files: Uint32Array;
  readonly offsets: Uint32Array;
  readonly lengths: Uint32Array;
  /** The ranges are the data of chunks. Each is read with its frame, which then lies around it. */
  readonly withFrames?: boolean;
}

/** Range i is data[starts[i] .. starts[i] + lengths[i]]; the last `tailBytes` are zero, others mean nothing. */
export interface RangeBytes {
  readonly data: Uint8Array;
  readonly starts: Uint32Array;
}

export type ReadHandle = Pick<FileHandle, "read" | "close">;

/** Where the reader gets its bytes. */
export interface RangeSource {
  /** Bytes of the file that are on disk; the rest is pending. Asserts that the file exists. */
  writtenBytes(file: number): number;
  /** A copy of the file from `writtenBytes` on. Absent: nothing is ever pending. */
  allPending?(file: number): Uint8Array;
  copyPending(file: number, offset: number, length: number, target: Uint8Array, at: number): void;
  /** Opens a file, at once as far as names go: a deletion after the call does no harm. */
  open(file: number): Promise<ReadHandle>;
  path(file: number): string;
}

/** Reads under way at a time in one call. WAL writes need one of libuv's four threads too. */
const PARALLEL_READS = 2;
const STEP_RANGES = 16_384;

interface FilePlan {
  readonly file: number;
  readonly writtenBytes: number;
  /** A copy of what was pending, if planning takes several steps: it may be written meanwhile. */
  readonly pending: Uint8Array | undefined;
  readonly plan: ReadPlan;
  /** Index of the plan's first read among the reads of all files. */
  firstRead: number;
  wantedBytes: number;
}

/**
 * A read that is mostly wanted goes straight to its place in `data`; one that is mostly gap goes to a buffer of
 * its own and only the wanted bytes are copied, so that `data` stays within twice of what was asked for.
 */
interface Read {
  readonly filePlan: FilePlan;
  readonly planned: PlannedRead;
  readonly isDense: boolean;
  /** Where in `data` it goes: all of it, or its ranges one after the other. */
  readonly start: number;
}

interface ReadCount {
  readonly reads: number;
  readonly bytes: number;
}

/** Gives the bytes of many ranges. Without a share, files are opened before the first await; with one, they must not be deleted meanwhile. */
export async function readRanges(
  ranges: ByteRanges,
  source: RangeSource,
  tailBytes: number,
  budget: RequestBudget | undefined,
): Promise<RangeBytes & ReadCount> {
  return await new RangeReading(ranges, source, tailBytes).run(budget);
}

class RangeReading {
  readonly #ranges: ByteRanges;
  readonly #source: RangeSource;
  readonly #count: number;
  readonly #starts: Uint32Array;
  readonly #plans = new Map<number, FilePlan>();
  readonly #reads: Read[] = [];
  readonly #tailBytes: number;
  /** What is read before each range of a file, and in all beyond its length. */
  readonly #beforeBytes: number;
  readonly #extraBytes: number;
  #pendingBytes = 0;
  #data: Uint8Array = new Uint8Array(0);

  constructor(ranges: ByteRanges, source: RangeSource, tailBytes: number) {
    this.#ranges = ranges;
    this.#source = source;
    this.#tailBytes = tailBytes;
    this.#beforeBytes = ranges.withFrames ? FRAME_HEADER_BYTES : 0;
    this.#extraBytes = ranges.withFrames ? FRAME_HEADER_BYTES + FRAME_TRAILER_BYTES : 0;
    this.#count = ranges.files.length;
    assert(
      ranges.offsets.length === this.#count && ranges.lengths.length === this.#count,
      "ranges have three equally long arrays",
    );
    this.#starts = new Uint32Array(this.#count);
  }

  async run(budget: RequestBudget | undefined): Promise<RangeBytes & ReadCount> {
    const planning = this.#plan();
    await this.#readAll(budget === undefined ? finish(planning) : await budget.run(planning));
    const bytes = this.#reads.reduce((sum, { planned }) => sum + planned.end - planned.begin, 0);
    return { data: this.#data, starts: this.#starts, reads: this.#reads.length, bytes };
  }

  /** Returns, for each sparse read, the indices of its ranges. */
  *#plan(): Work<number[][]> {
    const isOneStep = this.#count <= STEP_RANGES;
    yield* inSteps(this.#count, STEP_RANGES, (from, to) => this.#planRanges(from, to));
    const sizeBytes = this.#planReads();
    // Without a copy of what is pending there must be no pause before it is placed.
    if (!isOneStep) yield sizeBytes;
    // All but the tail is overwritten.
    this.#data = new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer);
    this.#data.fill(0, sizeBytes - this.#tailBytes);
    const rangesOfSparse = this.#reads.map((): number[] => []);
    const placed = {
      usedBytes: new Uint32Array(this.#reads.length),
      pendingBytes: 0,
      rangesOfSparse,
    };
    yield* inSteps(this.#count, STEP_RANGES, (from, to) => this.#place(from, to, placed));
    if (isOneStep) yield sizeBytes;
    return rangesOfSparse;
  }

  #planRanges(from: number, to: number): void {
    const { files, offsets, lengths } = this.#ranges;
    const [beforeBytes, extraBytes] = [this.#beforeBytes, this.#extraBytes];
    let filePlan: FilePlan | undefined;
    for (let index = from; index < to; index++) {
      const file = files[index] as number;
      const offset = (offsets[index] as number) - beforeBytes;
      const length = (lengths[index] as number) + extraBytes;
      if (file === IN_TAIL) continue;
      if (filePlan === undefined || filePlan.file !== file) filePlan = this.#planOf(file);
      if (offset >= filePlan.writtenBytes) {
        this.#pendingBytes += length;
        continue;
      }
      assert(offset + length <= filePlan.writtenBytes, "a range is on disk or pending, not both");
      filePlan.plan.add(offset, length);
      filePlan.wantedBytes += length;
    }
  }

  #planOf(file: number): FilePlan {
    const known = this.#plans.get(file);
    if (known !== undefined) return known;
    const writtenBytes = this.#source.writtenBytes(file);
    const plan = new ReadPlan(writtenBytes);
    const pending = this.#count > STEP_RANGES ? this.#source.allPending?.(file) : undefined;
    const made = { file, writtenBytes, pending, plan, firstRead: 0, wantedBytes: 0 };
    this.#plans.set(file, made);
    return made;
  }

  /** Gives every read its place in `data`, after the pending ranges. Returns the size of `data`. */
  #planReads(): number {
    let start = this.#pendingBytes;
    for (const filePlan of this.#plans.values()) {
      filePlan.plan.finish();
      filePlan.firstRead = this.#reads.length;
      for (const planned of filePlan.plan.reads) {
        const extent = planned.end - planned.begin;
        const isDense = planned.wantedBytes * 2 >= extent;
        this.#reads.push({ filePlan, planned, isDense, start });
        start += isDense ? extent : planned.wantedBytes;
      }
    }
    assert(start + this.#tailBytes < 2 ** 32, "one call reads less than 4 GiB");
    return start + this.#tailBytes;
  }

  /** Sets `starts`, and copies what is pending. */
  #place(
    from: number,
    to: number,
    placed: { usedBytes: Uint32Array; pendingBytes: number; rangesOfSparse: number[][] },
  ): void {
    const { files, offsets, lengths } = this.#ranges;
    const [beforeBytes, extraBytes] = [this.#beforeBytes, this.#extraBytes];
    const used = placed.usedBytes;
    const tailAt = this.#data.length - this.#tailBytes;
    let filePlan: FilePlan | undefined;
    for (let index = from; index < to; index++) {
      const file = files[index] as number;
      const offset = (offsets[index] as number) - beforeBytes;
      const length = (lengths[index] as number) + extraBytes;
      if (file === IN_TAIL) {
        this.#starts[index] = tailAt + (offsets[index] as number);
        continue;
      }
      if (filePlan === undefined || filePlan.file !== file) filePlan = this.#planOf(file);
      if (offset >= filePlan.writtenBytes) {
        const at = placed.pendingBytes;
        if (filePlan.pending === undefined)
          this.#source.copyPending(file, offset, length, this.#data, at);
        else copyText(filePlan.pending, offset - filePlan.writtenBytes, length, this.#data, at);
        this.#starts[index] = at + beforeBytes;
        placed.pendingBytes += length;
        continue;
      }
      const readIndex = filePlan.firstRead + filePlan.plan.readOf(offset);
      const read = this.#reads[readIndex] as Read;
      if (read.isDense)
        this.#starts[index] = read.start + offset - read.planned.begin + beforeBytes;
      else {
        const usedBytes = used[readIndex] as number;
        this.#starts[index] = read.start + usedBytes + beforeBytes;
        used[readIndex] = usedBytes + length;
        placed.rangesOfSparse[readIndex]?.push(index);
      }
    }
  }

  async #readAll(rangesOfSparse: readonly number[][]): Promise<void> {
    if (this.#reads.length === 0) return;
    const handles = new Map<number, ReadHandle>();
    try {
      const opened = [...this.#plans.values()]
        .filter(({ plan }) => plan.reads.length > 0)
        .map(async ({ file }) => handles.set(file, await this.#source.open(file)));
      await allSettledOrThrow(opened);
      let next = 0;
      const sparse = this.#reads.filter(({ isDense }) => !isDense);
      const scratchBytes = maxOf([0, ...sparse.map(({ planned }) => planned.end - planned.begin)]);
      const work = async (): Promise<void> => {
        const scratch = new Uint8Array(Buffer.allocUnsafeSlow(scratchBytes).buffer);
        for (let index = next++; index < this.#reads.length; index = next++) {
          const read = this.#reads[index] as Read;
          const handle = must(handles.get(read.filePlan.file), "the file was opened");
          if (read.isDense) await this.#readInto(handle, read, this.#data.subarray(read.start));
          else await this.#readSparse(handle, read, rangesOfSparse[index] as number[], scratch);
        }
        freeBytes([scratch]);
      };
      await allSettledOrThrow(Array.from({ length: PARALLEL_READS }, work));
    } finally {
      await Promise.all([...handles.values()].map((handle) => handle.close()));
    }
  }

  async #readSparse(
    handle: ReadHandle,
    read: Read,
    ranges: readonly number[],
    scratch: Uint8Array,
  ): Promise<void> {
    await this.#readInto(handle, read, scratch);
    for (const index of ranges) {
      const begin =
        (this.#ranges.offsets[index] as number) - this.#beforeBytes - read.planned.begin;
      const end = begin + (this.#ranges.lengths[index] as number) + this.#extraBytes;
      this.#data.set(
        scratch.subarray(begin, end),
        (this.#starts[index] as number) - this.#beforeBytes,
      );
    }
  }

  async #readInto(handle: ReadHandle, read: Read, room: Uint8Array): Promise<void> {
    const target = room.subarray(0, read.planned.end - read.planned.begin);
    const length = await handle.read(target, read.planned.begin);
    if (length === target.length) return;
    // Frames of zeros fail their checksums, so each lost chunk counts as a corrupt one.
    if (this.#ranges.withFrames) return void target.fill(0, length);
    const file = this.#source.path(read.filePlan.file);
    const offsetBytes = read.planned.begin + length;
    throw new CorruptionError("unexpected end of file inside a chunk", { file, offsetBytes });
  }
}

/** Waits for all, also when one fails: files must not be closed under a read. */
async function allSettledOrThrow(tasks: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(tasks)) {
    if (result.status === "rejected") throw result.reason;
  }
}
