import { ROW_STEPS } from "../layout/query.ts";
import { instantiateKernel } from "./module.ts";

/** Compensated sums by step: `values` + `second` where `present` is 1. */
interface Sums {
  readonly values: Float64Array;
  readonly second: Float64Array;
  readonly present: Uint8Array;
}

interface SumsExports {
  newSumsArea(): number;
  addRow(area: number, steps: number): void;
}

/** Has a kernel instance of its own, because the rows that it is given may be views of the query kernel's memory. */
export class RowSums {
  readonly #kernel = instantiateKernel<SumsExports>();
  readonly #at = this.#kernel.newSumsArea();
  readonly #doubles = new Float64Array(this.#kernel.memory.buffer, this.#at, 3 * ROW_STEPS);
  readonly #flags = new Uint8Array(
    this.#kernel.memory.buffer,
    this.#at + 24 * ROW_STEPS,
    2 * ROW_STEPS,
  );

  /** Adds the steps [first, end). */
  add(sums: Sums, values: Float64Array, present: Uint8Array, first: number, end: number): void {
    const [doubles, flags] = [this.#doubles, this.#flags];
    for (let from = first; from < end; from += ROW_STEPS) {
      const steps = Math.min(ROW_STEPS, end - from);
      doubles.set(part(sums.values, from, steps));
      doubles.set(part(sums.second, from, steps), ROW_STEPS);
      doubles.set(part(values, from, steps), 2 * ROW_STEPS);
      flags.set(part(present, from, steps));
      flags.set(part(sums.present, from, steps), ROW_STEPS);
      this.#kernel.addRow(this.#at, steps);
      sums.values.set(doubles.subarray(0, steps), from);
      sums.second.set(doubles.subarray(ROW_STEPS, ROW_STEPS + steps), from);
      sums.present.set(flags.subarray(ROW_STEPS, ROW_STEPS + steps), from);
    }
  }
}

function part(
  row: Float64Array | Uint8Array,
  from: number,
  steps: number,
): Float64Array | Uint8Array {
  return row.length === steps ? row : row.subarray(from, from + steps);
}
