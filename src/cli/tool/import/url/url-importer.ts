/** Imports from a server, newest day first, so that recent dashboards work early. */
import { maxOf, minOf } from "../../../../base/arrays.ts";
import type { TimeRange } from "../../../../base/time-range.ts";
import { secondText } from "../../../../base/time-text.ts";
import { CommandError, type CommandMachine, type ExitCode } from "../../../command.ts";
import { harmless } from "../../table.ts";
import type { SeriesTimes } from "../block-lookup.ts";
import { connect, type Destination } from "../destination.ts";
import { dryUploads } from "../dry-uploads.ts";
import type { ImportJob } from "../importer.ts";
import { probesToResume } from "../probes.ts";
import { Progress } from "../progress.ts";
import { refuseStoredReplica, withExternal } from "../replica-check.ts";
import { ResumeFile } from "../resume-file.ts";
import { Sender } from "../sender.ts";
import { StoredValues } from "../stored-values.ts";
import { expiryMs, limitWarnings, pairLabels } from "../tenant-limits.ts";
import { Verdict } from "../verdict.ts";
import { DayReader } from "./day-reader.ts";
import { ExactValues } from "./exact-values.ts";
import { DAY_MS } from "./pieces.ts";
import { SeriesLabels } from "./series-labels.ts";
import { addCounts, noCounts, type SourceCounts, Spool } from "./spool.ts";
import type { UrlSource } from "./url-source.ts";

const REPEATED = "that the source has twice";
/** Samples up to this far ahead are those of a source that is still written to, and whose clock may differ. */
const AHEAD_MS_MAX = 5 * 60_000;
/** A source that refuses one request for all times outside the import is asked for the nearest, a few days at a time. */
const NEAREST_MS = 3650 * DAY_MS;

interface UrlJob extends Omit<ImportJob, "sources"> {
  readonly source: UrlSource;
}

type OnProgress = (share: number) => void;

export class UrlImporter {
  readonly #job: UrlJob;
  readonly #machine: CommandMachine;
  readonly #verdict: Verdict;
  readonly #nowMs: number;
  readonly #range: TimeRange;
  readonly #destination: Destination;
  readonly #labels: SeriesLabels;
  readonly #spool: Spool;
  readonly #reader: DayReader;
  readonly #sender: Sender;
  readonly #resume: ResumeFile;
  readonly #counts = noCounts();

  static async run(job: UrlJob, machine: CommandMachine): Promise<ExitCode> {
    const importer = new UrlImporter(job, await connect(job, machine), machine);
    try {
      return await importer.#run();
    } finally {
      await importer.#spool.clear();
    }
  }

