/** Chooses the blocks of an export as a query would, and writes their samples as day blocks. */

import * as z from "zod";
import { pushAll } from "../../../base/arrays.ts";
import { errorMessage, OpError } from "../../../base/errors.ts";
import { unlessMissing } from "../../../base/own-files.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { secondText } from "../../../base/time-text.ts";
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import type { ChosenBlock } from "../../../blocks/choose-blocks.ts";
import { hasDeletionMark } from "../../../blocks/deleted-tenants.ts";
import { DeletedIntervals } from "../../../blocks/deletions/deleted-intervals.ts";
import { readDeletions } from "../../../blocks/deletions/deletions-store.ts";
import { isUlid } from "../../../blocks/layout.ts";
import { openRemoteBlock } from "../../../blocks/remote-block.ts";
import type { Matcher } from "../../../model/matchers.ts";
import { NO_SERIES, visibleMatchers } from "../../../model/visible-matchers.ts";
import type { Bucket } from "../../../objstore/bucket.ts";
import { finestBlocks, planBlocks, RAW } from "../../../querier/sources/blocks/plan-blocks.ts";
import { ADOPT, readAdoption } from "../../../replication/adoption.ts";
import { readCopyRecord } from "../../../replication/copy-record.ts";
import { missingText } from "../../../replication/coverage.ts";
import { readJson } from "../../../replication/disk-record.ts";
import { mayHoldTenant } from "../../../replication/tenant-filter.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { CHUNKS_DIRECTORY, META_FILE } from "../../../tsdb/block/block-files.ts";
import { formatBlockMeta } from "../../../tsdb/block/format-block-meta.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { type Flush, recordsOf } from "../bucket/flush.ts";
import { readTenantBlocks, sizeOf } from "../bucket/tenant-blocks.ts";
import { DaySplitter } from "../import/day-splitter.ts";
import { type PartBlock, PartBlocks } from "../import/part-block.ts";
import { Progress } from "../import/progress.ts";
import type { Scratch } from "../import/spill.ts";
import { harmless } from "../table.ts";
import { PartsExport } from "./parts-export.ts";
import { SeriesExport } from "./series-export.ts";

export interface ExportJob {
  readonly bucket: Bucket;
  /** With the cluster's own objects. */
  readonly whole: Bucket;
  readonly tenant: string;
  readonly matchers: readonly Matcher[];
  readonly range: TimeRange;
  readonly onlyExpired: boolean;
  /** Undefined if only what the bucket has is wanted. */
  readonly flush: Flush | undefined;
  readonly directory: string;
  readonly scratch: Scratch;
}

type Chosen = ChosenBlock<IndexedBlock>;

