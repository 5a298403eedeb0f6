/**
 * The part of a job that is work and not waiting: blocks on the disk become other blocks on the disk. It runs in a thread, so what goes in and
 * comes out is plain data.
 */

import { assert } from "../../base/assert.ts";
import { CorruptionError, errorMessage, OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { BlockRange } from "../../base/time-range.ts";
import { withoutOwnLabels } from "../../blocks/own-labels.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { verifyWrittenBlock } from "../../tsdb/block/block-digest.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type LocalBlock, openLocalBlock } from "../../tsdb/block/local-block.ts";
import { isLossless, windowMsOf } from "../../tsdb/block/lossless.ts";
import { samplesWithoutNaN } from "../../tsdb/block/sample-counts.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";
import type { ValueConflicts } from "../../tsdb/block/value-conflicts.ts";
import { downsample } from "../../tsdb/downsample/downsample.ts";
import { containsCopy } from "../merge/contains-copy.ts";
import { expectedDigests, UnsupportedChunksError } from "../merge/expected-digests.ts";
import { keptSamplesOf } from "../merge/kept-samples.ts";
import { type MergeOutput, mergeBlocks } from "../merge/merge-blocks.ts";
import { mergeSource } from "../merge/merge-source.ts";
import { SeriesEdits } from "../merge/series-edits.ts";
import type { BlockEdits } from "../plan/edits.ts";
import { copyReadable, type Unreadable } from "../upload/readable-series.ts";
import { type VerifyTask, verifyUpload } from "../upload/verify-upload.ts";
import { StructureCheck } from "./verify-block.ts";
import { verifyCopies } from "./verify-copy.ts";

export interface Task {
  readonly range: BlockRange;
  readonly inputs: readonly TaskInput[];
  readonly outputs: readonly MergeOutput[];
  readonly edits: Omit<BlockEdits, "ids">;
  /** The outputs have aggregates over windows of so many ms; 0: what the inputs have. */
  readonly downsampleToMs: number;
  /** The output is a lossless copy of the inputs, which are raw blocks and lossless copies. */
  readonly lossless?: boolean;
  /** Older copies to compare the output with. */
  readonly compared?: readonly ComparedCopy[];
  /** A block with more keeps its label texts on the disk. */
  readonly symbolBytesMax?: number;
}

export interface ComparedCopy extends TaskInput {
  /** The output may lack what these cut from the copy. */
  readonly edits: Task["edits"];
}

export interface TaskInput {
  readonly ulid: string;
  readonly directory: string;
  /** Times to leave out of this input. Their ends are exclusive. */
  readonly without?: readonly BlockRange[];
}

export type TaskAnswer = TaskSuccess | TaskFailure;

export interface TaskSuccess {
  readonly ok: true;
  /** In the order of the outputs. Those without series are there too, and hold nothing. */
  readonly blocks: readonly BlockMeta[];
  /** ULIDs of the compared copies that the output contains. */
  readonly contained?: readonly string[];
  readonly conflicts?: ValueConflicts;
  /** What the copy of an upload lacks. */
  readonly unreadable?: Unreadable;
}

export interface TaskFailure {
  readonly ok: false;
  /** Of an OpError, or of the disk ("ENOSPC"). */
  readonly code: string;
  readonly message: string;
  /** ULID of the input that cannot be read. */
  readonly damaged?: string;
  /** ULIDs of the inputs with opaque chunks that the job would have to decode. */
  readonly unsupported?: readonly string[];
}

/** Never rejects; what is left of a failure on the disk is the caller's to remove. */
export async function runTask(files: FileSystem, task: Task | VerifyTask): Promise<TaskAnswer> {
  try {
    if ("verify" in task) {
      if (task.copyTo) return { ok: true, ...(await copyReadable(files, task, task.copyTo)) };
      return { ok: true, blocks: [await verifyUpload(files, task)] };
    }
    const conflicts = { count: 0 };
    return {
      ok: true,
      blocks: await run(files, task, conflicts),
      contained: await containedCopies(files, task),
      ...(conflicts.count > 0 && { conflicts }),
    };
  } catch (error) {
    return await failureOf(files, error, "verify" in task ? { inputs: [] } : task);
  }
}

async function run(files: FileSystem, task: Task, conflicts: ValueConflicts): Promise<BlockMeta[]> {
  const open: LocalBlock[] = [];
  try {
    const blocks: Block[] = [];
    for (const { directory, without = [] } of task.inputs) {
      const local = await openLocalBlock(files, directory, { symbolBytesMax: task.symbolBytesMax });
      open.push(local);
      blocks.push(
        local.block.without(without.map((one) => ({ ...one, maxTimeMs: one.maxTimeMs - 1 }))),
      );
    }
    checkKinds(task, blocks);
    const edits = editsFor(blocks[0] as Block, task.edits, task.range);
    await edits.readPointsOf(blocks);
    return await (task.lossless === true ? copy : merge)(files, task, blocks, edits, conflicts);
  } finally {
    for (const local of open) await local.close();
  }
}