  private constructor(job: UrlJob, destination: Destination, machine: CommandMachine) {
    const { source, scratch, client, partBytesMax } = job;
    const { queries, limits, labels } = destination;
    this.#job = job;
    this.#machine = machine;
    this.#verdict = new Verdict(machine);
    this.#destination = destination;
    this.#nowMs = machine.clock.nowMs() + 1;
    this.#range = {
      minTimeMs: Math.max(source.range.minTimeMs, 0),
      maxTimeMs: Math.min(source.range.maxTimeMs, this.#nowMs - 1),
    };
    this.#labels = new SeriesLabels(job, limits && pairLabels(limits));
    const exact = source.roundsValues ? new ExactValues(queries, labels, machine) : undefined;
    this.#spool = new Spool(scratch, this.#labels, exact);
    this.#reader = new DayReader(source, this.#spool, machine);
    const target = { queries, limits, nowMs: this.#nowMs };
    const stored = new StoredValues(target);
    const uploads = job.isDryRun ? dryUploads(client, target) : client;
    this.#sender = new Sender({ nowMs: this.#nowMs, partBytesMax }, scratch, uploads, stored);
    const identity = [job.identity, client.url, [...labels], [...job.removedLabels]];
    this.#resume = new ResumeFile(machine.fileSystem, job.workDirectory, identity);
  }

  async #run(): Promise<ExitCode> {
    const { out, err } = this.#machine;
    const { queries, limits } = this.#destination;
    await this.#resume.load();
    const { samples, oldestMs } = await this.#readDays();
    const end = secondText(this.#range.maxTimeMs);
    if (samples === 0) {
      throw new CommandError(
        `${this.#job.source.client.url} returned no samples up to ${end}; check --source-tenant, --match, --start and --end`,
      );
    }
    await this.#countMisdated();
    const warnings = limits ? limitWarnings(limits, oldestMs, this.#nowMs) : [];
    for (const warning of warnings) err(`warning: ${warning}`);
    for (const [cluster, replica] of this.#labels.replicas) {
      err(
        harmless(
          `The label of the replica ${replica} of ${cluster} is left out, as distributors remove it from pushes.`,
        ),
      );
    }
    this.#reportChanged();
    const isPart = this.#job.source.matchers.length > 0 || this.#range.minTimeMs > 0;
    out(
      `The source returned ${isPart ? "the selected " : ""}samples from the day of ${secondText(oldestMs).slice(0, 10)} to ${end}. If remote_write begins after that, import again to close the gap.`,
    );
    const target = { queries, limits, nowMs: this.#nowMs };
    if (this.#job.isDryRun) return this.#verdict.concludeDry(target);
    await this.#resume.discard();
    return await this.#verdict.conclude(target);
  }

  #reportChanged(): void {
    const { conflicting, undelivered, renamed, renamedExample = "" } = this.#counts;
    if (conflicting > 0) {
      this.#verdict.lose(
        `Left out ${conflicting} samples that have the series and time of another, but a different value. The largest value was kept.`,
      );
    }
    if (renamed > 0) {
      this.#verdict.lose(
        `${renamed} samples are of series whose labels are not UTF-8, such as ${harmless(renamedExample)}.\nThose bytes became U+FFFD, so series that differ only in them are merged.`,
      );
    }
    // No loss, since the source has nothing better.
    if (undelivered > 0) {
      this.#machine.out(
        `${undelivered} samples keep VictoriaMetrics' rounding, because no sender had delivered them to the tenant. If one still does, queries may return either value.`,
      );
    }
  }

  async #readDays(): Promise<{ readonly samples: number; readonly oldestMs: number }> {
    const range = this.#range;
    const totalMs = range.maxTimeMs + 1 - (await this.#reader.estimateOldestMs(range));
    const size = `about ${Math.ceil(totalMs / DAY_MS)} days`;
    const progress = new Progress("Importing", totalMs, this.#machine, size);
    const found = { samples: 0, oldestMs: Infinity };
    let [doneFromMs, wasEmpty] = [range.maxTimeMs + 1, false];
    try {
      for await (const day of this.#reader.days(range, () => wasEmpty)) {
        const onProgress = progress.next(doneFromMs - day.minTimeMs);
        doneFromMs = day.minTimeMs;
        const samples = (await this.#resumed(day)) ?? (await this.#readDay(day, onProgress));
        onProgress(1);
        wasEmpty = samples === 0;
        found.samples += samples;
        if (!wasEmpty) found.oldestMs = day.minTimeMs;
      }
    } catch (error) {
      if (!this.#job.isDryRun)
        this.#machine.err(
          "The import has stopped. Once the cause is fixed, the same command resumes it.",
        );
      throw error;
    }
    return found;
  }

  /** Muninn stores no samples in the future or before 1970, but some sources do. */
  async #countMisdated(): Promise<void> {
    const fromMs = this.#machine.clock.nowMs() + AHEAD_MS_MAX;
    const future = await this.#count("in the future", fromMs, 1);
    if (future > 0) {
      this.#verdict.lose(
        `Left out ${future} samples that are after ${secondText(fromMs)}. Import again when their time has come.`,
      );
    }
    const past = await this.#count("before 1970", -1, -1);
    if (past > 0) this.#verdict.lose(`Left out ${past} samples that are before 1970.`);
  }

