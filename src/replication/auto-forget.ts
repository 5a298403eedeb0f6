/**
 * Which dead instance may be taken out of the ring without asking anybody: the one that has been silent longest, if it was
 * for so long that it will not come back by itself, and if without it each range keeps its quorum for writes and no sample
 * that was acknowledged gets out of reach. If samples may be on it that no other instance that answers has, it stays, and so
 * does the error that says so to those who query: a person decides then (`muninn tool ring evict`).
 *
 * Out of reach may be what minSuccess instances have, whichever they are: a tenant's shard or a spill-over may have brought
 * together instances that share no range. So all that are missing count, not those of a range (planReads does the same).
 *
 * One at a time: the next decision is made in the ring that comes of it. All members decide by the same rule, so it
 * does no harm if several do so at once.
 */

import { whatIf } from "../ring/impact.ts";
import { compareText } from "../ring/instance.ts";
import type { ForgetDecision, ForgetOptions } from "../ring/replica-rules.ts";
import { answersReads, type Member, type RingView } from "../ring/ring-view.ts";
import { exposedWrites, thinWrites } from "./completeness.ts";

export function decideForget(view: RingView, options: ForgetOptions): ForgetDecision {
  const silent = view.members
    .filter((member) => !member.isAlive)
    .filter(({ instance }) => options.quietMs(instance.id) > options.forgetAfterMs)
    .sort(
      (left, right) =>
        options.quietMs(right.instance.id) - options.quietMs(left.instance.id) ||
        compareText(left.instance.id, right.instance.id),
    );
  const kept: { member: Member; reason: string }[] = [];
  for (const member of silent) {
    const reason = reasonToKeep(view, member, options.sinceMs);
    if (reason === undefined) return { forget: member, kept };
    kept.push({ member, reason });
  }
  return { forget: undefined, kept };
}

/**
 * Why an instance may not go, for people; undefined if it may. Also what the evict tool asks. `sinceMs`: older samples are in
 * the bucket.
 */
export function reasonToKeep(view: RingView, member: Member, sinceMs = 0): string | undefined {
  const { ranges, writes, reads } = whatIf(view, member.instance.id);
  if (writes.rangesBelowQuorum > 0 || writes.share > 0) {
    return `without it ${percent(writes.share)} of the keys (${writes.rangesBelowQuorum} of ${ranges} ranges) could not be written to ${view.minSuccess} instances${and(writes.because)}`;
  }
  if (!member.instance.hasData) return undefined;
  const others = view.members.filter(
    (other) => other.instance.id !== member.instance.id && isMissing(other),
  );
  // What is gone for good counts like what is away.
  const away = [member, ...others];
  const lost = view.losses
    .filter(({ goneBeforeMs }) => goneBeforeMs !== 0)
    .filter(({ id }) => away.every(({ instance }) => instance.id !== id))
    .map((instance) => ({ instance }));
  const absent = [...away, ...lost].map(({ instance }) => instance);
  const isThin = exposedWrites(thinWrites(view, sinceMs), absent).length > 0;
  if (!isThin && view.countUnits([...away, ...lost]) < view.minSuccess) return undefined;
  if (isThin)
    return "samples from before the replication factor or the zones changed may be on no instance that is reachable";
  const whose =
    reads.rangesBelowQuorum === 0
      ? "samples of some tenants or of times when other instances were down"
      : `samples of ${percent(reads.share)} of the keys (${reads.rangesBelowQuorum} of ${ranges} ranges)`;
  return `${whose} may be on no instance that is reachable${and([...others, ...lost].map(({ instance }) => instance.id))}`;
}

/** Samples are on it that nobody can ask for. */
function isMissing(member: Member): boolean {
  return member.instance.hasData && !answersReads(member);
}

function and(because: readonly string[]): string {
  if (because.length === 0) return "";
  const named = because.slice(0, 5).join(", ");
  const more = because.length > 5 ? ` and ${because.length - 5} more` : "";
  return `; also missing: ${named}${more}`;
}

function percent(share: number): string {
  return `${(100 * share).toPrecision(3)}%`;
}
