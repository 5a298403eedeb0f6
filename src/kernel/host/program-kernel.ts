import * as Layout from "../layout/program.ts";
import { instantiateKernel } from "./module.ts";
import { writePowersOfTen } from "./points-json.ts";
import type { RowBlock } from "./row-block.ts";

export interface ProgramRun {
  /** Each read has its blocks here. */
  readonly blocks: readonly (readonly RowBlock[])[];
  readonly startMs: number;
  /** It is 0 in an instant query. */
  readonly stepMs: number;
  readonly steps: number;
  readonly isTyped: boolean;
  /** The run gives up rather than visit more samples. */
  readonly visitsMax: number;
  /** The kernel must be dropped if one of these two throws. */
  readonly onBlock?: (() => void) | undefined;
  readonly onGrowth?: ((bytes: number) => void) | undefined;
}

/** The views are valid until the next run. */
export interface ProgramOutput {
  readonly bytes: Uint8Array;
  /** These are the program's words, with what its operators have written there. */
  readonly words: Float64Array;
  readonly decodedSamples: number;
  readonly cells: number;
}

interface ProgramExports {
  powersOfTen(): number;
  allocArea(sizeBytes: number): number;
  releaseArea(at: number, sizeBytes: number): void;
  inputArea(sizeBytes: number): number;
  runProgram(
    program: number,
    startMs: number,
    stepMs: number,
    steps: number,
    isTyped: boolean,
    visitsMax: number,
  ): number;
}

/** Runs prepared queries (assembly/query/program.ts). Its memory holds one block of chunks at a time. */
export class ProgramKernel {
  #run: ProgramRun | undefined;
  readonly #kernel = instantiateKernel<ProgramExports>({
    growing: (pages) => this.#run?.onGrowth?.(pages * 65_536),
    loadBlock: (read, index) => this.#loadBlock(read, index),
  });
  #bytes = new Uint8Array(0);
  #words = new Uint32Array(0);
  #doubles = new Float64Array(0);

  constructor() {
    writePowersOfTen(this.#kernel);
  }

  /** It never shrinks. */
  get memoryBytes(): number {
    this.#refresh();
    return this.#bytes.length;
  }

  /** Returns undefined if a chunk is malformed, or if there are too many samples. */
  run(code: Uint8Array, run: ProgramRun): ProgramOutput | undefined {
    const kernel = this.#kernel;
    this.#run = run;
    const at = kernel.allocArea(code.length);
    this.#refresh();
    this.#bytes.set(code, at);
    const { startMs, stepMs, steps, isTyped, visitsMax } = run;
    const report = kernel.runProgram(at, startMs, stepMs, steps, isTyped, visitsMax) >>> 3;
    // This overwrites only the first word, which no operator reports in.
    kernel.releaseArea(at, code.length);
    this.#run = undefined;
    if (report === 0) return undefined;
    this.#refresh();
    const doubles = this.#doubles;
    const output = doubles[report + Layout.REPORT_OUTPUT]!;
    return {
      bytes: this.#bytes.subarray(output, output + doubles[report + Layout.REPORT_OUTPUT_BYTES]!),
      words: doubles.subarray(at >>> 3),
      decodedSamples: doubles[report]!,
      cells: doubles[report + Layout.REPORT_CELLS]!,
    };
  }

  #loadBlock(read: number, index: number): number {
    const { blocks, onBlock } = this.#run!;
    onBlock?.();
    const { words, closed } = blocks[read]![index]!;
    const sizeBytes = words.byteLength + closed.length;
    const at = this.#kernel.inputArea(sizeBytes);
    this.#refresh();
    this.#words.set(words, at >>> 2);
    if (closed.length > 0) this.#bytes.set(closed, at + words.byteLength);
    this.#words[(at + Layout.BLOCK_BYTES) >>> 2] = sizeBytes;
    return at;
  }

  /** Growing the memory detaches all views. */
  #refresh(): void {
    if (this.#bytes.length !== 0) return;
    const { buffer } = this.#kernel.memory;
    this.#bytes = new Uint8Array(buffer);
    this.#words = new Uint32Array(buffer);
    this.#doubles = new Float64Array(buffer);
  }
}
