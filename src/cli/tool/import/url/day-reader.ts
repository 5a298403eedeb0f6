/** Reads a server a day at a time. It repeats or divides a request that fails, and passes on only complete responses. */
import { OpError } from "../../../../base/errors.ts";
import type { TimeRange } from "../../../../base/time-range.ts";
import { secondText } from "../../../../base/time-text.ts";
import type { Matcher } from "../../../../model/matchers.ts";
import type { ReadQuestion } from "../../../../wire/remote-read.ts";
import { CommandError, type CommandMachine } from "../../../command.ts";
import type { SeriesTimes } from "../block-lookup.ts";
import type { DaySplitter } from "../day-splitter.ts";
import type { Probe } from "../probes.ts";
import { RETRIES_MS } from "../upload-client.ts";
import { DAY_MS, everyName, halvesOf, type Piece, questionOf, WHOLE_DAY } from "./pieces.ts";
import { matchersOf, type Protocol } from "./protocol.ts";
import { incomplete, type SourceClient, SourceFailure } from "./source-client.ts";
import { addCounts, noCounts, type SourceCounts, type Spool } from "./spool.ts";

export interface RemoteSource {
  readonly client: SourceClient;
  readonly protocol: Protocol;
  readonly matchers: readonly Matcher[];
}

export class DayReader {
  readonly #source: RemoteSource;
  readonly #spool: Spool;
  readonly #machine: Pick<CommandMachine, "clock" | "err">;
  /** Kept from day to day, so that the source's limits are met only once. */
  readonly #pieces: Piece[] = [WHOLE_DAY];
  #failures = 0;

  constructor(source: RemoteSource, spool: Spool, machine: Pick<CommandMachine, "clock" | "err">) {
    this.#source = source;
    this.#spool = spool;
    this.#machine = machine;
  }

