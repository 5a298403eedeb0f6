/**
 * VictoriaMetrics rounds fractions to about 12 digits. Senders that wrote to it and to Muninn gave the tenant the exact ones, and a
 * merge would take now one value and now the other. An idle counter would then seem to fall, which `rate` takes for a reset.
 */
import type { TimeRange } from "../../../../base/time-range.ts";
import { formatLabels, type Labels } from "../../../../model/labels.ts";
import type { Samples } from "../../../../tsdb/block/sample-codec.ts";
import { CommandError } from "../../../command.ts";
import { harmless } from "../../table.ts";
import type { ExternalLabels } from "../external-labels.ts";
import type { QueryClient, Stored } from "../query-client.ts";
import { withExternal } from "../replica-check.ts";
import { DAY_MS } from "./pieces.ts";

/** Relative to the largest value, since neighbours share an exponent. */
const ERROR_MAX = 1e-11;

export class ExactValues {
  readonly #queries: QueryClient;
  readonly #external: ExternalLabels;
  #dayMs = Number.NaN;
  #hasDay = false;

  constructor(queries: QueryClient, external: ExternalLabels) {
    this.#queries = queries;
    this.#external = external;
  }

  /** Replaces rounded values in place. `range` lies within one day, and has the samples. */
  async restore(labels: Labels, samples: Samples, range: TimeRange): Promise<void> {
    const dayMs = range.minTimeMs - (range.minTimeMs % DAY_MS);
    if (dayMs !== this.#dayMs) {
      // Asked before this import has uploaded any of the day.
      const day = { minTimeMs: dayMs, maxTimeMs: dayMs + DAY_MS - 1 };
      [this.#dayMs, this.#hasDay] = [dayMs, await this.#queries.mayHaveSeries(day)];
    }
    if (!this.#hasDay || !samples.values.some((value) => Math.abs(value % 1) > 0)) return;
    const full = withExternal(labels, this.#external);
    const stored = await this.#queries.read(full, range);
    if ("problem" in stored) {
      throw new CommandError(
        `cannot tell whether the tenant has the exact values of ${harmless(formatLabels(full))}, because the query fails: ${stored.problem}`,
      );
    }
    replaceRounded(samples, stored);
  }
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
