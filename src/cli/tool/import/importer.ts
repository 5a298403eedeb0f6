/** Takes an import through its phases: check the server, verify the source, upload, conclude. */

import { minOf } from "../../../base/arrays.ts";
import { OpError } from "../../../base/errors.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { secondText } from "../../../base/time-text.ts";
import { externalLabels } from "../../../blocks/own-labels.ts";
import { Block } from "../../../tsdb/block/block.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { CommandError, type CommandMachine, type ExitCode } from "../../command.ts";
import { harmless, tableLines } from "../table.ts";
import { BlockLookup } from "./block-lookup.ts";
import {
  type Counts,
  type OnProgress,
  sizeBytesOf,
  splitBlock,
  type Verified,
  verifyBlock,
} from "./block-series.ts";
import { connect } from "./destination.ts";
import { dryUploads } from "./dry-uploads.ts";
import type { ExternalLabels, LabelFlags } from "./external-labels.ts";
import { OverlappingBlocks, overlappingRuns } from "./overlapping-blocks.ts";
import { probesToResume } from "./probes.ts";
import { Progress } from "./progress.ts";
import type { QueryClient } from "./query-client.ts";
import { refuseReplicas, type SourcePart } from "./replica-check.ts";
import { type Finished, ResumeFile } from "./resume-file.ts";
import { Sender } from "./sender.ts";
import type { Source, SourceBlock, SourceHead } from "./source.ts";
import type { Scratch } from "./spill.ts";
import { StoredValues } from "./stored-values.ts";
import { expiryMs, limitWarnings, replicaLabel, type TenantLimits } from "./tenant-limits.ts";
import { Refusal, type UploadClient } from "./upload-client.ts";
import { type Target, Verdict } from "./verdict.ts";
import { DELETED, WalHead } from "./wal-head.ts";
import { logBytesOf } from "./wal-partitions.ts";
import type { ReplayedSeries } from "./wal-series.ts";

/** Of each block and WAL, in the search for another replica's samples. */
const COMPARED_SERIES = 4;

const COLUMNS = [
  { title: "SOURCE" },
  { title: "FROM" },
  { title: "TO" },
  { title: "SERIES", align: "right" },
  { title: "SAMPLES", align: "right" },
] as const;

type Send = Sender["send"];

export interface ImportJob extends LabelFlags {
  readonly sources: readonly Source[];
  /** Tells this import from others, whose progress it must not resume. */
  readonly identity: unknown;
  readonly client: UploadClient;
  /** Called once the client has found its URL. */
  readonly connectQueries: () => Promise<QueryClient>;
  readonly scratch: Scratch;
  readonly workDirectory: string;
  readonly isDryRun: boolean;
  readonly skipsCorrupt: boolean;
  readonly allowsOverlap: boolean;
  /** For tests: smaller blocks. */
  readonly partBytesMax?: number | undefined;
}

export class Importer {
  readonly #job: ImportJob;
  readonly #machine: CommandMachine;
  readonly #nowMs: number;
  readonly #verdict: Verdict;
  readonly #verified = new Map<SourceBlock, Verified>();
  readonly #heads: WalHead[] = [];
  /** Each entry has the name, time range and counts of a block or WAL that was sent. */
  readonly #sent: [string, TimeRange, Counts][] = [];
  readonly #queries: QueryClient;
  readonly #limits: TenantLimits | undefined;

