/** Checks that what a range function makes of downsampled data is within the plan's tolerance of the raw result. */

import type { QueryKernel, Windows } from "../../../kernel/host/query-kernel.ts";
import { type LabelMapper, type LabelSet, NO_LABELS } from "../../engine/label-table.ts";
import type { SeriesReader } from "../../engine/set-reader.ts";
import { hasHistograms, hasWindows, rangeSpans, readSpans } from "./read-spans.ts";

/** Not a failure: the querier selects again at a finer resolution. */
export class NeedsFinerData extends Error {}

/** The error allowed for the results of one call: per series, or per group if they are summed. */
export class ErrorBudget {
  readonly #tolerance: number;
  readonly #groupOf: LabelMapper | undefined;
  /** Allowed minus possible error, by group and step. */
  readonly #slack = new Map<LabelSet, Float64Array>();

  /** `groupOf`: the keys of the sum, if there is one. */
  constructor(tolerance: number, groupOf: LabelMapper | undefined) {
    this.#tolerance = tolerance;
    this.#groupOf = groupOf;
  }

  /** `errors`: how far each value may be from the raw one. */
  add(labels: LabelSet, { values, presence }: QueryKernel, errors: Float64Array): void {
    const key = this.#groupOf?.(labels) ?? NO_LABELS;
    const slack = this.#slack.get(key) ?? new Float64Array(values.length);
    this.#slack.set(key, slack);
    for (let s = 0; s < slack.length; s++) {
      const error = errors[s]!;
      if (presence[s] === 1) slack[s]! += this.#tolerance * (values[s]! - error) - error;
    }
    if (this.#groupOf === undefined) this.check();
  }

  /** Call after the last series. */
  check(): void {
    for (const slack of this.#slack.values()) {
      if (slack.some((left) => left < 0)) throw new NeedsFinerData("the error may be too large");
    }
    this.#slack.clear();
  }
}

/** Counts, sums, minima and maxima are exact if every range consists of whole windows. Throws NeedsFinerData otherwise. */
export function checkWholeWindows(
  kernel: QueryKernel,
  reader: SeriesReader,
  series: number,
  windows: Windows,
  steps: number,
): void {
  const { firstEndMs, endStepMs, rangeMs } = windows;
  const { resolutionMs } = reader;
  if ([firstEndMs, rangeMs, steps > 1 ? endStepMs : 0].some((ms) => ms % resolutionMs !== 0)) {
    throw new NeedsFinerData("a range ends inside a window");
  }
  const request = { ...rangeSpans(windows, steps), needsGrowth: false };
  for (const member of reader.members(series)) {
    // Histograms are never downsampled.
    if (hasHistograms(reader.set, member, request) && !hasWindows(reader.set, member)) continue;
    const found = readSpans(kernel, reader.set, member, request);
    if (found === undefined || found.isEstimated) throw new NeedsFinerData("there are no spans");
    for (const span of found.spans) {
      // Sums that cancel depend on the order of their terms.
      if (span.isIrregular) throw new NeedsFinerData("values are negative or not finite");
      // Windows are closed on the left and ranges on the right, so a sample on the boundary is counted on the wrong side.
      if (request.endOf(span.firstMs) === span.firstMs && !found.raw.has(span)) {
        throw new NeedsFinerData("a sample lies on the end of a range");
      }
    }
  }
}
