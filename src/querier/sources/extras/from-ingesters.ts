/**
 * Exemplars and metadata are not flushed to the bucket, and may have a single copy, from a single process or a time of mixed
 * versions. So every ingester of the tenant's shard is read, and each one that is absent or has lost its data is named in a warning.
 */
import { BugError } from "../../../base/assert.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { errorMessage, OpError } from "../../../base/errors.ts";
import { hasCapability } from "../../../replication/capabilities.ts";
import { nonMemberWarnings, planReads, ReadQuorum } from "../../../replication/completeness.ts";
import { type CatchUp, readUntilStable, stalePlanWarning } from "../../../replication/read.ts";
import { describeMembers, type Loss, type Member, type RingView } from "../../../ring/ring-view.ts";
import type { ExemplarMetadataReads } from "../../../rpc/exemplars-metadata.ts";
import { isClientError } from "../../../rpc/request-faults.ts";
import type { ExtrasSource } from "./extras-source.ts";

/** After the quorum, the others get this long or as long as the quorum took, whichever is more. */
const STRAGGLER_WAIT_MS = 500;
const MAY_BE_MISSING = "exemplars or metadata may be missing";
const NOT_WAITED_FOR = new OpError("canceled", "no response in time");

export interface FromIngestersDependencies {
  /** The ingesters that the tenant was written to since `sinceMs`. */
  readonly shardOf: (tenant: string) => { readonly view: RingView; readonly sinceMs: number };
  /** Departures and lost disks whose exemplars and metadata have not been repaired. */
  readonly losses: () => readonly Loss[];
  readonly clientFor: (member: Member) => ExemplarMetadataReads;
  readonly catchUpWith: CatchUp;
  readonly clock: Clock;
}

export function fromIngesters(deps: FromIngestersDependencies): ExtrasSource {
  const once = readOnce(deps);
  return async (tenant, request, read) => {
    const { result, warnings } = await readUntilStable(undefined, (warn) =>
      once(tenant, { ...request, warn }, read),
    );
    for (const warning of warnings) request.warn?.(warning);
    return result;
  };
}

function readOnce({
  shardOf,
  losses,
  clientFor,
  catchUpWith,
  clock,
}: FromIngestersDependencies): ExtrasSource {
  return async (tenant, { signal, warn, pushedSinceMs }, read) => {
    const { view, sinceMs } = shardOf(tenant);
    const plan = planReads(view, sinceMs);
    if (plan.fault !== undefined) throw incomplete(plan.fault);
    // All are asked anyway, and one that is much slower than the quorum gets a warning.
    const quorum = new ReadQuorum({ ...plan, gaps: [], underReplicated: [] });
    const capable = plan.ask.filter(isCapable);
    for (const member of plan.ask) if (!isCapable(member)) quorum.answered(member);
    const faults = new Map(plan.missing.filter(isCapable).map((member) => [member, "unhealthy"]));
    const batches: Uint8Array[] = [];
    const ended = new AbortController();
    const startMs = clock.monotonicMs();
    let timer: Timer | undefined;
    const readOne = async (member: Member): Promise<void> => {
      try {
        const either = AbortSignal.any([ended.signal, ...(signal ? [signal] : [])]);
        batches.push(await read(clientFor(member), either));
        quorum.answered(member);
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof BugError || isClientError(error)) throw error;
        faults.set(member, error instanceof OpError ? errorMessage(error) : "internal error");
        quorum.failed(member);
      }
      if (quorum.verdict === "failed") throw incomplete(faultsText(faults));
      if (quorum.verdict === "pending") return;
      const waitMs = Math.max(STRAGGLER_WAIT_MS, clock.monotonicMs() - startMs);
      timer ??= clock.after(waitMs, () => ended.abort(NOT_WAITED_FOR));
    };
    try {
      await Promise.all(capable.map(readOne));
    } finally {
      timer?.cancel();
      ended.abort(NOT_WAITED_FOR);
    }
    if (faults.size > 0) warn?.(`${MAY_BE_MISSING}: ${faultsText(faults)}`);
    const responders = capable.filter((one) => !faults.has(one)).map(({ instance }) => instance.id);
    const stale = await stalePlanWarning(
      { plan, responders, hasWarned: false },
      () => planReads(shardOf(tenant).view, sinceMs),
      catchUpWith,
    );
    if (stale !== undefined) warn?.(stale);
    const fromMs = Math.max(sinceMs, pushedSinceMs);
    for (const warning of lossWarnings(view, losses(), fromMs)) warn?.(warning);
    return batches;
  };
}

/** About data that no ingester of the ring has. */
export function lossWarnings(view: RingView, losses: readonly Loss[], sinceMs: number): string[] {
  const ids = losses.filter(({ lostDataAtMs }) => lostDataAtMs > sinceMs).map(({ id }) => id);
  const outside = nonMemberWarnings(view.members, sinceMs);
  if (ids.length === 0) return outside;
  return [...outside, `${MAY_BE_MISSING}: ${ids.join(", ")} left the ring or lost its disk`];
}

function isCapable({ instance }: Member): boolean {
  return hasCapability(instance, "exemplars");
}

function faultsText(faults: ReadonlyMap<Member, string>): string {
  return Array.from(faults, ([member, text]) => `${describeMembers([member])}: ${text}`).join("; ");
}

function incomplete(why: string): OpError {
  return new OpError("too-many-unhealthy-instances", `the result would be incomplete: ${why}`);
}
