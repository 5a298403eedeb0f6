/**
 * Decides whether an import has succeeded. Each sample of the source is stored by the server, or counted under a reason;
 * and queries return what was stored.
 */
import { secondText } from "../../../base/time-text.ts";
import { labelValue, METRIC_NAME } from "../../../model/labels.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import type { Probe } from "./probes.ts";
import type { QueryClient } from "./query-client.ts";
import { readBack } from "./read-back.ts";
import { addTally, emptyTally, type Tally } from "./resume-file.ts";
import { queryableSinceMs, type TenantLimits } from "./tenant-limits.ts";

/** Beyond this they are thinned evenly, so that memory does not grow with the history. */
const PROBES_MAX = 2048;

export interface Target {
  readonly queries: QueryClient;
  readonly limits: TenantLimits | undefined;
  /** As the Sender has it. */
  readonly nowMs: number;
}

type Machine = Pick<CommandMachine, "clock" | "out" | "err">;

export class Verdict {
  readonly #machine: Machine;
  readonly #tally = emptyTally();
  readonly #skipped = new Map<string, number>();
  readonly #losses: string[] = [];
  /** These metrics have series with hidden labels, in any of the blocks. */
  readonly #joined = new Set<string>();
  #probes: Probe[] = [];
  #probesSeen = 0;
  #stride = 1;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  get hasLosses(): boolean {
    return this.#losses.length > 0;
  }

  /** `tally.source` must be counted by the reader of the source, apart from what the Sender was given. */
  add(tally: Partial<Tally>, probes: readonly Probe[] = []): void {
    addTally(this.#tally, { ...emptyTally(), ...tally });
    for (const probe of probes) {
      if (probe.times.length === 0) {
        this.#joined.add(labelValue(probe.labels, METRIC_NAME));
        continue;
      }
      if (this.#probesSeen++ % this.#stride === 0) this.#probes.push(probe);
      if (this.#probes.length <= PROBES_MAX) continue;
      this.#probes = this.#probes.filter((_, i) => i % 2 === 0);
      this.#stride *= 2;
    }
  }

  /** Samples outside `tally.source` whose absence is no loss. `reason` continues "Left out 3 samples". */
  skip(reason: string, samples: number): void {
    if (samples > 0) this.#skipped.set(reason, (this.#skipped.get(reason) ?? 0) + samples);
  }

  /** Prints the first line now and the whole text at the end. The exit status becomes 1. */
  lose(text: string): void {
    this.#losses.push(text);
    this.#machine.err(`warning: ${text.split("\n")[0]}`);
  }

  /** Ends a dry run, with the exit status that the import would have. */
  concludeDry({ nowMs }: Target): ExitCode {
    this.#noteMisdated(nowMs);
    this.#printSkipped();
    this.#machine.out(`Would import ${this.#samples} samples. Nothing was uploaded.`);
    return this.#end(this.#samples > 0);
  }

  get #samples(): number {
    const { source, duplicate, misdated, expired } = this.#tally;
    return source - duplicate - misdated - expired;
  }

  #noteMisdated(nowMs: number): void {
    const { misdated } = this.#tally;
    if (misdated === 0) return;
    this.#losses.push(
      `Left out ${misdated} samples that are before 1970 or after ${secondText(nowMs)}. Import again when their time has come.`,
    );
  }

  /** Compares the counts, reads the data back and prints the result. */
  async conclude(target: Target): Promise<ExitCode> {
    const { out, err } = this.#machine;
    const { expired, uncounted } = this.#tally;
    this.#noteMisdated(target.nowMs);
    const isValidated = target.limits?.compactor_block_upload_validation_enabled ?? true;
    const isCounted = isValidated && uncounted === 0;
    if (!this.#compare(isCounted)) return this.#end(false);
    const read = await this.#readBack(target);
    if (read === "failed") return this.#end(false);
    const except = expired > 0 ? `, except for ${expired} samples older than the retention` : "";
    const unread = read === "skipped" ? ", but nothing was read back" : "";
    if (this.hasLosses)
      out("The import is incomplete: some samples were left out, or could not be checked.");
    else if (isCounted) out(`The counts match${except}${unread}.`);
    if (!isCounted) {
      err(
        `warning: the counts were not compared, because ${isValidated ? "the server is older than this tool" : "compactor_block_upload_validation_enabled is off"}`,
      );
    }
    return this.#end(true);
  }

  #compare(isCounted: boolean): boolean {
    const { out, err } = this.#machine;
    const { duplicate, conflicting, uploaded, present } = this.#tally;
    const { sentSeries, storedSeries, storedSamples } = this.#tally;
    out(
      `Uploaded ${formatNumberOf(uploaded, "block", "blocks")}; the server had ${present} more already.`,
    );
    this.#printSkipped();
    if (duplicate > conflicting) {
      out(
        `Merged ${duplicate - conflicting} samples of series that the external labels made equal.`,
      );
    }
    const samples = this.#samples;
    if (samples === 0) {
      err("Nothing was imported.");
      return false;
    }
    out(`Source: ${sentSeries} series (counted in each block), ${samples} samples.`);
    if (isCounted) out(`Server: ${storedSeries} series, ${storedSamples} samples.`);
    if (sentSeries === storedSeries && samples === storedSamples) return true;
    err("The counts differ. Keep the source, and look for the cause in the compactor's log.");
    return false;
  }

  #printSkipped(): void {
    const { expired } = this.#tally;
    const all = new Map(this.#skipped).set("that are older than the retention period", expired);
    for (const [reason, samples] of all) {
      if (samples > 0) this.#machine.out(`Left out ${samples} samples ${reason}.`);
    }
  }

  async #readBack({ queries, limits }: Target): Promise<"done" | "skipped" | "failed"> {
    const { out, err, clock } = this.#machine;
    const fromMs = (): number => (limits ? queryableSinceMs(limits, clock.nowMs()) : -Infinity);
    const probes = this.#probes.filter(
      ({ labels }) => !this.#joined.has(labelValue(labels, METRIC_NAME)),
    );
    const read = await readBack(queries, probes, fromMs, this.#machine);
    if ("problem" in read) {
      err(`Queries do not return what was imported: ${read.problem}. Keep the source.`);
      return "failed";
    }
    if (read.samples === 0) {
      err(
        probes.length === 0 && this.#joined.size > 0
          ? "warning: nothing was read back, because queries join the imported series with their corrections or start times"
          : "warning: retention or max_query_lookback keeps queries from the imported samples",
      );
      return "skipped";
    }
    out(
      `Queries return the ${read.samples} samples of the ${read.chunks} chunks that were read back.`,
    );
    return "done";
  }

  #end(isEqual: boolean): ExitCode {
    for (const loss of this.#losses) this.#machine.err(loss);
    return isEqual && !this.hasLosses ? EXIT.ok : EXIT.refused;
  }
}
