/**
 * VictoriaMetrics rounds fractions to about 12 digits. Senders that wrote to it and to Muninn gave the tenant the exact ones, and a
 * merge would take now one value and now the other. An idle counter would then seem to fall, which `rate` takes for a reset.
 */
import { maxOf } from "../../../../base/arrays.ts";
import type { TimeRange } from "../../../../base/time-range.ts";
import type { Labels } from "../../../../model/labels.ts";
import type { Samples } from "../../../../tsdb/block/sample-codec.ts";
import { CommandError, type CommandMachine } from "../../../command.ts";
import type { ExternalLabels } from "../external-labels.ts";
import type { QueryClient, Stored } from "../query-client.ts";
import { withExternal } from "../replica-check.ts";
import { DAY_MS } from "./pieces.ts";

/** Relative to the largest value, since neighbours share an exponent. */
const ERROR_MAX = 1e-11;
/** From here on, a value that was rounded may look like an integer. */
const ROUNDED_INTEGER_MIN = 1e11;
/** A sender has a queue for each server, and retries within this time. */
const IN_FLIGHT_MS = 60_000;
/** For a sender that is behind, and catches up. */
const WAIT_MS_MAX = 15 * 60_000;
const POLL_MS = 1_000;

type Machine = Pick<CommandMachine, "clock" | "err">;

export interface Rounded {
  readonly labels: Labels;
  readonly samples: Samples;
}

export class ExactValues {
  readonly #queries: QueryClient;
  readonly #external: ExternalLabels;
  readonly #machine: Machine;
  readonly #beganMs: number;
  #dayMs = Number.NaN;
  #hasDay = false;
  /** On the monotonic clock, and for all series together. */
  #wait: { readonly sinceMs: number; untilMs: number } | undefined;

  constructor(queries: QueryClient, external: ExternalLabels, machine: Machine) {
    this.#queries = queries;
    this.#external = external;
    this.#machine = machine;
    this.#beganMs = machine.clock.nowMs();
  }

  /**
   * Replaces rounded values in place. `range` has the samples, and lies within one day unless it is in the future. Returns how many
   * stay rounded although a sender may yet deliver them.
   */
  async restore(all: readonly Rounded[], range: TimeRange): Promise<number> {
    const wanted = all.filter((series) => lastRoundedMs(series) <= this.#beganMs);
    const behind = await this.#restore(wanted, range);
    const isRecent = ([series]: [Rounded, number]): boolean => this.#isRecent(series);
    let late = new Map(behind.entries().filter(isRecent));
    const undelivered = roundedAfter(behind) - roundedAfter(late);
    while (late.size > 0 && (await this.#pause())) {
      const before = late;
      this.#dayMs = Number.NaN;
      late = await this.#restore([...before.keys()], range);
      const hasAdvanced = ([series, newestMs]: [Rounded, number]): boolean =>
        (late.get(series) ?? Infinity) > newestMs;
      if (before.entries().some(hasAdvanced)) this.#prolong();
    }
    return undelivered + roundedAfter(late);
  }

  #isRecent(series: Rounded): boolean {
    return lastRoundedMs(series) > this.#beganMs - IN_FLIGHT_MS;
  }

  /** Returns the series whose last samples a sender may still have, with the time of the tenant's newest. */
  async #restore(all: readonly Rounded[], range: TimeRange): Promise<Map<Rounded, number>> {
    const stored =
      all.length > 0 && (await this.#mayHaveDay(range)) ? await this.#read(all, range) : [];
    const late = new Map<Rounded, number>();
    for (const [i, series] of all.entries()) {
      const exact = stored[i] ?? NOTHING;
      if (exact.size > 0) replaceRounded(series.samples, exact);
      // Of an older series that the tenant lacks, nothing suggests a sender.
      if (exact.size === 0 && !this.#isRecent(series)) continue;
      const newestMs = maxOf(exact.keys());
      if (newestMs < lastRoundedMs(series)) late.set(series, newestMs);
    }
    return late;
  }

  /** False: the wait is over. */
  async #pause(): Promise<boolean> {
    const { clock, err } = this.#machine;
    const nowMs = clock.monotonicMs();
    if (this.#wait === undefined) {
      err(
        "Waiting for senders to deliver the exact values of the newest samples, or for a minute in which none arrive.",
      );
      this.#wait = { sinceMs: nowMs, untilMs: nowMs + IN_FLIGHT_MS };
    }
    if (nowMs >= this.#wait.untilMs) return false;
    await new Promise<void>((resolve) => clock.after(POLL_MS, () => resolve()));
    return true;
  }

  #prolong(): void {
    if (this.#wait === undefined) return;
    const untilMs = this.#machine.clock.monotonicMs() + IN_FLIGHT_MS;
    this.#wait.untilMs = Math.min(untilMs, this.#wait.sinceMs + WAIT_MS_MAX);
  }

  async #mayHaveDay({ minTimeMs }: TimeRange): Promise<boolean> {
    const dayMs = minTimeMs - (minTimeMs % DAY_MS);
    if (dayMs !== this.#dayMs) {
      // Asked before this import has uploaded any of the day.
      const day = { minTimeMs: dayMs, maxTimeMs: dayMs + DAY_MS - 1 };
      [this.#dayMs, this.#hasDay] = [dayMs, await this.#queries.mayHaveSeries(day)];
    }
    return this.#hasDay;
  }

  async #read(all: readonly Rounded[], range: TimeRange): Promise<(Stored | undefined)[]> {
    const full = all.map(({ labels }) => ({ labels: withExternal(labels, this.#external) }));
    const found = await this.#queries.readAll(full, range);
    if (!("problem" in found)) return full.map((series) => found.get(series));
    throw new CommandError(
      `cannot tell whether the tenant has the source's exact values, because ${found.problem}`,
    );
  }
}

const NOTHING: Stored = new Map();

function mayBeRounded(value: number): boolean {
  return Number.isFinite(value) && (value % 1 !== 0 || Math.abs(value) >= ROUNDED_INTEGER_MIN);
}

/** NaN if it has no such value. */
function lastRoundedMs({ samples }: Rounded): number {
  return samples.times[samples.values.findLastIndex(mayBeRounded)] ?? Number.NaN;
}

/** `newest`: the time of the tenant's newest sample of each series. */
function roundedAfter(newest: ReadonlyMap<Rounded, number>): number {
  let count = 0;
  for (const [{ samples }, newestMs] of newest) {
    for (let i = samples.times.length - 1; (samples.times[i] as number) > newestMs; i--) {
      if (mayBeRounded(samples.values[i] as number)) count++;
    }
  }
  return count;
}

function replaceRounded({ times, values }: Samples, stored: Stored): void {
  let largest = 0;
  for (const value of values)
    if (Number.isFinite(value)) largest = Math.max(largest, Math.abs(value));
  // For the scrapes of an idle counter that only the source has.
  const exactOf = new Map<number, number>();
  const unmatched: number[] = [];
  for (const [i, value] of values.entries()) {
    const exact = stored.get(times[i] as number) ?? Number.NaN;
    const error = Math.abs(exact - value);
    if (error <= ERROR_MAX * Math.abs(value)) exactOf.set(value, exact);
    if (error <= ERROR_MAX * largest) values[i] = exact;
    else unmatched.push(i);
  }
  for (const i of unmatched) {
    const exact = exactOf.get(values[i] as number);
    if (exact !== undefined) values[i] = exact;
  }
}
