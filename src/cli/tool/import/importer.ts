/** Takes an import through its phases: check the server, verify the source, upload, conclude. */

import { minOf } from "../../../base/arrays.ts";
import { OpError } from "../../../base/errors.ts";
import { secondText } from "../../../base/time-text.ts";
import { withoutOwnLabels } from "../../../blocks/own-labels.ts";
import { CommandError, type CommandMachine, type ExitCode } from "../../command.ts";
import { harmless, tableLines } from "../table.ts";
import {
  type Counts,
  type OnProgress,
  sizeBytesOf,
  splitBlock,
  verifyBlock,
} from "./block-series.ts";
import type { ExternalLabels } from "./external-labels.ts";
import { Progress } from "./progress.ts";
import type { QueryClient } from "./query-client.ts";
import { damageText, overlapText } from "./report.ts";
import { ResumeFile } from "./resume-file.ts";
import { Sender } from "./sender.ts";
import type { Source, SourceBlock, SourceHead } from "./source.ts";
import { type Scratch, Spill } from "./spill.ts";
import {
  expiryMs,
  limitWarnings,
  replicaLabel,
  TENANT_LIMITS,
  type TenantLimits,
} from "./tenant-limits.ts";
import { Refusal, type UploadClient } from "./upload-client.ts";
import { Verdict } from "./verdict.ts";
import { logBytesOf, WalPartitions } from "./wal-partitions.ts";
import { replayPartition } from "./wal-series.ts";

const COLUMNS = [
  { title: "SOURCE" },
  { title: "FROM" },
  { title: "TO" },
  { title: "SERIES", align: "right" },
  { title: "SAMPLES", align: "right" },
] as const;

export interface ImportJob {
  readonly sources: readonly Source[];
  /** Tells this import from others, whose progress it must not resume. */
  readonly identity: unknown;
  readonly labels: ExternalLabels;
  readonly client: UploadClient;
  /** Called once the client has found its URL. */
  readonly connectQueries: () => Promise<QueryClient | undefined>;
  readonly scratch: Scratch;
  readonly workDirectory: string;
  readonly isDryRun: boolean;
  readonly skipsCorrupt: boolean;
  /** For tests: smaller blocks. */
  readonly partBytesMax?: number | undefined;
}

interface ReadHead {
  readonly head: SourceHead;
  readonly spill: Spill;
  readonly log: WalPartitions;
}

export class Importer {
  readonly #job: ImportJob;
  readonly #machine: CommandMachine;
  readonly #nowMs: number;
  readonly #labels: Map<string, string>;
  readonly #verdict: Verdict;
  readonly #verified = new Map<SourceBlock, Counts>();
  readonly #heads: ReadHead[] = [];
  #queries: QueryClient | undefined;
  #limits: TenantLimits | undefined;

  constructor(job: ImportJob, machine: CommandMachine) {
    this.#job = job;
    this.#machine = machine;
    this.#verdict = new Verdict(machine);
    this.#labels = new Map(job.labels);
    // The sizes of the source's files are fixed by now, so no sample in them should be later.
    this.#nowMs = machine.clock.nowMs() + 1;
  }

