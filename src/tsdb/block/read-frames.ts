import type { ByteSource } from "../../base/byte-source.ts";
import { inSteps } from "../../base/work.ts";
import { firstDamaged } from "../../kernel/host/crc32c.ts";
import {
  performIfLong,
  type ReadOptions,
  type ReadPart,
  readParts,
  STEP_RANGES,
} from "./read-ranges.ts";
import { SectionReader } from "./section-reader.ts";

const CHECKSUM_BYTES = 4;

/**
 * Series entries and chunks are a length, content and the checksum of that content. The length comes first, and whoever refers to them
 * does not know it: what is read first is a guess.
 */
export interface Frames {
  /** Where they begin in the file, ascending. */
  readonly begins: Float64Array;
  /** No frame reaches beyond. */
  readonly end: number;
  /** For messages: "a chunk". */
  readonly what: string;
  /** Bytes of the content that its length does not count. */
  readonly uncountedBytes: number;
  readonly guessBytes: number;
  /** What claims to be longer is damaged, and memory is not given for it. */
  readonly limitBytes: number;
}

/**
 * Calls `visit` for each frame, in any order, after its checksum is verified. The reader stands at the content, and is shared by
 * neighbours.
 */
export async function readFrames(
  source: ByteSource,
  frames: Frames,
  visit: (index: number, reader: SectionReader, contentEnd: number) => void,
  context: ReadOptions = {},
): Promise<void> {
  const { begins, end, uncountedBytes, guessBytes, limitBytes } = frames;
  const ends = new Float64Array(begins.length);
  const guessing = inSteps(begins.length, 65_536, (from, to) => {
    for (let i = from; i < to; i++) {
      // A frame does not reach into the next one.
      const next = begins[i + 1] ?? end;
      const begin = begins[i] as number;
      ends[i] = Math.min(begin + guessBytes, next > begin ? next : end, end);
    }
  });
  await performIfLong(guessing, begins.length, context.budget);
  const long: { readonly index: number; readonly end: number }[] = [];
  const size = Math.min(STEP_RANGES, begins.length);
  const columns = new Uint32Array(3 * size);
  const column = (at: number): Uint32Array => columns.subarray(at * size, (at + 1) * size);
  // The frames of one step that were read to their end.
  const whole = { indices: column(0), begins: column(1), ends: column(2) };
  const visitPart = ({ bytes, begin, from, to }: ReadPart, indices?: readonly number[]): void => {
    const reader = new SectionReader(bytes, source.name, begin);
    let count = 0;
    for (let i = from; i < to; i++) {
      const index = indices?.[i] ?? i;
      reader.at = (begins[index] as number) - begin;
      const length = reader.uvarint();
      const frameEnd = reader.at + length + uncountedBytes + CHECKSUM_BYTES;
      if (frameEnd <= bytes.length) {
        whole.indices[count] = index;
        whole.begins[count] = reader.at;
        whole.ends[count++] = frameEnd;
      } else if (indices !== undefined || begin + frameEnd > end || length > limitBytes) {
        reader.fail(`invalid content length of ${length} bytes`);
      } else long.push({ index, end: begin + frameEnd });
    }
    const damaged = firstDamaged({ bytes, begins: whole.begins, ends: whole.ends, count });
    if (damaged >= 0) reader.fail(`the checksum of ${frames.what} is wrong`, whole.begins[damaged]);
    for (let i = 0; i < count; i++) {
      reader.at = whole.begins[i] as number;
      visit(whole.indices[i] as number, reader, (whole.ends[i] as number) - CHECKSUM_BYTES);
    }
  };
  await readParts(source, { begins, ends, count: begins.length }, visitPart, context);
  if (long.length === 0) return;
  long.sort((a, b) => a.index - b.index);
  const indices = long.map(({ index }) => index);
  const ranges = {
    begins: indices.map((index) => begins[index] as number),
    ends: long.map((frame) => frame.end),
    count: long.length,
  };
  await readParts(source, ranges, (part) => visitPart(part, indices), context);
}
