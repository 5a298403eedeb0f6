/**
 * The part of a job that is work and not waiting: blocks on the disk become other blocks on the disk. It runs in a thread, so what goes in and
 * comes out is plain data.
 */

import { CorruptionError, errorMessage, OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { withoutOwnLabels } from "../../blocks/own-labels.ts";
import { opaqueEncoding } from "../../storage/opaque-chunks.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { verifyWrittenBlock } from "../../tsdb/block/block-digest.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type LocalBlock, openLocalBlock } from "../../tsdb/block/local-block.ts";
import { ChunkMerger } from "../../tsdb/block/merge-chunks.ts";
import { samplesWithoutNaN } from "../../tsdb/block/sample-counts.ts";
import type { SeriesSource } from "../../tsdb/block/series-source.ts";
import { downsample } from "../../tsdb/downsample/downsample.ts";
import { containsCopy } from "../merge/contains-copy.ts";
import { expectedDigests, UnsupportedChunksError } from "../merge/expected-digests.ts";
import { type MergeOutput, mergeBlocks } from "../merge/merge-blocks.ts";
import { SeriesEdits } from "../merge/series-edits.ts";
import type { BlockEdits, BlockRange } from "../plan/edits.ts";
import { type VerifyTask, verifyUpload } from "../upload/verify-upload.ts";
import { StructureCheck } from "./verify-block.ts";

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
    if ("verify" in task) return { ok: true, blocks: [await verifyUpload(files, task)] };
    return {
      ok: true,
      blocks: await run(files, task),
      contained: await containedCopies(files, task),
    };
  } catch (error) {
    return await failureOf(files, error, "verify" in task ? [] : task.inputs);
  }
}

async function run(
  files: FileSystem,
  { range, inputs, outputs, edits, downsampleToMs }: Task,
): Promise<BlockMeta[]> {
  const open: LocalBlock[] = [];
  try {
    for (const { directory } of inputs) open.push(await openLocalBlock(files, directory));
    const blocks = open.map(({ block }) => block);
    const seriesEdits = editsFor(blocks[0] as Block, edits, range);
    const digests = await expectedDigests(blocks, {
      shardCount: outputs.length,
      edits: seriesEdits,
      downsamples: downsampleToMs > 0,
    });
    const sources = blocks.map((block): SeriesSource => {
      if (downsampleToMs === 0) return mergeSource(block);
      const fromMs = block.meta.thanos?.resolutionMs ?? 0;
      return downsample(block, { fromMs, toMs: downsampleToMs, minTimeMs: range.minTimeMs });
    });
    const metas = await mergeBlocks(files, sources, outputs, seriesEdits);
    for (const [i, digest] of digests.entries()) {
      const { directory } = outputs[i] as MergeOutput;
      await verifyWrittenBlock(files, directory, digest, {
        check: new StructureCheck(metas[i] as BlockMeta, directory),
        ...(downsampleToMs > 0 && { samplesOf: samplesWithoutNaN }),
      });
    }
    return metas;
  } finally {
    for (const local of open) await local.close();
  }
}

/** All blocks of a job have the same external labels. */
function editsFor({ meta }: Block, edits: Task["edits"], range: BlockRange): SeriesEdits {
  return new SeriesEdits(edits, range, withoutOwnLabels(meta.thanos?.labels ?? {}));
}

async function containedCopies(
  files: FileSystem,
  { compared, outputs, range }: Task,
): Promise<string[]> {
  if (compared === undefined || compared.length === 0) return [];
  const contained: string[] = [];
  const made = await openLocalBlock(files, (outputs[0] as MergeOutput).directory);
  try {
    for (const { ulid, directory, edits } of compared) {
      const excused = editsFor(made.block, edits, range);
      let older: LocalBlock | undefined;
      try {
        older = await openLocalBlock(files, directory);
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

/**
 * As the block's own batches, except that an opaque chunk cut by a tombstone is no error: `expectedDigests` has established that
 * the job deletes the rest of it.
 */
function mergeSource(block: Block): SeriesSource {
  return {
    symbols: () => block.symbols(),
    async *batches() {
      let merger: ChunkMerger | undefined;
      for await (const { set, clipped: tombstoned } of block.scan()) {
        const clipped = tombstoned.map((flags, chunk) =>
          Number(flags !== 0 && opaqueEncoding(set, chunk) === undefined),
        );
        if (clipped.includes(1)) merger ??= new ChunkMerger();
        yield merger?.merge(set, { clipped }) ?? set;
      }
    },
  };
}

async function failureOf(
  files: FileSystem,
  error: unknown,
  inputs: readonly TaskInput[],
): Promise<TaskFailure> {
  const message = errorMessage(error);
  const code = errorCode(error);
  if (error instanceof UnsupportedChunksError) {
    return { ok: false, code, message, unsupported: error.ulids };
  }
  if (!(error instanceof CorruptionError)) return { ok: false, code, message };
  const file = String(error.data["file"]);
  const damaged =
    inputs.find(({ directory }) => file.startsWith(`${directory}/`)) ??
    (await firstCorrupt(files, inputs));
  return { ok: false, code, message, ...(damaged === undefined ? {} : { damaged: damaged.ulid }) };
}

/** Not every error names its block: that of a missing chunk file does not. */
async function firstCorrupt(
  files: FileSystem,
  inputs: readonly TaskInput[],
): Promise<TaskInput | undefined> {
  for (const input of inputs) {
    try {
      const local = await openLocalBlock(files, input.directory);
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
