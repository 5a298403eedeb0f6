/**
 * Release 0.5.0 gave many resources another `instance`. When such a process first reaches this release, its former series end and its
 * counters get no second zero, so nothing counts twice (docs/internals/decisions/0033-otlp-identity.md).
 */
import { minOf } from "../../base/arrays.ts";
import { START_AGE_MAX_MS } from "../../kernel/layout/intake-control.ts";
import { STALE_BITS } from "../../wire/histogram.ts";
import { byProcess, processKey } from "./new-counters.ts";
import { type ListedSeries, writeSample } from "./series.ts";
import {
  bodyOf,
  type Destination,
  type StoredSamplesDependencies,
  storedOf,
} from "./stored-samples.ts";
import type { List, ResourceExport } from "./translate.ts";

export interface FormerEnds {
  /** It is a remote write request with stale markers. */
  readonly markers: Buffer;
  /** They are the numbers of the points whose totals are stored already. */
  readonly continued: readonly number[];
}

/** After this long, a former series is beyond the default lookback, and its process is too old for a zero. */
const OVERLAP_MS = START_AGE_MAX_MS;

export class FormerSeries {
  readonly #deps: StoredSamplesDependencies;
  readonly #sinceFormerMs: () => number;
  /** They are the processes that have no former series. */
  readonly #unknown = byProcess();

  /** `sinceFormerMs` says how long ago release 0.5.0 may have stored points. */
  constructor(deps: StoredSamplesDependencies, sinceFormerMs: () => number) {
    this.#deps = deps;
    this.#sinceFormerMs = sinceFormerMs;
  }

  async ends(
    to: Destination,
    exports: readonly ResourceExport[],
    list: List,
  ): Promise<FormerEnds | undefined> {
    if (this.#sinceFormerMs() > OVERLAP_MS) {
      if (this.#unknown.size > 0) this.#unknown.clear();
      return undefined;
    }
    const due = exports.filter((one) => one.isRenamed && !this.#unknown.has(processKey(to, one)));
    if (due.length === 0) return undefined;
    const resources = new Set(due.map(({ resource }) => resource));
    const isDue = ({ resource }: ListedSeries): boolean => resources.has(resource);
    const series = (await list("former")).filter(isDue);
    const fromMs = minOf(series.map(({ timeMs }) => timeMs)) - OVERLAP_MS;
    const stored = await storedOf(this.#deps, to, series, fromMs);
    const lastMsOf = (one: ListedSeries): number =>
      Number(stored.get(one)?.last?.time ?? -Infinity);
    let known = series.filter((one) => lastMsOf(one) >= one.timeMs - OVERLAP_MS);
    if (known.length > 0) {
      // A series goes on if relabelling or `extra_label` replaces its `instance`.
      const current = await storedOf(this.#deps, to, (await list("current")).filter(isDue), fromMs);
      if (current.size === 0) return undefined;
      const ids = new Set(current.values().map(({ id }) => id));
      known = known.filter((one) => !ids.has(stored.get(one)?.id ?? ""));
    }
    const ofKnown = new Set(known.map(({ resource }) => resource));
    for (const one of due)
      if (stored.size > 0 && !ofKnown.has(one.resource)) this.#unknown.set(processKey(to, one), 1);
    const open = known.filter((one) => stored.get(one)?.last?.bits !== STALE_BITS);
    return {
      // A retry of what the former release has stored ends its series just after it.
      markers: bodyOf(open, (out, one) =>
        writeSample(out, Math.max(one.timeMs, lastMsOf(one) + 1), 0, true),
      ),
      continued: known.filter((one) => lastMsOf(one) > one.startMs).map(({ point }) => point),
    };
  }
}
