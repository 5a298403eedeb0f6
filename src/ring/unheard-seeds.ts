/**
 * A seed of a new cluster that nobody has heard from may be a former single process, with samples that only it has. Ingesters
 * publish such seeds (cluster/seed-watch.ts), and queries that reach back to the cluster's start warn.
 */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "./descriptor.ts";
import { type Facts, namesText, UNHEARD_FACT } from "./facts.ts";
import { isMember } from "./instance.ts";
import { answersReads, type Member } from "./ring-view.ts";
import { AHEAD_MS } from "./write-quorums.ts";

/** After this a seed counts as a stale setting. */
export const SEED_WAIT_MS = 12 * 3_600_000;

/** The value of UNHEARD_FACT. */
export function unheardFact(startMs: number, seeds: readonly string[]): string | undefined {
  return seeds.length === 0 ? undefined : `${startMs} ${namesText(seeds)}`;
}

/** When the cluster started; 0 if the entry has no unheard seeds. */
export function unheardSinceMs(facts: Facts): number {
  return Number.parseInt(facts[UNHEARD_FACT] ?? "", 10) || 0;
}

/** The cluster's start, if an ingester that enters now founds it or finds others still waiting; else 0. */
export function seedWaitStartMs(ring: RingDescriptor, hasData: boolean, nowMs: number): number {
  const entries = [...ring.values()];
  if (!hasData && entries.every((entry) => !entry.hasData && entry.firstDataAtMs === 0))
    return nowMs;
  const startMs = maxOf(entries.filter(isMember).map(({ versions }) => unheardSinceMs(versions)));
  return startMs > 0 && nowMs < startMs + SEED_WAIT_MS ? startMs : 0;
}

/** For a query from `minTimeMs` on. The entry of a dead ingester may be outdated. */
export function unheardSeedsWarning(
  members: readonly Member[],
  minTimeMs: number,
): string | undefined {
  for (const member of members) {
    const { versions } = member.instance;
    const fact = versions[UNHEARD_FACT];
    if (fact === undefined || !answersReads(member)) continue;
    if (minTimeMs > unheardSinceMs(versions) + AHEAD_MS) continue;
    return `samples from before this cluster started may be missing: ${fact.slice(fact.indexOf(" ") + 1)} of -memberlist.join has never joined, and may be a former single process; start it, or remove it from the list and restart the ingesters`;
  }
  return undefined;
}
