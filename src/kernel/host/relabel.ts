/** The host side of kernel/assembly/intake/relabel.ts: label slots in, protobuf label fields out. */

import { isUtf8 } from "node:buffer";
import * as Buffers from "../layout/intake-buffers.ts";
import * as Code from "../layout/intake-codes.ts";

/** Changes the labels in place. False: the series is dropped. */
export type RelabelSeries = (labels: Map<string, string>) => boolean;

interface RelabelExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  relabelOutput(lengthBytes: number): number;
}

const SLOT_WORDS = Buffers.LABEL_SLOT_BYTES / 4;

export function relabelSlots(
  kernel: RelabelExports,
  slotsAt: number,
  count: number,
  relabel: RelabelSeries,
): number {
  const memory = Buffer.from(kernel.memory.buffer);
  const slots = new Uint32Array(memory.buffer, slotsAt >>> 0, SLOT_WORDS * count);
  const text = (word: number): string => readText(memory, slots[word] ?? 0, slots[word + 1] ?? 0);
  const labels = new Map<string, string>();
  for (let word = 0; word < slots.length; word += SLOT_WORDS)
    labels.set(text(word), text(word + 2));
  // Validation refuses a series with a duplicate name.
  if (labels.size < count) return Code.RELABEL_UNCHANGED;
  if (!relabel(labels) || labels.size === 0) return Code.RELABEL_DROPPED;
  let bytesMax = 0;
  for (const [name, value] of labels)
    bytesMax += 3 * (name.length + value.length + FIELD_HEAD_BYTES);
  const start = kernel.relabelOutput(Math.min(bytesMax, 0xffff_ffff));
  const output = Buffer.from(kernel.memory.buffer);
  let at = start;
  for (const [name, value] of labels) {
    const nameEnd = writeText(output, at + FIELD_HEAD_BYTES, 0x0a, name);
    at = closeField(output, at, 0x0a, writeText(output, nameEnd, 0x12, value));
  }
  return at - start;
}

/** Invalid UTF-8 becomes lone surrogates, and those become invalid UTF-8 again: validation must still see it. */
function readText(memory: Buffer, at: number, length: number): string {
  const text = memory.toString("utf8", at, at + length);
  if (!text.includes("\ufffd") || isUtf8(memory.subarray(at, at + length))) return text;
  return text.replaceAll("\ufffd", "\udcff");
}

function writeText(output: Buffer, at: number, tag: number, text: string): number {
  const start = at + FIELD_HEAD_BYTES;
  const end = start + output.write(text, start, 3 * text.length);
  if (!text.isWellFormed()) output[end - 1] = 0xff;
  return closeField(output, at, tag, end);
}

/** A tag and a length that is always padded to five bytes, so that it can be written afterwards. */
const FIELD_HEAD_BYTES = 6;

function closeField(output: Buffer, at: number, tag: number, end: number): number {
  const length = end - at - FIELD_HEAD_BYTES;
  output[at] = tag;
  for (let i = 0; i < 4; i++) output[at + 1 + i] = (length >>> (7 * i)) | 0x80;
  output[at + 5] = length >>> 28;
  return end;
}
