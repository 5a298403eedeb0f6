/** Combines ingesters and the bucket into one Queryable. */
import type { Registry } from "prom-client";
import { maxOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import type { BlockOwners } from "../../blocks/block-owners.ts";
import { AHEAD_MS } from "../../replication/write-quorums.ts";
import type { RingDescriptor } from "../../ring/descriptor.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { StoreGatewayClient } from "../../rpc/store-gateway.ts";
import type { Queryable } from "../../storage/queryable.ts";
import type { StoreGateway } from "./blocks/blocks-read.ts";
import { BlocksReader, type BlocksReaderDependencies } from "./blocks/blocks-reader.ts";
import { blocksReadMetrics } from "./blocks/metrics.ts";
import { RecentUploads } from "./blocks/recent-uploads.ts";
import { CompleteQueryable, type CompleteQueryableDependencies } from "./complete-queryable.ts";
import {
  completeSinceMs,
  expiredUntilMs,
  mayBeDeleted,
  shortestRetentionMs,
} from "./ingesters/complete-since.ts";
import { type LossView, uncoveredLossMs } from "./ingesters/uncovered-loss.ts";
import { TieredQueryable } from "./tiered-queryable.ts";

export interface AllSamplesDependencies
  extends Pick<BlocksReaderDependencies, "indexes" | "gatewaysFor" | "isHeld" | "keptSinceMs"> {
  readonly ingesters: Queryable;
  readonly ingesterRing: { readonly view: LossView; readonly descriptor?: RingDescriptor };
  readonly lossWarning?: CompleteQueryableDependencies["lossWarning"];
  readonly extraAheadMs?: CompleteQueryableDependencies["extraAheadMs"];
  readonly clock: Clock;
  readonly registry: Registry;
}

/** A range becomes a block an hour after its end, at the earliest. */
const FRESH_MS = 3_600_000;

export interface AllSamplesOptions {
  /** This process's setting; 0 is unlimited. Reads of ingesters need not look further back. */
  readonly ingesterRetentionMs: number;
  /** How long the ring remembers that an ingester has left with its samples. */
  readonly departuresKeptMs?: number;
}

export function allSamples(
  { ingesterRetentionMs, departuresKeptMs = Infinity }: AllSamplesOptions,
  deps: AllSamplesDependencies,
): Queryable {
  const { ingesters, ingesterRing, lossWarning, extraAheadMs, clock, registry } = deps;
  const covered = (): Pick<LossView, "members" | "lastLossMs"> => {
    const { view, descriptor } = ingesterRing;
    if (descriptor === undefined) return view;
    const lastLossMs = uncoveredLossMs(view, descriptor);
    return { members: view.members, lastLossMs };
  };
  const sinceMs = (tenant: string, minTimeMs: number): number => {
    const aheadMs = extraAheadMs?.(tenant) ?? 0;
    const vouchedMs = Math.min(
      ingesterRetentionMs || Infinity,
      Math.max(1, departuresKeptMs - aheadMs),
    );
    const { view, descriptor } = ingesterRing;
    // Departures expire by the others' clocks, and ours may be behind. The view has old heartbeats.
    const heardMs = view.members.map(
      ({ instance }) => descriptor?.get(instance.id)?.heartbeatMs ?? 0,
    );
    const nowMs = Math.max(clock.nowMs(), maxOf(heardMs));
    return completeSinceMs(covered(), vouchedMs, nowMs, aheadMs, minTimeMs);
  };
  const shortestMs = (): number =>
    shortestRetentionMs(ingesterRing.view.members, ingesterRetentionMs);
  const retainedSinceMs = (): number =>
    Math.max(clock.nowMs() - shortestMs(), expiredUntilMs(ingesterRing.view.members));
  // Ingesters drop a deleted tenant's blocks, and a restore brings back only those in the bucket.
  const isHeld: AllSamplesDependencies["isHeld"] = (tenant, block) =>
    !mayBeDeleted(ingesterRing.view.members, tenant, block.minTimeMs) &&
    (deps.isHeld?.(tenant, block) ?? true);
  const blocks = new BlocksReader({ ...deps, isHeld, metrics: blocksReadMetrics(registry) });
  const others = new TieredQueryable({
    ingesters,
    completeSinceMs: sinceMs,
    heldSinceMs: (tenant) =>
      completeSinceMs(ingesterRing.view, shortestMs(), clock.nowMs(), extraAheadMs?.(tenant)),
    retainedSinceMs,
    freshSinceMs: () =>
      ingesterRing.view.members.length > 0 ? clock.nowMs() - FRESH_MS : Infinity,
    blocks,
  });
  const samples = new RecentUploads({ others, completeSinceMs: sinceMs, blocks });
  return new CompleteQueryable({
    samples,
    ring: ingesterRing,
    retainedSinceMs,
    keptSinceMs: deps.keptSinceMs,
    lossWarning,
    extraAheadMs,
  });
}

/**
 * No ring outlives a single process, so nothing shows that its disk is not an older snapshot or a copy. It vouches only for the
 * blocks on that disk, and for what was compacted from the time between its start, which is this call, and now.
 */
export function heldBySingleProcess(
  clock: Pick<Clock, "nowMs">,
  hasBlock: (tenant: string, ulid: string) => boolean,
  extraAheadMs: (tenant: string) => number = () => 0,
): AllSamplesDependencies["isHeld"] {
  const startMs = clock.nowMs();
  return (tenant, { ulid, compactionLevel, minTimeMs }) =>
    hasBlock(tenant, ulid) ||
    (compactionLevel > 1 &&
      minTimeMs > startMs + AHEAD_MS + extraAheadMs(tenant) &&
      minTimeMs <= clock.nowMs());
}

/** The in-process store-gateway, which owns all blocks. */
export function onlyGateway(client: StoreGatewayClient): AllSamplesDependencies["gatewaysFor"] {
  const gateways = [{ id: "store-gateway", client }];
  return () => gateways;
}

export interface GatewayClients {
  clientFor(member: Member): StoreGatewayClient;
  /** Whether it was unreachable recently. */
  isAvoided(instanceId: string): boolean;
}

/** A block's owners in the ring, recently unreachable ones last. */
export function gatewaysOfRing(
  owners: BlockOwners,
  clients: GatewayClients,
  local?: StoreGateway,
): AllSamplesDependencies["gatewaysFor"] {
  return (tenant, ulid) => {
    const gateways = owners.of(tenant, ulid).map((member): StoreGateway => {
      const { id } = member.instance;
      const direct = id === local?.id ? { ...local, id: `${id} (in process)` } : undefined;
      return { id, client: clients.clientFor(member), direct };
    });
    const avoided = gateways.filter(({ id }) => clients.isAvoided(id));
    return [...gateways.filter((gateway) => !avoided.includes(gateway)), ...avoided];
  };
}
