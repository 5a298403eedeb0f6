/**
 * Says on a group's alerts that the tenant's pushes fail. A target that recovers meanwhile looks like one that stays down, so
 * the alert goes on, and whoever is paged learns why it may be wrong.
 */
import type { Clock } from "../base/clock.ts";
import { secondText } from "../base/time-text.ts";
import { DEFAULT_RULE_OFFSET_MS } from "../model/limits/constants.ts";
import type { GroupEvaluator } from "./eval/group-evaluator.ts";
import type { Outages } from "./outages.ts";
import { tenantsReadBy } from "./plan.ts";
import { quoted } from "./rules/subject.ts";
import type { Senders } from "./senders.ts";

/** The warning is an annotation, because a label would make it another alert. */
export const STALE_ANNOTATION = "muninn_warning";

export interface StaleDependencies {
  readonly clock: Clock;
  readonly outages: Outages;
  readonly senders: Senders;
}

export async function staleWarning(
  { plan, rules }: Pick<GroupEvaluator, "plan" | "rules">,
  deps: StaleDependencies,
): Promise<string | undefined> {
  if (rules.every(({ alerts }) => alerts.active.size + alerts.resolved.size === 0))
    return undefined;
  const tenants = tenantsReadBy(plan);
  const times = await Promise.all(tenants.map((tenant) => stoppedAtMs(tenant, deps)));
  const stops = times.flatMap((timeMs, at) =>
    timeMs === undefined
      ? []
      : `since ${secondText(timeMs)} for tenant ${quoted(tenants[at] ?? "")}`,
  );
  if (stops.length === 0) return undefined;
  return `Muninn has stored nothing ${stops.join(", and ")}, so this alert may be out of date. Check why its pushes fail.`;
}

/** Returns the time of the last stored sample if pushes have failed since then. Silence alone proves nothing: a sender may be rare. */
async function stoppedAtMs(
  tenant: string,
  { clock, outages, senders }: StaleDependencies,
): Promise<number | undefined> {
  const progress = await senders.progressOf(tenant);
  // Without a quorum, one replica may still take the samples of pushes that fail.
  const idleMs = outages.isRefused(tenant) ? Infinity : (progress?.idleMs ?? 0);
  // Rules run behind the clock, so a shorter stop has not affected them.
  if (idleMs <= DEFAULT_RULE_OFFSET_MS) return undefined;
  const failures = await senders.failuresOf(tenant);
  if (failures === undefined || failures.firstAgoMs <= DEFAULT_RULE_OFFSET_MS) return undefined;
  if (failures.lastAgoMs > idleMs) return undefined;
  const isStoring = progress === undefined || progress.idleMs <= DEFAULT_RULE_OFFSET_MS;
  return isStoring ? clock.nowMs() - failures.firstAgoMs : progress.sentMs;
}
