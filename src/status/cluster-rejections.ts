/** The recent rejections of all distributors, merged by tenant and reason. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { InstanceStatus } from "../ring/status.ts";
import type { MemberStatus, RejectionsResponse } from "../rpc/calls/status.ts";
import type { Clients } from "../rpc/http/rpc-pool.ts";
import { formatCount, formatSome } from "../ui/format.ts";
import type { ClusterRejection, ClusterRejections, RejectionView } from "../ui/views.ts";

/** Per distributor, so that an open page costs little in a large cluster. One tenant has fewer reasons than this. */
export const SENT_MAX = 200;

type Distributor = Pick<InstanceStatus, "id" | "address" | "isAlive">;

export interface RejectionSources {
  readonly clock: Clock;
  readonly node: string;
  /** The most recent first. */
  own(): readonly RejectionView[];
  /** The other distributors; undefined: they cannot be called yet. */
  others(): readonly Distributor[] | undefined;
  readonly pool: Clients<Pick<MemberStatus, "rejections">>;
}

interface Part {
  readonly node: string;
  readonly rejections: readonly RejectionView[];
  /** What is missing from it, to follow the names of the distributors. */
  readonly gap?: string | undefined;
}

/** What this process tells another. `tenant` undefined: of all tenants. */
export function ownRejections(
  sources: RejectionSources,
  tenant: string | undefined,
): RejectionsResponse {
  const all = ofTenant(sources.own(), tenant);
  const rejections = all.slice(0, SENT_MAX);
  return { nowMs: sources.clock.nowMs(), omitted: all.length - rejections.length, rejections };
}

export async function clusterRejections(
  sources: RejectionSources,
  tenant: string | undefined,
): Promise<ClusterRejections> {
  const others = sources.others();
  const parts = await Promise.all((others ?? []).map((other) => ask(sources, other, tenant)));
  const warnings = [...Map.groupBy(parts, ({ gap }) => gap)].flatMap(([gap, group]) =>
    gap === undefined ? [] : `Rejections of ${formatSome(group.map(({ node }) => node))} ${gap}.`,
  );
  if (others === undefined) {
    warnings.push("Rejections of other distributors are missing: this process is starting.");
  }
  const own = { node: sources.node, rejections: ofTenant(sources.own(), tenant) };
  return { rejections: merged([own, ...parts]), warnings };
}

function ofTenant(all: readonly RejectionView[], tenant: string | undefined): RejectionView[] {
  return all.filter((one) => tenant === undefined || one.tenant === tenant);
}

async function ask(
  { pool, clock }: RejectionSources,
  { id: node, address, isAlive }: Distributor,
  tenant: string | undefined,
): Promise<Part> {
  if (!isAlive) return { node, rejections: [], gap: "are missing: unhealthy in the ring" };
  try {
    const member = pool.clientFor({ instanceId: node, address });
    const { nowMs, omitted, rejections } = await member.rejections(tenant);
    // By our clock, so that ages and order hold where clocks differ.
    const shiftMs = clock.nowMs() - nowMs;
    return {
      node,
      rejections: rejections.map((one) => ({
        ...one,
        firstMs: one.firstMs + shiftMs,
        lastMs: one.lastMs + shiftMs,
      })),
      gap:
        omitted > 0
          ? `are cut to the ${formatCount(SENT_MAX)} most recent; choose a tenant for all of its own`
          : undefined,
    };
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    return { node, rejections: [], gap: `are missing: ${error.message}` };
  }
}

function merged(parts: readonly Part[]): ClusterRejection[] {
  const newestFirst = parts
    .flatMap(({ node, rejections }) => rejections.map((one) => ({ ...one, nodes: [node] })))
    .sort((a, b) => b.lastMs - a.lastMs);
  const groups = Map.groupBy(newestFirst, ({ tenant, reason }) => `${tenant} ${reason}`);
  return [...groups.values()].map((group) =>
    group.reduce((sum, one) => ({
      ...(sum.message === "" ? one : sum),
      pushes: sum.pushes + one.pushes,
      samples: sum.samples + one.samples,
      firstMs: Math.min(sum.firstMs, one.firstMs),
      lastMs: sum.lastMs,
      nodes: [...sum.nodes, ...one.nodes].sort(),
    })),
  );
}
