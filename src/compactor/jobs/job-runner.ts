/**
 * Does one job: downloads its blocks, lets a thread make the new ones, and uploads these. The caller marks the old ones.
 *
 * Whatever the moment at which the process dies, nothing is lost and nothing is there twice for good: a new block whose sources
 * were not marked is merged with them again; one that was uploaded in part has no meta.json and is cleaned away; and the directory
 * is emptied at the next start.
 */
import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import { type Layout, removeOwnFiles } from "../../base/own-files.ts";
import type { Random } from "../../base/random.ts";
import { newUlid } from "../../base/ulid.ts";
import type { ListedBlock } from "../../blocks/block-listing.ts";
import { contentOf } from "../../blocks/content.ts";
import { isTombstones } from "../../blocks/cuts.ts";
import { type BlockUpload, stageBlock, uploadBlock } from "../../blocks/upload-block.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { BLOCK_LAYOUT } from "../../tsdb/block/block-files.ts";
import type { BlockMeta, BlockOrigin } from "../../tsdb/block/block-meta.ts";
import { formatBlockMeta } from "../../tsdb/block/format-block-meta.ts";
import { warnOfConflicts } from "../../tsdb/block/value-conflicts.ts";
import type { MergeOutput } from "../merge/merge-blocks.ts";
import {
  type BlockEdits,
  type DeletionPolicy,
  editsOf,
  excusedFrom,
  NO_EDITS,
} from "../plan/edits.ts";
import { type Job, writesLossless } from "../plan/job.ts";
import { resolutionOf } from "../plan/stream.ts";
import { recordedEditsSince } from "../plan/successors.ts";
import type { CompactionWorkers } from "./compaction-workers.ts";
import { blockSizeBytes, downloadBlock, hasChanged } from "./download-block.ts";
import { describeOutputs, originOf } from "./outputs.ts";
import { describePieces } from "./pieces.ts";
import { type ComparedCopy, errorCode, type Task, type TaskFailure } from "./task.ts";

const ULID = /^[0-9A-Z]{26}$/;
const JOBS_LAYOUT: Layout = [
  {
    name: ULID,
    inside: [{ name: /^(?:in|out)$/, inside: [{ name: ULID, inside: BLOCK_LAYOUT }] }],
  },
];

export interface JobRunnerDependencies {
  readonly bucket: Bucket;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly compactionWorkers: CompactionWorkers;
}

export type JobOutcome =
  | { readonly kind: "done"; readonly blocks: readonly BlockMeta[] }
  /** A block of the job was deleted, or replaced, while it was read: the next plan knows better. */
  | { readonly kind: "outdated" }
  | { readonly kind: "disk-full"; readonly message: string }
  | { readonly kind: "damaged"; readonly ulid: string; readonly message: string }
  | ({ readonly kind: "failed" } & Pick<TaskFailure, "code" | "message" | "unsupported">);

export class JobRunner {
  readonly #directory: string;
  readonly #deps: JobRunnerDependencies;

  constructor(directory: string, deps: JobRunnerDependencies) {
    this.#directory = directory;
    this.#deps = deps;
  }

