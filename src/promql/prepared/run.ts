/** Runs a program, on the main thread or in a worker. */
import { Buffer } from "node:buffer";
import { ProgramKernel, type ProgramRun } from "../../kernel/host/program-kernel.ts";
import { repairsAt } from "../../kernel/host/row-kernel.ts";
import { Annotations, toldNotes } from "../engine/annotations.ts";
import { MONOTONICITY_INFO, repairsText } from "../engine/monotonicity-info.ts";
import type { Program } from "./compile.ts";

export interface ProgramResult {
  /** This is the `data` object of the API's response. A typed run has an f64 row and an f64 value for each sample. */
  readonly body: Uint8Array;
  readonly infos: readonly string[];
  readonly decodedSamples: number;
  /** The matrices have had this many together. */
  readonly cells: number;
}

const VECTOR = Buffer.from('{"resultType":"vector","result":[');
const MATRIX = Buffer.from('{"resultType":"matrix","result":[');
const END = Buffer.from("]}");
const NO_INFOS: readonly string[] = [];

/** Each thread has one. */
let kept: ProgramKernel | undefined;
let hasDropped = false;

/** Whether a kernel was dropped since the last call. Only a major collection frees its memory, which V8's statistics do not show. */
export function takeDroppedKernel(): boolean {
  const had = hasDropped;
  hasDropped = false;
  return had;
}

/** Returns undefined if a chunk is malformed, or if there are too many samples. A kernel that has outgrown `keptBytesMax` is dropped. */
export function runProgram(
  query: string,
  program: Program,
  run: ProgramRun,
  keptBytesMax: number,
): ProgramResult | undefined {
  const kernel = kept ?? new ProgramKernel();
  // It stays dropped if the run throws.
  kept = undefined;
  hasDropped = true;
  const output = kernel.run(program.code, run);
  hasDropped = kernel.memoryBytes > keptBytesMax;
  if (!hasDropped) kept = kernel;
  if (output === undefined) return undefined;
  const { bytes, words, decodedSamples, cells } = output;
  if (run.isTyped) return { body: bytes.slice(), infos: NO_INFOS, decodedSamples, cells };
  run.onGrowth?.(bytes.length);
  const body = Buffer.concat([run.stepMs === 0 ? VECTOR : MATRIX, bytes, END]);
  return { body, infos: infosOf(query, program, words), decodedSamples, cells };
}

function infosOf(query: string, { infos }: Program, words: Float64Array): readonly string[] {
  let annotations: Annotations | undefined;
  for (const info of infos) {
    if (words[info.word] === 0) continue;
    const text = info.message ?? MONOTONICITY_INFO + repairsText(repairsAt(words, info.word)!);
    (annotations ??= new Annotations(query)).inform(text, info);
  }
  return annotations === undefined ? NO_INFOS : toldNotes(annotations.infos());
}
