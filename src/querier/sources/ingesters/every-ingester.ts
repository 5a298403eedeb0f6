/** Sends a request to all ingesters of a ring, without hedging or caching. */
import type { Clock, Timer } from "../../../base/clock.ts";
import { errorMessage, OpError } from "../../../base/errors.ts";
import {
  incompleteness,
  nonMemberWarnings,
  planReads,
  type ReadPlan,
} from "../../../replication/completeness.ts";
import { type CatchUp, readUntilStable, stalePlanWarning } from "../../../replication/read.ts";
import {
  describeMembers,
  type Member,
  type RingView,
  servesReads,
} from "../../../ring/ring-view.ts";
import { isClientError } from "../../../rpc/request-faults.ts";

/** After quorum, stragglers get this long or as long as the quorum took, whichever is more. */
const STRAGGLER_WAIT_MS = 3000;

export interface IngesterRing {
  /** The whole ring, or the shard that a tenant is written to. */
  readonly view: (tenant?: string) => RingView;
  readonly clock: Clock;
  /** Start of the ingesters' retention. Absent: losses of any age cause a warning. */
  readonly retainedSinceMs?: (() => number) | undefined;
  readonly catchUpWith?: CatchUp;
}

export interface IngesterResults<Result> {
  readonly results: readonly Result[];
  /** Average number of results that contain a series. No tenant: over the whole ring. */
  readonly copies: (tenant?: string) => number;
  /** Why sums are estimates: an ingester did not respond, or a query would warn. */
  readonly warnings: readonly string[];
}

/** Tolerates as many failures as a query does; with more, some series would be missing. */
export async function queryAllIngesters<Result>(
  ring: IngesterRing,
  call: (member: Member, signal: AbortSignal) => Promise<Result>,
  signal?: AbortSignal,
): Promise<IngesterResults<Result>> {
  const { result } = await readUntilStable(undefined, async (warn) => {
    const found = await queryOnce(ring, call, signal);
    for (const warning of found.warnings) warn(warning);
    return found;
  });
  return result;
}

async function queryOnce<Result>(
  ring: IngesterRing,
  call: (member: Member, signal: AbortSignal) => Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<IngesterResults<Result>> {
  signal?.throwIfAborted();
  const view = ring.view();
  const sinceMs = ring.retainedSinceMs?.() ?? 0;
  const plan = planReads(view, sinceMs);
  const { ask, missing, tolerated } = plan;
  const faults = new Map(missing.map((member) => [member, "not queried"]));
  const results = new Map<Member, Result>();
  const isEnough = (absent: readonly Member[]): boolean =>
    view.countUnits(absent) <= tolerated && absent.length < ask.length + missing.length;
  if (missing.length > 0 && !isEnough(missing)) throw incomplete(faults);

  const stragglers = new AbortController();
  const either = signal ? AbortSignal.any([signal, stragglers.signal]) : stragglers.signal;
  const startMs = ring.clock.monotonicMs();
  let timer: Timer | undefined;
  let refusal: Error | undefined;
  const callOne = async (member: Member): Promise<void> => {
    try {
      results.set(member, await call(member, either));
    } catch (error) {
      // Every ingester would return the same client error.
      if (isClientError(error)) refusal ??= error as OpError;
      faults.set(member, error instanceof OpError ? errorMessage(error) : "internal error");
    }
    if (timer !== undefined || !isEnough([...missing, ...ask.filter((one) => !results.has(one))]))
      return;
    const waitMs = Math.max(STRAGGLER_WAIT_MS, ring.clock.monotonicMs() - startMs);
    timer = ring.clock.after(waitMs, () =>
      stragglers.abort(new OpError("ingester-timeout", "request timed out")),
    );
  };
  await Promise.all(ask.map(callOne));
  timer?.cancel();
  signal?.throwIfAborted();
  if (refusal !== undefined) throw refusal;

  const inOrder = ask.flatMap((member) => (results.has(member) ? [results.get(member)!] : []));
  const unread = ask.filter((member) => !results.has(member));
  const responders = Array.from(results.keys(), ({ instance }) => instance.id);
  const loss = incompleteness(plan, unread) ?? undercount(plan);
  const done = { plan, responders, hasWarned: loss !== undefined };
  const warnings = [
    await stalePlanWarning(done, () => planReads(ring.view(), sinceMs), ring.catchUpWith),
    ask.length > 0 ? plan.fault : undefined,
    loss,
    ...nonMemberWarnings(view.members, sinceMs),
  ].filter((warning) => warning !== undefined);
  if (faults.size === 0) {
    const copies = Math.max(1, Math.min(view.options.replicationFactor, ask.length));
    return { results: inOrder, copies: () => copies, warnings };
  }
  if (!isEnough([...faults.keys()])) throw incomplete(faults);
  const answered = new Set(responders);
  return {
    results: inOrder,
    copies: (tenant) => copiesAmong(ring.view(tenant), answered),
    warnings: [
      `these figures are estimates, not every ingester responded - ${faultsText(faults)}`,
      ...warnings,
    ],
  };
}

/** Sums are divided by the replication factor, so even one lost copy makes them too low. */
function undercount({ gaps }: ReadPlan): string | undefined {
  const ids = gaps.filter(({ cause }) => cause === "lost").map(({ id }) => id);
  if (ids.length === 0) return undefined;
  return `these figures are estimates and may be too low: the data that ${ids.join(", ")} lost has not been repaired`;
}

/** Series of an unhealthy ingester have moved to others; those of a failed call have not. */
function copiesAmong(shard: RingView, answered: ReadonlySet<string>): number {
  const live = shard.members.filter(servesReads);
  const heard = live.filter(({ instance }) => answered.has(instance.id));
  const copies = Math.min(shard.options.replicationFactor, shard.countUnits(live));
  return Math.max(1, (copies * heard.length) / Math.max(1, live.length));
}

function faultsText(faults: ReadonlyMap<Member, string>): string {
  return Array.from(faults, ([member, text]) => `${describeMembers([member])}: ${text}`).join("; ");
}

function incomplete(faults: ReadonlyMap<Member, string>): OpError {
  return new OpError(
    "too-many-unhealthy-instances",
    `too many unhealthy instances in the ring: statistics need a response from a replica of every series - ${faultsText(faults)}`,
  );
}