/** Packed chunks must never get into a raw block, nor aggregates into a block that passes for exact. */
function checkKinds(
  { lossless = false, downsampleToMs, outputs }: Task,
  blocks: readonly Block[],
): void {
  assert(
    outputs.every(({ description }) => isLossless(description) === lossless),
    "the outputs of a lossless task, and no others, are described as lossless",
  );
  for (const block of blocks) {
    if (lossless) assert(windowMsOf(block.meta) === 0, "a lossless copy is made from samples");
    else assert(downsampleToMs > 0 || !isLossless(block.meta), "a lossless copy stays one");
  }
}

async function merge(
  files: FileSystem,
  { range, inputs, outputs, downsampleToMs, symbolBytesMax }: Task,
  blocks: readonly Block[],
  edits: SeriesEdits,
  conflicts: ValueConflicts,
): Promise<BlockMeta[]> {
  const downsamples = downsampleToMs > 0;
  const digests = await expectedDigests(blocks, { shardCount: outputs.length, edits, downsamples });
  const kept = downsamples ? await Promise.all(blocks.map(keptSamplesOf)) : [];
  const sources = blocks.map((block, at): SeriesSource => {
    if (!downsamples) return mergeSource(block, blocks.length);
    return downsample(block, {
      fromMs: windowMsOf(block.meta),
      toMs: downsampleToMs,
      minTimeMs: range.minTimeMs,
      isByDay: isLossless(block.meta),
      keptSamples: kept[at],
    });
  });
  const metas = await mergeBlocks(files, sources, outputs, edits, inputs.some(isCut), conflicts);
  for (const [i, digest] of digests.entries()) {
    const { directory } = outputs[i] as MergeOutput;
    await verifyWrittenBlock(files, directory, digest, {
      check: new StructureCheck(metas[i] as BlockMeta, directory),
      symbolBytesMax,
      ...(downsamples && { samplesOf: samplesWithoutNaN }),
    });
  }
  return metas;
}

async function copy(
  files: FileSystem,
  { inputs, outputs, symbolBytesMax }: Task,
  blocks: readonly Block[],
  edits: SeriesEdits,
  conflicts: ValueConflicts,
): Promise<BlockMeta[]> {
  try {
    const metas = await mergeBlocks(
      files,
      blocks.map((block) => mergeSource(block, blocks.length)),
      outputs,
      edits,
      inputs.some(isCut),
      conflicts,
    );
    const directories = outputs.map(({ directory }) => directory);
    await verifyCopies(files, directories, blocks, edits, symbolBytesMax);
    return metas;
  } catch (error) {
    // That pass throws an error that lists every block in the way.
    if (errorCode(error) === "unsupported-chunk-encoding") await expectedDigests(blocks, { edits });
    throw error;
  }
}

function isCut({ without = [] }: TaskInput): boolean {
  return without.length > 0;
}

/** All blocks of a job have the same external labels. */
function editsFor({ meta }: Block, edits: Task["edits"], range: BlockRange): SeriesEdits {
  return new SeriesEdits(edits, range, withoutOwnLabels(meta.thanos?.labels ?? {}));
}

async function containedCopies(
  files: FileSystem,
  { compared, outputs, range, symbolBytesMax }: Task,
): Promise<string[]> {
  if (compared === undefined || compared.length === 0) return [];
  const contained: string[] = [];
  const made = await openLocalBlock(files, (outputs[0] as MergeOutput).directory, {
    symbolBytesMax,
  });
  try {
    for (const { ulid, directory, edits } of compared) {
      const excused = editsFor(made.block, edits, range);
      let older: LocalBlock | undefined;
      try {
        older = await openLocalBlock(files, directory, { symbolBytesMax });
        await excused.readPointsOf([older.block]);
        if (await containsCopy(made.block, older.block, excused)) contained.push(ulid);
      } catch (error) {
        // It is kept, and the new copy is still good.
        if (!(error instanceof CorruptionError)) throw error;
      } finally {
        await older?.close();
      }
    }
    return contained;
  } finally {
    await made.close();
  }
}

async function failureOf(
  files: FileSystem,
  error: unknown,
  task: Pick<Task, "inputs" | "symbolBytesMax">,
): Promise<TaskFailure> {
  const message = errorMessage(error);
  const code = errorCode(error);
  if (error instanceof UnsupportedChunksError) {
    return { ok: false, code, message, unsupported: error.ulids };
  }
  if (!(error instanceof CorruptionError)) return { ok: false, code, message };
  const file = String(error.data["file"]);
  const damaged =
    task.inputs.find(({ directory }) => file.startsWith(`${directory}/`)) ??
    (await firstCorrupt(files, task));
  return { ok: false, code, message, ...(damaged === undefined ? {} : { damaged: damaged.ulid }) };
}

/** Not every error names its block: that of a missing chunk file does not. */
async function firstCorrupt(
  files: FileSystem,
  { inputs, symbolBytesMax }: Pick<Task, "inputs" | "symbolBytesMax">,
): Promise<TaskInput | undefined> {
  for (const input of inputs) {
    try {
      const local = await openLocalBlock(files, input.directory, { symbolBytesMax });
      try {
        for await (const _ of local.block.scan());
      } finally {
        await local.close();
      }
    } catch (error) {
      if (error instanceof CorruptionError) return input;
    }
  }
  return undefined;
}

export function errorCode(error: unknown): string {
  if (error instanceof OpError) return error.code;
  const { code } = error as { code?: unknown };
  return typeof code === "string" ? code : "internal";
}
