/** Many texts as UTF-8 in one buffer: a million strings would cost the garbage collector more than the work on them. */
import { Buffer, isAscii } from "node:buffer";

/** Text i is bytes[offsets[i] .. offsets[i + 1]]. */
export interface TextColumn {
  readonly bytes: Uint8Array;
  readonly offsets: Uint32Array;
}

/** For the memory budget: a string's header and its slots in the arrays that it passes through. */
export const STRING_BYTES = 56;

/** Texts [from, to) as strings. */
export function stringsOf({ bytes, offsets }: TextColumn, from: number, to: number): string[] {
  const begin = offsets[from] as number;
  const part = Buffer.from(bytes.buffer, bytes.byteOffset + begin, (offsets[to] as number) - begin);
  // Cutting one string is several times faster than decoding each text.
  const whole = isAscii(part) ? part.toString("latin1") : undefined;
  const strings: string[] = [];
  for (let i = from; i < to; i++) {
    const start = (offsets[i] as number) - begin;
    const end = (offsets[i + 1] as number) - begin;
    strings.push(whole === undefined ? part.toString("utf8", start, end) : whole.slice(start, end));
  }
  return strings;
}

/** Short ranges are copied faster by a loop than through a view. */
export function copyText(
  source: Uint8Array,
  from: number,
  length: number,
  target: Uint8Array,
  at: number,
): void {
  if (length > 64) target.set(source.subarray(from, from + length), at);
  else for (let i = 0; i < length; i++) target[at + i] = source[from + i] as number;
}