  /** Removes what an earlier life has left. */
  async start(): Promise<void> {
    await removeOwnFiles(this.#deps.files, this.#directory, JOBS_LAYOUT);
    await this.#deps.files.makeDirectory(this.#directory);
  }

  /** Rejects only with the signal's reason. */
  async run(work: TenantJob, signal: AbortSignal): Promise<JobOutcome> {
    const { files } = this.#deps;
    const directory = `${this.#directory}/${this.#nextUlid()}`;
    try {
      return await this.#run({ ...work, directory }, signal);
    } catch (error) {
      signal.throwIfAborted();
      return outcomeOf(error);
    } finally {
      // A disk that refuses this too gets another chance at the next start.
      await files.removeDirectory(directory).catch(() => undefined);
    }
  }

  async #run(work: JobWork, signal: AbortSignal): Promise<JobOutcome> {
    const { tenant, job, directory } = work;
    const { bucket, files } = this.#deps;
    const shortage = await this.#shortage(job);
    if (shortage !== undefined) return { kind: "disk-full", message: shortage };
    const inputs = job.blocks.map((meta) => ({
      ulid: meta.ulid,
      directory: `${directory}/in/${meta.ulid}`,
    }));
    const tombstones = new Map<BlockMeta, string>();
    for (const [i, { directory: into }] of inputs.entries()) {
      const meta = job.blocks[i] as BlockMeta;
      const damage = await damageOf(async () => {
        const download = { tenant, meta, directory: into };
        tombstones.set(meta, await downloadBlock(bucket, files, download, signal));
      });
      if (damage !== undefined) return { kind: "damaged", ulid: meta.ulid, message: damage };
    }
    const made = job.pieces
      ? await this.#regroup(work, inputs, signal)
      : await this.#compact(work, inputs, tombstones, signal);
    if (!Array.isArray(made)) return outcomeOfTask(made);
    if (await this.#haveChanged(tenant, tombstones, signal)) return { kind: "outdated" };
    const uploads = made.map((meta) => uploadOf(work, meta));
    for (const upload of uploads) await stageBlock(upload, this.#deps, signal);
    // That may have taken hours, and a block cannot be taken back once it is visible.
    if (await this.#haveChanged(tenant, tombstones, signal)) return { kind: "outdated" };
    for (const upload of uploads) await uploadBlock(upload, this.#deps, signal);
    return { kind: "done", blocks: made };
  }

  async #compact(
    work: JobWork,
    inputs: Task["inputs"],
    tombstones: ReadonlyMap<BlockMeta, string>,
    signal: AbortSignal,
  ): Promise<BlockMeta[] | TaskFailure> {
    const { job, policy, plannedAtMs } = work;
    // Downsampling cuts nothing: that is left to rewrites.
    const inForce = editsOf(job, policy, plannedAtMs);
    const edits = job.kind === "downsample" ? NO_EDITS : inForce;
    const lossless = writesLossless(job);
    const task: Task = {
      range: { minTimeMs: job.minTimeMs, maxTimeMs: job.maxTimeMs },
      inputs,
      outputs: describeOutputs(job, edits, () => this.#nextUlid()).map((one) =>
        outputOf(work, one),
      ),
      edits,
      compared: await this.#downloadCompared(work, inForce, signal),
      lossless,
      downsampleToMs: job.kind === "downsample" && !lossless ? (job.resolutionMs ?? 0) : 0,
    };
    const answer = await this.#deps.compactionWorkers.run(task, signal);
    if (!answer.ok) return answer;
    warnOfConflicts(this.#deps.logger, work.tenant, answer.conflicts);
    const contained = new Set([...(answer.contained ?? []), ...containedByRecord(job, inForce)]);
    const origin = originOf(job, inForce, tombstones, [...contained]);
    // A downsampled block may have older copies of its own resolution.
    const hasCopies = job.hasCopies === true || job.blocks.some((one) => resolutionOf(one) > 0);
    // An empty copy keeps the job from being done again. Another empty block is the record that its copies have deleted samples.
    const keepsEmpty = job.kind === "downsample" || (hasCopies && origin.cuts?.some(isTombstones));
    return answer.blocks
      .filter(({ stats }) => keepsEmpty || stats.numSeries > 0)
      .map((meta) => withOrigin(meta, origin));
  }

  /** Merges or splits lossless copies, and leaves nothing out. */
  async #regroup(
    work: JobWork,
    sources: Task["inputs"],
    signal: AbortSignal,
  ): Promise<BlockMeta[] | TaskFailure> {
    const { job } = work;
    const made: BlockMeta[] = [];
    for (const { description, origin, without } of describePieces(job, () => this.#nextUlid())) {
      const task: Task = {
        range: { minTimeMs: description.minTimeMs, maxTimeMs: description.maxTimeMs },
        inputs: sources.map((input) => ({ ...input, without })),
        outputs: [outputOf(work, description)],
        edits: NO_EDITS,
        lossless: true,
        downsampleToMs: 0,
      };
      const answer = await this.#deps.compactionWorkers.run(task, signal);
      if (!answer.ok) return answer;
      made.push(withOrigin(answer.blocks[0] as BlockMeta, origin));
    }
    return made;
  }

  #nextUlid(): string {
    return newUlid(this.#deps.clock.nowMs(), this.#deps.random);
  }

  /** One that is corrupt is not compared, and so is kept. */
  async #downloadCompared(
    { tenant, job, directory }: JobWork,
    inForce: BlockEdits,
    signal: AbortSignal,
  ): Promise<ComparedCopy[]> {
    const { bucket, files } = this.#deps;
    const copies: ComparedCopy[] = [];
    for (const meta of job.compared ?? []) {
      const copy = { ulid: meta.ulid, directory: `${directory}/in/${meta.ulid}` };
      const damage = await damageOf(async () => {
        await downloadBlock(bucket, files, { tenant, meta, directory: copy.directory }, signal);
      });
      if (damage === undefined) copies.push({ ...copy, edits: excusedFrom(meta, job, inForce) });
    }
    return copies;
  }

  /** Tombstones or a deletion mark that arrived during the job would be lost with its sources. */
  async #haveChanged(
    tenant: string,
    tombstones: ReadonlyMap<BlockMeta, string>,
    signal: AbortSignal,
  ): Promise<boolean> {
    for (const [meta, id] of tombstones) {
      if (await hasChanged(this.#deps.bucket, { tenant, meta }, id, signal)) return true;
    }
    return false;
  }

  async #shortage(job: Job): Promise<string | undefined> {
    const inputBytes = [...job.blocks, ...(job.compared ?? [])].reduce(
      (sum, meta) => sum + blockSizeBytes(meta),
      0,
    );
    const freeBytes = await this.#deps.compactionWorkers.freeBytes(this.#directory);
    // The new blocks are never larger than the old ones together.
    const neededBytes = 2 * inputBytes;
    if (freeBytes >= neededBytes) return undefined;
    return `${this.#directory} has ${mebibytes(freeBytes)} free, and the job needs ${mebibytes(neededBytes)}`;
  }
}

/** A comparison cannot tell what tombstones deleted from what is lost, but the record can. */
function containedByRecord(job: Job, inForce: BlockEdits): string[] {
  if (job.kind !== "downsample") return [];
  const isContained = (copy: BlockMeta): boolean | undefined => {
    const { ids } = excusedFrom(copy, job, inForce);
    return recordedEditsSince(copy, job.blocks[0] as BlockMeta)?.every((id) => ids.includes(id));
  };
  return (job.compared ?? []).filter(isContained).map(({ ulid }) => ulid);
}

function withOrigin(meta: BlockMeta, origin: BlockOrigin): BlockMeta {
  const content = contentOf(meta);
  const contents = { ...origin.contents, [meta.ulid]: content };
  return { ...meta, origin: { ...origin, contents }, content };
}

function outputOf({ directory }: JobWork, description: MergeOutput["description"]): MergeOutput {
  return { directory: `${directory}/out/${description.ulid}`, description };
}

function uploadOf({ tenant, directory }: JobWork, meta: BlockMeta): BlockUpload {
  return {
    tenant,
    ulid: meta.ulid,
    resolutionMs: meta.thanos?.resolutionMs,
    directory: `${directory}/out/${meta.ulid}`,
    metaJson: formatBlockMeta(meta),
  };
}

export interface TenantJob {
  readonly tenant: string;
  readonly job: Job;
  readonly policy: DeletionPolicy;
  /** Retention is applied as of this time, which has been checked. */
  readonly plannedAtMs: number;
  /** The listing that it was planned from. */
  readonly listed?: ReadonlyMap<string, ListedBlock>;
}

interface JobWork extends TenantJob {
  /** Of this run alone. */
  readonly directory: string;
}

/** What is wrong with the block, if that is why it failed. */
async function damageOf(download: () => Promise<void>): Promise<string | undefined> {
  try {
    await download();
    return undefined;
  } catch (error) {
    if (error instanceof OpError && error.code === "corruption") return error.message;
    throw error;
  }
}

function outcomeOfTask(answer: TaskFailure): JobOutcome {
  const { code, message, damaged, unsupported } = answer;
  if (unsupported !== undefined) return { kind: "failed", code, message, unsupported };
  if (damaged !== undefined) return { kind: "damaged", ulid: damaged, message };
  return code === "ENOSPC" ? { kind: "disk-full", message } : { kind: "failed", code, message };
}

function outcomeOf(error: unknown): JobOutcome {
  const code = errorCode(error);
  if (code === "object-missing") return { kind: "outdated" };
  const message = errorMessage(error);
  return code === "ENOSPC" ? { kind: "disk-full", message } : { kind: "failed", code, message };
}

function mebibytes(bytes: number): string {
  return `${Math.ceil(bytes / 2 ** 20)} MiB`;
}
