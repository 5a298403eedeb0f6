/**
 * A seed of a new cluster that nobody has heard from may have samples that nobody else has: as a former single process, or as
 * a cluster founded across a partition, which goes on taking them. Ingesters publish such seeds (cluster/seed-watch.ts), and
 * queries warn.
 */
import { maxOf } from "../base/arrays.ts";
import type { RingDescriptor } from "../ring/descriptor.ts";
import { isMember } from "../ring/instance.ts";
import { answersReads, type Member } from "../ring/ring-view.ts";
import { type Facts, namesText, UNHEARD_FACT } from "./state.ts";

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
  return Math.max(
    0,
    maxOf(entries.filter(isMember).map(({ versions }) => unheardSinceMs(versions))),
  );
}

/** The entry of a dead ingester may be outdated. */
export function unheardSeedsWarning(members: readonly Member[]): string | undefined {
  for (const member of members) {
    const fact = member.instance.versions[UNHEARD_FACT];
    if (fact === undefined || !answersReads(member)) continue;
    return `samples may be missing: ${fact.slice(fact.indexOf(" ") + 1)} of -memberlist.join has never joined, and may be a former single process or cut off by the network; start it, or remove it from the list and restart the ingesters`;
  }
  return undefined;
}
