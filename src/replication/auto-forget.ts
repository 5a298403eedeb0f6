/**
 * Which dead ingester may be removed from the ring automatically: the one that has been unhealthy longest, if every key keeps
 * its write quorum and results stay complete without it. Otherwise an operator decides (`muninn tool ring evict`).
 *
 * All missing ingesters count, not only the owners of a range: shards and spill-over pair ingesters that share no range. All
 * members apply the same rule to one ingester at a time, so concurrent decisions are harmless.
 */

import { whatIf } from "../ring/impact.ts";
import { compareText } from "../ring/instance.ts";
import type { ForgetDecision, ForgetOptions } from "../ring/replica-rules.ts";
import type { Member, RingView } from "../ring/ring-view.ts";
import { exposedIds, incompleteness, planReads } from "./completeness.ts";

export function decideForget(view: RingView, options: ForgetOptions): ForgetDecision {
  const due = view.members
    .filter((member) => !member.isAlive)
    .filter(({ instance }) => options.quietMs(instance.id) > options.forgetAfterMs)
    .sort(
      (left, right) =>
        options.quietMs(right.instance.id) - options.quietMs(left.instance.id) ||
        compareText(left.instance.id, right.instance.id),
    );
  const kept: { member: Member; reason: string }[] = [];
  for (const member of due) {
    const reason = reasonToKeep(view, member, options.sinceMs);
    if (reason === undefined) return { forget: member, kept };
    kept.push({ member, reason });
  }
  return { forget: undefined, kept };
}

/** Undefined if it may be forgotten. `sinceMs`: older samples are in the bucket. */
export function reasonToKeep(view: RingView, member: Member, sinceMs = 0): string | undefined {
  const { ranges, writes, reads } = whatIf(view, member.instance.id);
  if (writes.rangesBelowQuorum > 0 || writes.share > 0) {
    return `without it ${percent(writes.share)} of the keys (${writes.rangesBelowQuorum} of ${ranges} ranges) could not be written to ${view.minSuccess} instances${and(writes.because)}`;
  }
  if (!member.instance.hasData) return undefined;
  const plan = planReads(view, sinceMs);
  const others = plan.missing.filter((other) => other.instance.id !== member.instance.id);
  const absent = [member, ...others].map(({ instance }) => instance);
  const isComplete = incompleteness(plan, [member]) === undefined;
  if (isComplete && view.countUnits([member, ...others]) < view.minSuccess) return undefined;
  if (exposedIds(plan, absent).length > 0)
    return "samples from before the replication factor or the zones changed may be on no instance that is reachable";
  const whose =
    reads.rangesBelowQuorum === 0
      ? "samples of some tenants or of times when other instances were down"
      : `samples of ${percent(reads.share)} of the keys (${reads.rangesBelowQuorum} of ${ranges} ranges)`;
  const gaps = plan.gaps.filter(({ cause }) => cause !== "flushed");
  const ids = new Set([...absent, ...gaps].map(({ id }) => id));
  ids.delete(member.instance.id);
  return `${whose} may be on no instance that is reachable${and([...ids])}`;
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