  async run(): Promise<ExitCode> {
    try {
      return await (this.#job.isDryRun ? this.#dryRun() : this.#import());
    } finally {
      for (const { spill } of this.#heads) await spill.clear();
    }
  }

  async #import(): Promise<ExitCode> {
    const { client, workDirectory, identity } = this.#job;
    const { fileSystem, err } = this.#machine;
    await this.#connect();
    const job = [identity, client.url, [...this.#labels]];
    const resume = new ResumeFile(fileSystem, workDirectory, job);
    await this.#verify(await this.#unfinished(this.#wantedBlocks(), resume));
    try {
      await this.#upload(resume);
    } catch (error) {
      err("The import has stopped. Once the cause is fixed, the same command resumes it.");
      throw error;
    }
    await resume.discard();
    for (const { log } of this.#heads.filter(({ log }) => log.maxTimeMs > -Infinity)) {
      err(
        `The WAL ended at ${secondText(log.maxTimeMs)}. If remote_write begins after that, import again to close the gap.`,
      );
    }
    return await this.#verdict.conclude({
      queries: this.#queries,
      limits: this.#limits,
      nowMs: this.#nowMs,
    });
  }

  async #dryRun(): Promise<ExitCode> {
    const { out } = this.#machine;
    await this.#connect().catch((error: unknown) => {
      if (!(error instanceof CommandError)) throw error;
      this.#verdict.lose(`The import would fail: ${error.message}`);
    });
    await this.#verify(this.#wantedBlocks());
    const rows: [string, number, number, Counts][] = [...this.#verified]
      .toReversed()
      .map(([{ meta }, counts]) => [meta.ulid, meta.minTimeMs, meta.maxTimeMs, counts]);
    for (const { spill, log } of this.#heads) {
      const counts = { series: 0, samples: 0 };
      for (const key of spill.keys) {
        this.#job.scratch.collectGarbage();
        for (const { samples } of replayPartition(await spill.read(key))) {
          counts.series++;
          counts.samples += samples.times.length;
        }
      }
      if (counts.series > 0) rows.push(["WAL", log.minTimeMs, log.maxTimeMs, counts]);
    }
    const cells = rows.map(([name, fromMs, toMs, { series, samples }]) => [
      name,
      secondText(fromMs),
      secondText(toMs),
      String(series),
      String(samples),
    ]);
    for (const line of tableLines(COLUMNS, cells)) out(line);
    const samples = rows.reduce((sum, row) => sum + row[3].samples, 0);
    out(`Would import ${samples} samples. Nothing was uploaded.`);
    return this.#verdict.concludeDry();
  }

  async #connect(): Promise<void> {
    const { err } = this.#machine;
    await this.#job.client.connect();
    this.#queries = await this.#job.connectQueries();
    const answer = await this.#job.client.limits();
    this.#limits = "json" in answer ? TENANT_LIMITS.safeParse(answer.json).data : undefined;
    if (this.#limits === undefined) {
      const reason = "problem" in answer ? answer.problem : "they are not Muninn's";
      err(
        `warning: cannot read the tenant's limits at /api/v1/user_limits (${reason}), so check yourself that its retention keeps this history`,
      );
      if (this.#labels.has("__replica__")) {
        err(
          "warning: without the limits, the label __replica__ is kept. If the tenant has accept_ha_samples, pass --external-label=__replica__=, or this history will not join its live series",
        );
      }
      return;
    }
    const replica = replicaLabel(this.#limits, this.#labels);
    if (replica === undefined) return;
    this.#labels.delete(replica);
    err(
      `The label ${harmless(replica)} is left out, as distributors remove it from pushes. Import only one replica of the pair: the samples of both would be stored, and counted twice.`,
    );
  }

  /** Newest first, so that recent dashboards work early. */
  #wantedBlocks(): SourceBlock[] {
    const { err } = this.#machine;
    const labels = [...this.#labels].map(([name, value]) => `${name}=${JSON.stringify(value)}`);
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
    const wanted = all.filter(({ directory, meta }) => {
      const isRaw = (meta.thanos?.resolutionMs ?? 0) === 0;
      if (!isRaw) {
        this.#verdict.lose(
          `${directory} is left out: downsampled blocks cannot be uploaded, but muninn tool export converts them.`,
        );
      }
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
      } else left.push(block);
    }
    const count = blocks.length - left.length;
    if (count > 0) this.#machine.err(`Resuming: ${count} of ${blocks.length} blocks are done.`);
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
    for (const text of corrupt) this.#verdict.lose(`Left out the corrupt block ${harmless(text)}`);
    for (const head of heads) {
      const spill = new Spill(scratch);
      const log = new WalPartitions(head, spill);
      this.#heads.push({ head, spill, log });
      await log.read(this.#next(progress, logBytesOf(head)));
      if (log.doubtful > 0) this.#verdict.lose(overlapText(head, log.doubtful));
      if (log.damage !== undefined) this.#verdict.lose(damageText(head, log.damage, this.#nowMs));
      else if (log.orphans > 0) {
        this.#machine.err(
          `warning: ${log.orphans} samples of the WAL belong to no series; Prometheus drops them too when it starts`,
        );
      }
    }
    this.#checkOldest();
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
      ...this.#heads.map(({ log }) => log.minTimeMs),
    ]);
    if (oldestMs === Infinity && !this.#verdict.hasLosses) {
      throw new CommandError(
        "the source has no Prometheus blocks and no samples in a Prometheus WAL; name Prometheus' --storage.tsdb.path",
      );
    }
    const warnings = this.#limits ? limitWarnings(this.#limits, oldestMs, this.#nowMs) : [];
    for (const warning of warnings) this.#machine.err(`warning: ${warning}`);
  }

  async #upload(resume: ResumeFile): Promise<void> {
    const { client, scratch, partBytesMax } = this.#job;
    const sender = new Sender({ nowMs: this.#nowMs, partBytesMax }, scratch, client);
    const heads = this.#heads.map(({ head }) => head);
    const sizeBytes = totalBytes([...this.#verified.keys()], heads);
    const progress = new Progress("Uploading", sizeBytes, this.#machine);
    for (const { head, spill } of this.#heads) {
      const onProgress = this.#next(progress, logBytesOf(head));
      let source = 0;
      const { tally, probes } = await sender.send(this.#labels, async (splitter) => {
        const { keys } = spill;
        for (const [index, key] of keys.entries()) {
          for (const { labels, samples } of replayPartition(await spill.read(key))) {
            source += samples.times.length;
            splitter.addSamples(labels, samples);
            if (splitter.needsFlush) await splitter.flush();
          }
          onProgress((index + 1) / keys.length);
        }
      });
      this.#verdict.add({ ...tally, source }, probes);
      await spill.clear();
    }
    for (const [block, { samples }] of this.#verified) {
      const onProgress = this.#next(progress, sizeBytesOf(block));
      // The API does not carry the external labels that Thanos gives a block.
      const own = Object.entries(withoutOwnLabels(block.meta.thanos?.labels ?? {}));
      const labels = new Map([...own.filter(([, value]) => value !== ""), ...this.#labels]);
      const sent = await sender.send(labels, (splitter) => splitBlock(block, splitter, onProgress));
      const tally = { ...sent.tally, source: samples };
      this.#verdict.add(tally, sent.probes);
      // A changed retention or a later run may let the others in.
      if (sent.lastUlid !== undefined && tally.expired + tally.misdated === 0) {
        await resume.add(block, { lastUlid: sent.lastUlid, tally, probes: sent.probes.slice(-1) });
      }
    }
  }
}

function totalBytes(blocks: readonly SourceBlock[], heads: readonly SourceHead[]): number {
  return [...blocks.map(sizeBytesOf), ...heads.map(logBytesOf)].reduce((sum, it) => sum + it, 0);
}