  /** The selected samples from `edgeMs` on in one direction. */
  async #count(when: string, edgeMs: number, direction: 1 | -1): Promise<number> {
    const { range, protocol } = this.#job.source;
    const within = (lengthMs: number): TimeRange => {
      const ends = [edgeMs, edgeMs + direction * lengthMs];
      return {
        minTimeMs: Math.max(range.minTimeMs, protocol.times.minTimeMs, minOf(ends)),
        maxTimeMs: Math.min(range.maxTimeMs, protocol.times.maxTimeMs, maxOf(ends)),
      };
    };
    const all = await this.#reader.count(within(Infinity));
    if (all !== undefined) return all;
    let [sum, last] = [0, 0];
    try {
      for await (const day of this.#reader.days(within(NEAREST_MS), () => last === 0)) {
        last = (await this.#reader.read(day, undefined, () => undefined)).samples;
        sum += last;
      }
    } catch (error) {
      // A source may refuse such times.
      if (!(error instanceof CommandError)) throw error;
      this.#machine.err(`warning: samples ${when} were not counted: ${error.message}`);
    }
    return sum;
  }

  /** The day's samples, if an interrupted import has finished it. */
  async #resumed(day: TimeRange): Promise<number | undefined> {
    const finished = this.#job.isDryRun ? undefined : this.#resume.get(keyOf(day));
    if (finished === undefined || !(await this.#job.client.has(finished.lastUlid)))
      return undefined;
    const { tally, probes, repeated = 0 } = finished;
    // The URL may lead to another server by now, as a forwarded port does.
    const probe = probes.find(({ times }) => times.length > 0);
    if (probe !== undefined && !(await this.#reader.has(probe))) return undefined;
    this.#machine.err(`Resuming: ${secondText(day.minTimeMs).slice(0, 10)} is done.`);
    this.#verdict.add({ ...tally, uploaded: 0, present: tally.uploaded + tally.present }, probes);
    this.#verdict.skip(REPEATED, repeated);
    return tally.source;
  }

  /** Returns the number of distinct samples. */
  async #readDay(day: TimeRange, onProgress: OnProgress): Promise<number> {
    const { limits, labels } = this.#destination;
    const isExpired = limits !== undefined && day.maxTimeMs + 1 < expiryMs(limits, this.#nowMs);
    const check = (examples: readonly SeriesTimes[]) => this.#refuseReplica(examples);
    if (isExpired) {
      const source = this.#distinct(await this.#reader.read(day, undefined, onProgress));
      this.#verdict.add({ source, expired: source });
      return source;
    }
    let counts = noCounts();
    const { lastUlid, probes, losses, ...sent } = await this.#sender.send(
      labels,
      async (splitter) => {
        counts = await this.#reader.read(day, splitter, onProgress, check);
      },
    );
    const tally = { ...sent.tally, source: this.#distinct(counts) };
    this.#verdict.add(tally, probes);
    for (const loss of losses) this.#verdict.lose(loss);
    // A recent day may still get late samples, and a loss must be reported again.
    const isFinal =
      day.maxTimeMs < this.#nowMs - DAY_MS &&
      tally.expired + counts.conflicting + counts.undelivered + counts.renamed + losses.length ===
        0;
    if (lastUlid !== undefined && isFinal && !this.#job.isDryRun) {
      const { repeated } = counts;
      await this.#resume.add(keyOf(day), {
        lastUlid,
        tally,
        probes: probesToResume(probes),
        repeated,
      });
    }
    return tally.source;
  }

  async #refuseReplica(examples: readonly SeriesTimes[]): Promise<void> {
    const { queries, labels: external } = this.#destination;
    if (this.#job.allowsOverlap) return;
    for (const { labels, times } of examples) {
      const series = { labels: withExternal(labels, external), times };
      await refuseStoredReplica(this.#job.source.client.url, series, queries);
    }
  }

  #distinct(counts: SourceCounts): number {
    const { samples, repeated, conflicting } = counts;
    this.#verdict.skip(REPEATED, repeated);
    addCounts(this.#counts, counts);
    return samples - repeated - conflicting;
  }
}

function keyOf({ minTimeMs, maxTimeMs }: TimeRange): string {
  return `${minTimeMs} ${maxTimeMs}`;
}
