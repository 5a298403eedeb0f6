/**
 * Says on a group's alerts that their samples have stopped. A target that recovers meanwhile looks like one that stays down, so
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
  // Rules run behind the clock, so a shorter stop has not affected them.
  const latestMs = deps.clock.nowMs() - DEFAULT_RULE_OFFSET_MS;
  const stops = times.flatMap((timeMs, at) =>
    timeMs < latestMs ? `since ${secondText(timeMs)} for tenant ${quoted(tenants[at] ?? "")}` : [],
  );
  if (stops.length === 0) return undefined;
  return `Muninn has stored nothing ${stops.join(", and ")}, so this alert may be out of date. Check whether pushes fail, or the senders have stopped.`;
}

/** Returns Infinity while samples arrive. The ingesters also know of a stop whose failing pushes this process does not see. */
async function stoppedAtMs(
  tenant: string,
  { clock, outages, senders }: StaleDependencies,
): Promise<number> {
  const progress = await senders.progressOf(tenant);
  const failingMs = outages.failingForMs(tenant);
  if (progress !== undefined) {
    if (senders.areSilent(progress) || progress.idleMs >= (failingMs ?? Infinity))
      return progress.sentMs;
    // Without a quorum, one replica may still take the samples of pushes that fail.
    if (!outages.isRefused(tenant)) return Infinity;
  }
  return failingMs === undefined ? Infinity : clock.nowMs() - failingMs;
}
