import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import { isKeptInPieces, kept } from "./kept-arrays.ts";

/** A row of steps: a value where `present` is 1. */
export interface Row {
  readonly values: Float64Array;
  readonly present: Uint8Array;
  /**
   * Where `present` is 1 and this has a record, the value is that histogram. The arrays of such a row are never views of the kernel's
   * memory, which an operator on histograms may grow.
   */
  readonly histograms?: HistogramRow | undefined;
}

/** Joins hold thousands of rows. Memory for each by itself takes as long as calculating them, so rows are cut from pieces. */
const PIECE_BYTES = 1 << 16;

let piece = new ArrayBuffer(0);
let usedBytes = 0;

/** A new row without a value at any step. */
export function newRow(steps: number): Row {
  const sizeBytes = 9 * steps;
  // Very short ones lie in V8's heap, long ones would waste the rest of a piece.
  if (steps <= 8 || sizeBytes > PIECE_BYTES / 8) {
    return { values: new Float64Array(steps), present: new Uint8Array(steps) };
  }
  const at = cut(sizeBytes);
  return {
    values: new Float64Array(piece, at, steps),
    present: new Uint8Array(piece, at + 8 * steps, steps),
  };
}

/** As `newRow`, for one that lasts. */
export function keptRow(steps: number): Row {
  if (!isKeptInPieces()) return newRow(steps);
  return { values: kept(Float64Array, steps), present: kept(Uint8Array, steps) };
}

/** Shorter rows are copied in a loop, which is faster than a call of `set`. */
export const LOOP_STEPS_MAX = 32;

/** Fills `into` with the steps of `page` from `at` on. */
export function copyRow(page: Row, at: number, { values, present }: Row): void {
  const steps = values.length;
  if (steps > LOOP_STEPS_MAX) {
    values.set(page.values.subarray(at, at + steps));
    present.set(page.present.subarray(at, at + steps));
    return;
  }
  for (let s = 0; s < steps; s++) {
    values[s] = page.values[at + s]!;
    present[s] = page.present[at + s]!;
  }
}

/** Zeros that last. */
export function newValues(count: number): Float64Array {
  const isCut = count > 8 && 8 * count <= PIECE_BYTES / 8 && !isKeptInPieces();
  if (!isCut) return kept(Float64Array, count);
  const at = cut(8 * count);
  return new Float64Array(piece, at, count);
}

/** Where in `piece` the bytes begin. */
function cut(sizeBytes: number): number {
  if (usedBytes + sizeBytes > piece.byteLength) {
    piece = new ArrayBuffer(PIECE_BYTES);
    usedBytes = 0;
  }
  const at = usedBytes;
  usedBytes = Math.ceil((at + sizeBytes) / 8) * 8;
  return at;
}