  static async run(job: ImportJob, machine: CommandMachine): Promise<ExitCode> {
    // The sizes of the source's files are fixed by now, so no sample in them should be later.
    const nowMs = machine.clock.nowMs() + 1;
    const { queries, limits } = await connect(job, machine);
    const importer = new Importer(job, { queries, limits, nowMs }, machine);
    try {
      return await (job.isDryRun ? importer.#dryRun() : importer.#import());
    } finally {
      for (const head of importer.#heads) await head.close();
    }
  }

  private constructor(job: ImportJob, target: Target, machine: CommandMachine) {
    this.#job = job;
    this.#machine = machine;
    this.#verdict = new Verdict(machine);
    [this.#queries, this.#limits, this.#nowMs] = [target.queries, target.limits, target.nowMs];
  }

  get #target(): Target {
    return { queries: this.#queries, limits: this.#limits, nowMs: this.#nowMs };
  }

  async #import(): Promise<ExitCode> {
    const { client, workDirectory, identity, removedLabels } = this.#job;
    const { fileSystem, err } = this.#machine;
    const job = [identity, client.url, [...this.#labelsOf().labels], [...removedLabels]];
    const resume = new ResumeFile(fileSystem, workDirectory, job);
    await this.#verify(await this.#unfinished(this.#wantedBlocks(), resume));
    try {
      await this.#upload(resume);
    } catch (error) {
      err("The import has stopped. Once the cause is fixed, the same command resumes it.");
      throw error;
    }
    await resume.discard();
    for (const { range } of this.#heads.filter(({ range }) => range.maxTimeMs > -Infinity)) {
      err(
        `The WAL ended at ${secondText(range.maxTimeMs)}. If remote_write begins after that, import again to close the gap.`,
      );
    }
    return await this.#verdict.conclude(this.#target);
  }

  async #dryRun(): Promise<ExitCode> {
    await this.#verify(this.#wantedBlocks());
    await this.#upload(undefined);
    const cells = this.#sent
      .toSorted(([, left], [, right]) => left.maxTimeMs - right.maxTimeMs)
      .map(([name, { minTimeMs, maxTimeMs }, { series, samples }]) => [
        name,
        secondText(minTimeMs),
        secondText(maxTimeMs),
        String(series),
        String(samples),
      ]);
    for (const line of tableLines(COLUMNS, cells)) this.#machine.out(line);
    return this.#verdict.concludeDry(this.#target);
  }

  /** Newest first, so that recent dashboards work early. */
  #wantedBlocks(): SourceBlock[] {
    const { err } = this.#machine;
    const labels = [...this.#labelsOf().labels].map(
      ([name, value]) => `${name}=${JSON.stringify(value)}`,
    );
    err(
      labels.length > 0
        ? harmless(`External labels: ${labels.join(", ")}`)
        : "No external labels are added. If Prometheus has some, pass --prometheus-config, or this history will not join its live series.",
    );
    const servers = this.#job.sources.flatMap(({ head }) => head?.directory ?? []);
    if (servers.length > 1) {
      err(
        `warning: ${harmless(servers.join(", "))} are of different Prometheus servers and get the same external labels, so the samples of series that they share are mixed. Import each by itself, with its own labels`,
      );
    }
    const all = this.#job.sources.flatMap(({ blocks }) => blocks);
    const endMs = this.#limits === undefined ? -Infinity : expiryMs(this.#limits, this.#nowMs);
    const leaveOut = (directory: string): void =>
      this.#verdict.lose(
        `${directory} is left out: downsampled blocks cannot be uploaded, but muninn tool export converts them.`,
      );
    for (const { copies } of this.#job.sources) if (copies !== undefined) leaveOut(copies);
    const wanted = all.filter(({ directory, meta }) => {
      const isRaw = (meta.thanos?.resolutionMs ?? 0) === 0;
      if (!isRaw) leaveOut(directory);
      if (!isRaw || meta.maxTimeMs >= endMs) return isRaw;
      this.#verdict.add({ source: meta.stats.numSamples, expired: meta.stats.numSamples });
      return false;
    });
    return wanted.sort((a, b) => b.meta.maxTimeMs - a.meta.maxTimeMs);
  }

  async #unfinished(blocks: readonly SourceBlock[], resume: ResumeFile): Promise<SourceBlock[]> {
    await resume.load();
    const left: SourceBlock[] = [];
    for (const block of blocks) {
      const finished = resume.get(block);
      // The server may have been set up anew since.
      if (finished !== undefined && (await this.#job.client.has(finished.lastUlid))) {
        const { uploaded, present } = finished.tally;
        const tally = { ...finished.tally, uploaded: 0, present: uploaded + present };
        this.#verdict.add(tally, finished.probes);
        this.#countDeleted(block, tally.source);
      } else left.push(block);
    }
    const count = blocks.length - left.length;
    if (count > 0)
      this.#machine.err(
        `Resuming: ${count} of ${formatNumberOf(blocks.length, "block", "blocks")} done.`,
      );
    return left;
  }

  async #verify(blocks: readonly SourceBlock[]): Promise<void> {
    const { sources, scratch, skipsCorrupt } = this.#job;
    const heads = sources.flatMap(({ head }) => head ?? []);
    const progress = new Progress("Verifying", totalBytes(blocks, heads), this.#machine);
    const corrupt = sources.flatMap(({ damaged }) => damaged);
    for (const block of blocks) {
      try {
        this.#verified.set(
          block,
          await verifyBlock(block, this.#next(progress, sizeBytesOf(block)), (text) =>
            this.#verdict.lose(text),
          ),
        );
      } catch (error) {
        if (!(error instanceof OpError)) throw error;
        const { minTimeMs, maxTimeMs } = block.meta;
        const range = `${secondText(minTimeMs)} to ${secondText(maxTimeMs)}`;
        corrupt.push(`${block.directory} (${range}): ${error.message}`);
      }
    }
    if (corrupt.length > 0 && !skipsCorrupt) {
      const lines = corrupt.map((text) => `corrupt block ${harmless(text)}\n`).join("");
      throw new Refusal(`${lines}Nothing was uploaded. To import the rest, pass --skip-corrupt.`);
    }
    await refuseOwnLabels(this.#job, this.#verified.keys());
    for (const text of corrupt) this.#verdict.lose(`Left out the corrupt block ${harmless(text)}`);
    for (const [block, { samples }] of this.#verified) this.#countDeleted(block, samples);
    for (const source of heads) {
      const head = new WalHead(source, scratch);
      this.#heads.push(head);
      await head.read(this.#next(progress, logBytesOf(source)), this.#verdict, this.#nowMs);
    }
    this.#checkOldest();
    if (!this.#job.allowsOverlap) await refuseReplicas(this.#parts(), this.#queries);
  }

  #countDeleted({ meta, tombstones }: SourceBlock, samplesLeft: number): void {
    if (tombstones !== undefined) this.#verdict.skip(DELETED, meta.stats.numSamples - samplesLeft);
  }

  /** The external labels of a block or of the WAL. `lost` has those that are removed or replaced, which may have named a replica. */
  #labelsOf(block?: SourceBlock): { labels: ExternalLabels; lost: [string, string][] } {
    const own = block === undefined ? [] : Object.entries(externalLabels(block.meta));
    // The API does not carry the external labels that Thanos gives a block.
    const given = [...own, ...this.#job.labels];
    const labels = new Map(given.filter(([name]) => !this.#job.removedLabels.has(name)));
    const replica = this.#limits && replicaLabel(this.#limits, labels);
    if (replica !== undefined) labels.delete(replica);
    return { labels, lost: given.filter(([name, value]) => labels.get(name) !== value) };
  }

  #parts(): SourcePart[] {
    const parts: SourcePart[] = [];
    for (const [index, source] of this.#job.sources.entries()) {
      const partOf = (block?: SourceBlock): Pick<SourcePart, "server" | "external"> => {
        const { labels, lost } = this.#labelsOf(block);
        return { server: JSON.stringify([index, lost]), external: labels };
      };
      for (const block of source.blocks.filter((it) => this.#verified.has(it))) {
        const { minTimeMs, maxTimeMs, compaction } = block.meta;
        if (compaction.hints?.includes("from-out-of-order")) continue;
        // Other blocks may have been backfilled, and are free to overlap.
        const isScraped = source.head !== undefined || this.#labelsOf(block).lost.length > 0;
        parts.push({
          ...partOf(block),
          name: block.directory,
          range: { minTimeMs, maxTimeMs },
          some: async () => {
            this.#job.scratch.collectGarbage();
            const lookup = new BlockLookup(block);
            const targets = await lookup.some(COMPARED_SERIES, "up");
            return targets.length === 0 && isScraped ? await lookup.some(COMPARED_SERIES) : targets;
          },
          timesOf: (labels, range) => new BlockLookup(block).timesOf(labels, range),
        });
      }
      for (const head of this.#heads.filter((it) => it.source === source.head)) {
        parts.push({
          ...partOf(),
          name: `${head.source.directory}/wal`,
          range: head.range,
          some: () => head.some(COMPARED_SERIES),
          timesOf: (labels) => head.timesOf(labels),
        });
      }
    }
    return parts;
  }

  #next(progress: Progress, sizeBytes: number): OnProgress {
    const report = progress.next(sizeBytes);
    return (share) => {
      this.#job.scratch.collectGarbage();
      report(share);
    };
  }

  #checkOldest(): void {
    const oldestMs = minOf([
      ...this.#job.sources.flatMap(({ blocks }) => blocks.map(({ meta }) => meta.minTimeMs)),
      ...this.#heads.map(({ range }) => range.minTimeMs),
    ]);
    if (oldestMs === Infinity && !this.#verdict.hasLosses) {
      throw new CommandError(
        "the source has no Prometheus blocks and no samples in a Prometheus WAL; name Prometheus' --storage.tsdb.path",
      );
    }
    const warnings = this.#limits ? limitWarnings(this.#limits, oldestMs, this.#nowMs) : [];
    for (const warning of warnings) this.#machine.err(`warning: ${warning}`);
  }

  /** A dry run has no `resume`. */
  async #upload(resume: ResumeFile | undefined): Promise<void> {
    const { client, scratch, partBytesMax, isDryRun } = this.#job;
    const options = { nowMs: this.#nowMs, partBytesMax };
    const stored = new StoredValues(this.#target);
    const uploads = isDryRun ? dryUploads(client, this.#target) : client;
    const sender = new Sender(options, scratch, uploads, stored);
    const heads = this.#heads.map(({ source }) => source);
    const allBytes = totalBytes([...this.#verified.keys()], heads);
    const progress = new Progress(isDryRun ? "Comparing" : "Uploading", allBytes, this.#machine);
    const all = [
      ...this.#heads.map((it) => ({
        source: it,
        range: it.range,
        sizeBytes: logBytesOf(it.source),
      })),
      ...[...this.#verified].map(([it, { range }]) => ({
        source: it,
        range,
        sizeBytes: sizeBytesOf(it),
      })),
    ];
    for (const run of overlappingRuns(all)) {
      const overlapping = new OverlappingBlocks(run, scratch);
      const finished: [SourceBlock, Finished][] = [];
      try {
        for (const { source, sizeBytes } of run) {
          const onProgress = this.#next(progress, sizeBytes);
          const send: Send = (labels, add) => sender.send(labels, add, overlapping);
          if (source instanceof WalHead) await this.#sendHead(source, send, onProgress);
          else {
            const done = await this.#sendBlock(source, send, onProgress);
            if (done !== undefined) finished.push([source, done]);
          }
        }
        const loss = await overlapping.loss();
        if (loss !== undefined) this.#verdict.lose(loss);
        // Only now, or a resumed import would not compare them.
        else for (const [block, done] of finished) await resume?.add(block, done);
      } finally {
        await overlapping.close();
      }
    }
  }

  async #sendHead(head: WalHead, send: Send, onProgress: OnProgress): Promise<void> {
    let [source, series] = [0, 0];
    const { tally, probes, losses } = await send(this.#labelsOf().labels, async (splitter) => {
      const add = ({ labels, samples }: ReplayedSeries): Promise<void> | undefined => {
        series++;
        splitter.addSamples(labels, samples);
        return splitter.needsFlush ? splitter.flush() : undefined;
      };
      source = await head.replay(add, onProgress, this.#verdict);
    });
    this.#verdict.add({ ...tally, source }, probes);
    if (series > 0) this.#sent.push(["WAL", head.range, { series, samples: source }]);
    for (const loss of losses) this.#verdict.lose(loss);
    await head.close();
  }

  /** Undefined: a resumed import must send it again. */
  async #sendBlock(
    block: SourceBlock,
    send: Send,
    onProgress: OnProgress,
  ): Promise<Finished | undefined> {
    const { lastUlid, probes, losses, ...sent } = await send(
      this.#labelsOf(block).labels,
      (splitter) => splitBlock(block, splitter, onProgress),
    );
    const verified = this.#verified.get(block) as Verified;
    this.#sent.push([block.meta.ulid, block.meta, verified]);
    const tally = { ...sent.tally, source: verified.samples };
    this.#verdict.add(tally, probes);
    for (const loss of losses) this.#verdict.lose(loss);
    // A changed retention or a later run may let the others in, and a loss must be reported again.
    const isFinal = tally.expired + tally.misdated + losses.length === 0;
    return lastUlid !== undefined && isFinal
      ? {
          lastUlid,
          tally,
          probes: probesToResume(probes),
        }
      : undefined;
  }
}

/** The series of a directory keep their own labels, so a flag that means one of those would do nothing. */
async function refuseOwnLabels(job: ImportJob, blocks: Iterable<SourceBlock>): Promise<void> {
  const names = [...job.removedLabels.difference(job.configuredLabels)];
  for (const block of blocks) {
    const external = externalLabels(block.meta);
    const others = names.filter((name) => !Object.hasOwn(external, name));
    if (others.length === 0) continue;
    const own = (await Block.open(block)).header.postings.names();
    const name = others.find((one) => own.includes(one));
    if (name === undefined) continue;
    throw new CommandError(
      `--external-label=${name}= cannot remove that label, because the series of ${harmless(block.directory)} have it themselves. Nothing was uploaded.`,
    );
  }
}

function totalBytes(blocks: readonly SourceBlock[], heads: readonly SourceHead[]): number {
  return [...blocks.map(sizeBytesOf), ...heads.map(logBytesOf)].reduce((sum, it) => sum + it, 0);
}
