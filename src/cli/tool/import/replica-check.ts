/**
 * Refuses the second server of an HA pair. Its scrapes lie between those of the first, so a store with both has each scrape
 * twice, and nothing can tell them apart later.
 */

import { compareText } from "../../../base/text-order.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { secondText } from "../../../base/time-text.ts";
import { formatLabels, type Labels } from "../../../model/labels.ts";
import { CommandError } from "../../command.ts";
import { harmless } from "../table.ts";
import type { SeriesTimes } from "./block-lookup.ts";
import type { ExternalLabels } from "./external-labels.ts";
import type { QueryClient } from "./query-client.ts";
import { Refusal } from "./upload-client.ts";

const DAY_MS = 86_400_000;
/** One or two are a gap that the other side fills, or a failover. */
const ALTERNATIONS_MIN = 3;
const OVERRIDE = "To store both all the same, pass --allow-overlap.";

/** A block or a WAL. */
export interface SourcePart {
  readonly name: string;
  /** Parts of one server may interleave, as late samples do. */
  readonly server: string;
  readonly external: ExternalLabels;
  readonly range: TimeRange;
  /** The series that stand for all. */
  some(): Promise<readonly SeriesTimes[]>;
  timesOf(labels: Labels, range: TimeRange): Promise<readonly number[]>;
}

/** Compares the parts with the tenant's samples, and with each other. Throws a Refusal. */
export async function refuseReplicas(
  parts: readonly SourcePart[],
  queries: QueryClient,
): Promise<void> {
  for (const part of parts) {
    const others = parts.filter(
      ({ server, range }) =>
        server !== part.server &&
        range.minTimeMs <= part.range.maxTimeMs &&
        part.range.minTimeMs <= range.maxTimeMs,
    );
    for (const { labels, times } of await part.some()) {
      const full = { labels: withExternal(labels, part.external), times };
      await refuseStoredReplica(part.name, full, queries);
      for (const other of others) {
        if (formatLabels(withExternal(labels, other.external)) !== formatLabels(full.labels))
          continue;
        refuseAlternating(part.name, full, other.name, await other.timesOf(labels, part.range));
      }
    }
  }
}

/** `series` has its external labels. Throws a Refusal. */
export async function refuseStoredReplica(
  name: string,
  series: SeriesTimes,
  queries: QueryClient,
): Promise<void> {
  for (const times of Map.groupBy(series.times, (time) => Math.floor(time / DAY_MS)).values()) {
    if (times.length <= ALTERNATIONS_MIN || (times[0] as number) < 0) continue;
    const range = { minTimeMs: times[0] as number, maxTimeMs: times.at(-1) as number };
    const stored = await queries.read(series.labels, range);
    if ("problem" in stored) {
      throw new CommandError(
        `cannot tell whether the tenant has another replica's samples, because the query for ${harmless(formatLabels(series.labels))} fails: ${stored.problem}\nTo import without this check, pass --allow-overlap.`,
      );
    }
    const theirs = [...stored.keys()].sort((a, b) => a - b);
    refuseAlternating(name, { ...series, times }, "the tenant", theirs);
  }
}

function refuseAlternating(
  name: string,
  { labels, times }: SeriesTimes,
  otherName: string,
  theirs: readonly number[],
): void {
  let [at, run, wasOwn] = [0, 0, false];
  for (const [i, timeMs] of times.entries()) {
    const before = at;
    while ((theirs[at] ?? Infinity) < timeMs) at++;
    const isOwn = theirs[at] !== timeMs;
    run = wasOwn && isOwn && at > before ? run + 1 : 0;
    wasOwn = isOwn;
    if (run < ALTERNATIONS_MIN) continue;
    const from = secondText(times[i - run] as number);
    throw new Refusal(
      `${harmless(`The samples of ${formatLabels(labels)} in ${name} alternate with those in ${otherName}`)} from ${from}, as those of an HA pair do. With both, count_over_time and sum_over_time would double.
Import only one server of a pair, the one that /distributor/ha_tracker shows as elected, and give other servers their own external labels. ${OVERRIDE}`,
    );
  }
}

/** As in remote write, the series' own label wins. */
export function withExternal(labels: Labels, external: ExternalLabels): Labels {
  const all = new Map([...external, ...labels.map(({ name, value }) => [name, value] as const)]);
  return [...all]
    .map(([name, value]) => ({ name, value }))
    .sort((a, b) => compareText(a.name, b.name));
}