  /** Only for showing progress: it asks single days for their metric names, and may be misled by a gap. */
  async estimateOldestMs({ minTimeMs, maxTimeMs }: TimeRange): Promise<number> {
    const today = Math.floor(maxTimeMs / DAY_MS);
    const days = today - Math.floor(minTimeMs / DAY_MS) + 1;
    const hasNames = async (age: number): Promise<boolean> => {
      const fromMs = (today - age) * DAY_MS;
      const day = { minTimeMs: fromMs, maxTimeMs: fromMs + DAY_MS - 1 };
      return age < days && (await this.#source.client.metricNames(day).catch(() => [])).length > 0;
    };
    let age = 0;
    for (let next = 1; next < days; next *= 2) if (await hasNames(next)) age = next;
    for (let step = age >> 1; step > 0; step >>= 1) if (await hasNames(age + step)) age += step;
    return Math.max(minTimeMs, (today - age) * DAY_MS);
  }

  /** The days in `range` that may have samples, newest first. Gaps are crossed in steps that double. */
  async *days(range: TimeRange, wasEmpty: () => boolean): AsyncGenerator<TimeRange> {
    for (let maxTimeMs = range.maxTimeMs, step = 1; maxTimeMs >= range.minTimeMs;) {
      const firstDay = Math.floor(maxTimeMs / DAY_MS) - step + 1;
      const span = { minTimeMs: Math.max(range.minTimeMs, firstDay * DAY_MS), maxTimeMs };
      if (step === 1) {
        yield span;
        if (wasEmpty()) step = 2;
      } else if (await this.#isEmpty(span)) step *= 2;
      else {
        step /= 2;
        continue;
      }
      maxTimeMs = span.minTimeMs - 1;
    }
  }

  /** Without a splitter, it only counts. `check` may refuse a response before it is passed on. */
  async read(
    day: TimeRange,
    splitter: DaySplitter | undefined,
    onProgress: (share: number) => void,
    check?: (examples: readonly SeriesTimes[]) => Promise<void>,
  ): Promise<SourceCounts> {
    const pieces = this.#pieces;
    const sum = noCounts();
    let names: string[] | undefined;
    for (let at = 0; at < pieces.length;) {
      const piece = pieces[at] as Piece;
      const question = questionOf(piece, day, this.#source.matchers);
      try {
        names ??= await this.#source.client.metricNames(day);
        await this.#spool.clear();
        if (question !== undefined) await this.#fetch(question);
      } catch (error) {
        const halves = halvesOf(piece, names ?? []);
        const isDivided = await this.#recover(error, question ?? day, halves !== undefined);
        if (isDivided && halves) pieces.splice(at, 1, halves[0], halves[1]);
        continue;
      }
      this.#failures = 0;
      await check?.(this.#spool.examples);
      const done = at++;
      const counts = await this.#spool.replay(splitter, (share) =>
        onProgress((done + share) / pieces.length),
      );
      addCounts(sum, counts);
    }
    await this.#spool.clear();
    return sum;
  }

  /** The samples in a range of any length, by one request. Undefined: the source does not say for certain. */
  async count(range: TimeRange): Promise<number | undefined> {
    if (range.minTimeMs > range.maxTimeMs) return 0;
    try {
      await this.#fetch({ ...range, matchers: everyName(this.#source.matchers) });
      return (await this.#spool.replay(undefined, () => undefined)).samples;
    } catch (error) {
      if (failureOf(error) === undefined) throw error;
      return undefined;
    } finally {
      await this.#spool.clear();
    }
  }

  /** Whether the source has a sample like the probe's last. False also if it does not say for certain. */
  async has({ labels, times }: Probe): Promise<boolean> {
    const timeMs = times.at(-1) as number;
    const matchers = [...everyName(this.#source.matchers), ...matchersOf(labels)];
    try {
      await this.#fetch({ minTimeMs: timeMs, maxTimeMs: timeMs, matchers });
      return this.#spool.examples.length > 0;
    } catch (error) {
      if (failureOf(error) === undefined) throw error;
      return false;
    } finally {
      await this.#spool.clear();
    }
  }

  async #fetch(question: ReadQuestion): Promise<void> {
    await this.#source.protocol.read(question, async (series) => {
      await this.#spool.add(series, question);
      return true;
    });
  }

  /** False also if the source does not say for certain. */
  async #isEmpty(span: TimeRange): Promise<boolean> {
    const { client, protocol, matchers } = this.#source;
    let isEmpty = true;
    try {
      await protocol.read({ ...span, matchers: everyName(matchers) }, async ([first]) => {
        isEmpty &&= first === undefined;
        return isEmpty;
      });
      // It throws if the source warns.
      if (isEmpty) await client.metricNames(span);
      return isEmpty;
    } catch (error) {
      if (failureOf(error) === undefined) throw error;
      return false;
    }
  }

  /** Waits if that may help. Returns whether to divide the request, and throws if nothing helps. */
  async #recover(error: unknown, range: TimeRange, isDivisible: boolean): Promise<boolean> {
    const { clock, err } = this.#machine;
    const failure = failureOf(error);
    if (failure === undefined) throw error;
    const message = `cannot read ${secondText(range.minTimeMs)} to ${secondText(range.maxTimeMs)} from ${this.#source.client.url}: ${failure.message}`;
    if (
      isDivisible &&
      failure.cure !== "later" &&
      (failure.cure === "smaller" || this.#failures > 0)
    ) {
      err(`Dividing the request: ${message}`);
      return true;
    }
    const delayMs = failure.cure === "smaller" ? undefined : RETRIES_MS[this.#failures++];
    if (delayMs === undefined) {
      throw new CommandError(
        `${message}\nIf that is a limit of the source, raise it, or import a part at a time with --match.`,
      );
    }
    err(`Retrying in ${delayMs / 1000}s: ${message}`);
    await new Promise<void>((resolve) => clock.after(delayMs, () => resolve()));
    return false;
  }
}

function failureOf(error: unknown): SourceFailure | undefined {
  if (error instanceof SourceFailure) return error;
  // A response that cannot be decoded.
  return error instanceof OpError && error.code === "corruption"
    ? incomplete(error.message)
    : undefined;
}
