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

  add(sums: Sums, values: Float64Array, present: Uint8Array): void {
    const [doubles, flags] = [this.#doubles, this.#flags];
    for (let from = 0; from < present.length; from += ROW_STEPS) {
      const steps = Math.min(ROW_STEPS, present.length - from);
      doubles.set(part(sums.values, from));
      doubles.set(part(sums.second, from), ROW_STEPS);
      doubles.set(part(values, from), 2 * ROW_STEPS);
      flags.set(part(present, from));
      flags.set(part(sums.present, from), ROW_STEPS);
      this.#kernel.addRow(this.#at, steps);
      sums.values.set(doubles.subarray(0, steps), from);
      sums.second.set(doubles.subarray(ROW_STEPS, ROW_STEPS + steps), from);
      sums.present.set(flags.subarray(ROW_STEPS, ROW_STEPS + steps), from);
    }
  }
}

function part(row: Float64Array | Uint8Array, from: number): Float64Array | Uint8Array {
  return row.length <= ROW_STEPS ? row : row.subarray(from, from + ROW_STEPS);
}
