/**
 * Several SDKs give a new attribute set the start time of their process, which is too old for a zero. Such a series is new if its
 * process exports more series than before and only that many are not stored (docs/internals/decisions/0037-otlp-new-counters.md).
 */
import { maxOf, minOf } from "../../base/arrays.ts";
import { shortDigest } from "../../base/short-digest.ts";
import { sparseLru } from "../../base/sparse-lru.ts";
import type { List } from "./listing.ts";
import { type Destination, type StoredSamplesDependencies, storedOf } from "./stored-samples.ts";
import type { ResourceExport } from "./translate.ts";

/** About 10 MiB. A process that is forgotten is learnt again from its next export. */
export const PROCESSES_MAX = 100_000;

export class NewCounters {
  readonly #deps: StoredSamplesDependencies;
  /** This holds the number of series in each process's largest export. */
  readonly #seriesCounts = sparseLru<number>(PROCESSES_MAX);

  constructor(deps: StoredSamplesDependencies) {
    this.#deps = deps;
  }

  /** The result maps the number of each new counter's point to the time of its process's previous export. */
  async zerosMs(
    to: Destination,
    exports: readonly ResourceExport[],
    list: List,
  ): Promise<Map<number, number>> {
    const zerosMs = new Map<number, number>();
    const grown = exports.flatMap((one) => {
      const countBefore = one.hasOldCounters ? this.#countOf(to, one) : undefined;
      const growth = one.seriesCount - (countBefore ?? Infinity);
      return growth > 0 ? { ...one, growth } : [];
    });
    if (grown.length === 0) return zerosMs;
    const byResource = Map.groupBy(await list("counted"), ({ resource }) => resource);
    const probed = grown.flatMap(({ resource }) => byResource.get(resource) ?? []);
    const fromMs = minOf(grown.map(({ startsMs }) => minOf(startsMs)));
    const stored = await storedOf(this.#deps, to, probed, fromMs);
    for (const { resource, growth } of grown) {
      const series = byResource.get(resource) ?? [];
      const unstored = series.filter((one) => stored.has(one) && !stored.get(one));
      // More are missing if the series were renamed, or are another part of a split export.
      if (unstored.length > growth) continue;
      const fresh = unstored.filter(({ isOldCounter }) => isOldCounter);
      const firstMs = minOf(fresh.map(({ timeMs }) => timeMs));
      const timesMs = series.map((one) => Number(stored.get(one)?.time ?? -Infinity));
      const earlierMs = maxOf(timesMs.filter((timeMs) => timeMs < firstMs));
      for (const { point, startMs } of fresh)
        if (startMs < earlierMs) zerosMs.set(point, earlierMs);
    }
    return zerosMs;
  }

  /** Call once the exports are stored, so that a retry finds its counters new again. */
  remember(to: Destination, exports: readonly ResourceExport[]): void {
    for (const one of exports) {
      if (one.startsMs.length === 0) continue;
      const count = Math.max(one.seriesCount, this.#countOf(to, one) ?? 0);
      this.#seriesCounts.set(processKey(to, one), count);
    }
  }

  /** A new series may have a still earlier start than its process had so far. */
  #countOf(to: Destination, one: ResourceExport): number | undefined {
    let count = this.#seriesCounts.get(processKey(to, one));
    for (let at = 0; count === undefined && at < one.startsMs.length; at++)
      count = this.#seriesCounts.get(processKey(to, one, one.startsMs[at]));
    return count;
  }
}

/** A process is its resource and its earliest start time. */
export function processKey(
  to: Destination,
  { resourceHash, startsMs }: ResourceExport,
  startMs = minOf(startsMs),
): string {
  return `${resourceHash} ${startMs} ${to.tenant} ${to.extraLabels ? shortDigest(to.extraLabels.flat()) : ""}`;
}