export async function exportTenant(job: ExportJob, machine: CommandMachine): Promise<ExitCode> {
  const { bucket, tenant, range, directory, scratch } = job;
  const { err } = machine;
  const unflushed = await notInBucket(job, machine.clock.nowMs());
  // Read first: a deletion that finishes after the listing would be in neither.
  const cuts = new DeletedIntervals(await readDeletions(bucket, tenant));
  const { index, listed } = await readTenantBlocks(bucket, tenant, machine.clock.nowMs());
  if (await hasDeletionMark(bucket, tenant, new AbortController().signal)) {
    throw new CommandError(`${tenant} is deleted; muninn tool bucket restore takes that back`);
  }
  const plan = planBlocks(index, range, RAW);
  const chosen = finestBlocks(index, range)
    .filter(({ block }) => block.isLossless || !job.onlyExpired)
    .toSorted((left, right) => left.minTimeMs - right.minTimeMs);
  const omissions = plan.damaged.map(({ ulid, message }) => `block ${ulid}: ${message}`);
  pushAll(omissions, unflushed);
  const output = new Output(job);
  const splitter = new DaySplitter({ nowMs: Infinity }, scratch, (part) => output.write(part));
  const parts = new PartsExport(splitter, scratch, range.minTimeMs);
  const matchers = visibleMatchers(job.matchers) ?? NO_SERIES;
  const series = new SeriesExport({ matchers, cuts }, splitter, parts);
  const bytesOf = ({ block }: Chosen): number => sizeOf(listed.get(block.ulid));
  const progress = new Progress(
    "Exporting from",
    chosen.reduce((sum, one) => sum + bytesOf(one), 0),
    machine,
  );
  const read = async (
    { block: { ulid } }: Chosen,
    use: (block: Block) => Promise<void>,
  ): Promise<void> => {
    try {
      await use(await openRemoteBlock(bucket, tenant, ulid, { hidesDeleted: true }));
    } catch (error) {
      if (!(error instanceof OpError && error.code === "corruption")) throw error;
      const omission = `part of block ${ulid}: ${error.message}`;
      if (!omissions.includes(omission)) omissions.push(omission);
    }
  };
  try {
    await scratch.files.makeDirectory(directory);
    for (const group of byCommonDays(chosen)) {
      for (const one of group.slice(1)) await read(one, (block) => series.noteParts(block, one));
      for (const one of group) {
        await read(one, async (block) => {
          if (one === group[0]) await series.noteParts(block, one);
          await series.add(block, one, progress.next(bytesOf(one)));
        });
      }
      await parts.finish();
      await splitter.finish();
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    throw new CommandError(`cannot write to ${directory}: ${errorMessage(error)}`);
  } finally {
    await parts.splitter.close();
    await splitter.close();
  }
  for (const ulid of plan.keepingDeleted) {
    err(`warning: the copy ${ulid} may have samples that tombstones deleted from its raw block`);
  }
  for (const [resolutionMs, span] of series.averaged) {
    err(
      `warning: from ${spanText(span)} only windows of ${resolutionMs / 60_000} minutes are left, so their means were written, not samples`,
    );
  }
  if (series.firstOpaque !== undefined) {
    omissions.push(`${series.opaqueChunks} chunks that cannot be cut: ${series.firstOpaque}`);
  }
  const misdated = splitter.misdated + parts.splitter.misdated;
  if (misdated > 0) omissions.push(`${misdated} samples from before 1970`);
  const loss = await lossOf(job);
  // Whoever exports a backup itself wants no more than it has.
  if (loss?.isBackup || (loss && job.flush === undefined)) err(`warning: ${loss.text}`);
  else if (loss) omissions.push(`what was lost: ${loss.text}`);
  const others = (await scratch.files.list(directory)).filter(
    (name) => isUlid(name) && !output.ulids.has(name),
  );
  if (others.length > 0) {
    err(
      `warning: ${directory} has ${formatNumberOf(others.length, "more block", "more blocks")} from before, which may hold samples that were deleted or corrected since`,
    );
  }
  for (const omission of omissions) err(harmless(`Left out ${omission}`));
  if (output.ulids.size === 0) {
    err(`${bucket.name} has no samples of the tenant ${tenant} that match: nothing was written`);
    // A tenant may have no expired block, but one without any block is a mistake.
    const isDone = job.onlyExpired && listed.size > 0 && omissions.length === 0;
    return isDone ? EXIT.ok : EXIT.refused;
  }
  machine.out(
    `${directory}: ${output.samples} samples in ${formatNumberOf(output.ulids.size, "block", "blocks")}, from ${spanText(output)}`,
  );
  return omissions.length === 0 ? EXIT.ok : EXIT.refused;
}

/** Names the wanted samples that the bucket once had, unless an operator has given them up. */
async function lossOf({
  whole,
  tenant,
  range,
}: ExportJob): Promise<{ text: string; isBackup?: boolean } | undefined> {
  const adoption = await readAdoption(whole);
  const { backup, kind } = (await readCopyRecord(whole)) ?? {};
  if (backup && backup.complete_until_ms <= range.maxTimeMs && !adoption) {
    const text = `the bucket is from a backup, and may lack samples after ${secondText(backup.complete_until_ms)}`;
    return kind === "backup"
      ? { text, isBackup: true }
      : { text: `${text}; ${ADOPT} accepts that` };
  }
  for (const { content, modifiedMs } of await recordsOf(whole)) {
    // A stopped ingester cannot take note of an adoption.
    if (content?.missing === undefined || modifiedMs <= (adoption?.atMs ?? 0)) continue;
    const { from_ms: fromMs, until_ms: untilMs, tenant_filter: filter } = content.missing;
    if (range.minTimeMs < untilMs && range.maxTimeMs >= fromMs && mayHoldTenant(filter, tenant))
      return { text: missingText({ fromMs, untilMs }) };
  }
  return undefined;
}

const CLAIM = z.object({
  host: z.string(),
  expires_at_ms: z.number(),
  uploaded_until_ms: z.number(),
});

/** Flushes, and names the wanted samples that the bucket may still lack. */
async function notInBucket(
  { flush, whole, tenant, range }: ExportJob,
  nowMs: number,
): Promise<string[]> {
  if (flush === undefined) return [];
  const texts = [(await flush(whole, tenant)) ?? []].flat();
  for await (const { key } of whole.list(`${tenant}/sidecar-`, { delimiter: "/" })) {
    const claim = await readJson(whole, key, CLAIM, undefined);
    if (!claim || claim.expires_at_ms < nowMs || claim.uploaded_until_ms > range.maxTimeMs)
      continue;
    const until = secondText(claim.uploaded_until_ms);
    texts.push(
      `samples after ${until} that only the Prometheus beside the sidecar on ${claim.host} has. To do without them, pass --end=${until} or --no-flush`,
    );
  }
  return texts;
}

/** The directory of day blocks. A block's ID follows from its content, so a repeated export adds nothing. */
class Output {
  readonly ulids = new Set<string>();
  samples = 0;
  minTimeMs = Infinity;
  maxTimeMs = -Infinity;
  readonly #job: ExportJob;
  readonly #parts: PartBlocks;

  constructor(job: ExportJob) {
    this.#job = job;
    this.#parts = new PartBlocks(job.scratch);
  }

  async write(part: Uint8Array): Promise<void> {
    const block = await this.#parts.build(part, new Map());
    const { ulid, stats, minTimeMs, maxTimeMs } = block.meta;
    const path = `${this.#job.directory}/${ulid}`;
    if (!(await unlessMissing(this.#job.scratch.files.stat(path))))
      await this.#publish(block, path);
    this.ulids.add(ulid);
    this.samples += stats.numSamples;
    this.minTimeMs = Math.min(this.minTimeMs, minTimeMs);
    this.maxTimeMs = Math.max(this.maxTimeMs, maxTimeMs - 1);
  }

  async #publish({ meta, files: contents }: PartBlock, path: string): Promise<void> {
    const { files } = this.#job.scratch;
    // Prometheus ignores a folder with this ending, and removes it.
    const unfinished = `${path}.tmp-for-creation`;
    await files.makeDirectory(`${unfinished}/${CHUNKS_DIRECTORY}`);
    for (const [name, bytes] of contents)
      await files.writeFileAtomic(`${unfinished}/${name}`, bytes);
    await files.writeFileAtomic(`${unfinished}/${META_FILE}`, formatBlockMeta(meta));
    await files.rename(unfinished, path);
    await files.syncDirectory(this.#job.directory);
  }
}

/** Blocks that overlap share their day blocks, so that replicas are merged. */
function byCommonDays(chosen: readonly Chosen[]): Chosen[][] {
  const groups: Chosen[][] = [];
  let endMs = -Infinity;
  for (const one of chosen) {
    if (dayOf(one.minTimeMs) > dayOf(endMs)) groups.push([]);
    groups.at(-1)?.push(one);
    endMs = Math.max(endMs, one.maxTimeMs);
  }
  return groups;
}

function dayOf(timeMs: number): number {
  return Math.floor(timeMs / 86_400_000);
}

function spanText({ minTimeMs, maxTimeMs }: TimeRange): string {
  return `${secondText(minTimeMs)} to ${secondText(maxTimeMs)}`;
}
