/**
 * The changing ring of one process. `update` takes each new descriptor and `refresh` advances time; both return a view. The view
 * and its caches are reused until something changes that lookups depend on, which heartbeats alone do not. If only states or
 * health changed, the sorted tokens are reused.
 */

import { LRUCache } from "lru-cache";
import { EMPTY_RING, isSameMetadata, type RingDescriptor } from "./descriptor.ts";
import { HeartbeatWatch } from "./heartbeat-watch.ts";
import { type Instance, isMember } from "./instance.ts";
import type { ReplicaRules } from "./replica-rules.ts";
import {
  type Loss,
  localTimeMs,
  type Member,
  RingView,
  type RingViewOptions,
} from "./ring-view.ts";
import { type ShardRequest, shuffleShard } from "./shuffle-shard.ts";

export interface RingOptions extends RingViewOptions {
  readonly heartbeatTimeoutMs: number;
  /** Cached views of tenants' shards; one takes about 7 KiB for each instance in it. */
  readonly shardsMax: number;
  /** Absent if the members hold no samples. */
  readonly replicas?: ReplicaRules | undefined;
}

interface CachedShard {
  readonly view: RingView;
  readonly validUntilMs: number;
}

/** Clock offsets are rounded to this, so that ordinary ones are 0 and jitter makes no new view. */
const SKEW_STEP_MS = 5 * 60_000;

export class Ring {
  readonly #options: RingOptions;
  readonly #watch = new HeartbeatWatch();
  /** Created on first use: it allocates at once, and most processes and rings have no shards. */
  #shards: LRUCache<string, CachedShard> | undefined;
  #descriptor: RingDescriptor = EMPTY_RING;
  #view: RingView;
  #version = 0;

  constructor(options: RingOptions) {
    this.#options = options;
    this.#view = new RingView([], options);
  }

  /** Changes with each new view. */
  get version(): number {
    return this.#version;
  }

  get descriptor(): RingDescriptor {
    return this.#descriptor;
  }

  get view(): RingView {
    return this.#view;
  }

  update(descriptor: RingDescriptor, nowMs: number, wallMs = nowMs): RingView {
    this.#watch.observe(descriptor, nowMs);
    this.#descriptor = descriptor;
    return this.refresh(nowMs, wallMs);
  }

  /** `wallMs`: by the clock that times queries, which may have been set since the start. */
  refresh(nowMs: number, wallMs = nowMs): RingView {
    const members = this.#members(nowMs);
    const { replicas } = this.#options;
    const losses = replicas?.lossesOf(this.#descriptor) ?? [];
    const behindMs = this.#behindMs(nowMs, wallMs);
    let lastLossMs = 0;
    for (const [id, instance] of this.#descriptor) {
      const timeMs = replicas?.lastLossOf(instance, this.#descriptor) ?? 0;
      lastLossMs = Math.max(lastLossMs, localTimeMs({ behindMs }, id, timeMs));
    }
    const before = this.#view.members;
    const isSame =
      lastLossMs === this.#view.lastLossMs &&
      behindMs.size === this.#view.behindMs.size &&
      behindMs.entries().every(([id, ms]) => this.#view.behindMs.get(id) === ms) &&
      members.length === before.length &&
      members.every(isUnchanged(before, replicas?.volatileKey));
    if (isSame && hasSameLosses(losses, this.#view.losses, replicas?.volatileKey))
      return this.#view;
    const canKeepTable = !this.#view.table.hasConflicts && hasSameTokens(members, before);
    const known = canKeepTable ? { table: this.#view.table, losses } : { losses };
    this.#view = new RingView(members, this.#options, { ...known, lastLossMs, behindMs });
    this.#version++;
    this.#shards?.clear();
    return this.#view;
  }

  /** By our clock, whatever the instance's own says; infinite for an unknown one. */
  silenceMs(id: string, nowMs: number): number {
    return this.#watch.silenceMs(id, nowMs);
  }

  /** Since a new heartbeat of it last arrived, by our clock alone. */
  quietMs(id: string, nowMs: number): number {
    return this.#watch.quietMs(id, nowMs);
  }

  /** The part of the ring that a tenant's series are written to or read from. */
  shard(request: ShardRequest): RingView {
    const { tenant, size, lookBack } = request;
    if (size <= 0 && lookBack === undefined) return this.#view;
    const key = `${size} ${lookBack?.lookBackMs ?? "write"} ${tenant}`;
    this.#shards ??= new LRUCache({ max: this.#options.shardsMax });
    const cached = this.#shards.get(key);
    if (cached !== undefined && (lookBack?.nowMs ?? 0) <= cached.validUntilMs) return cached.view;
    const { members, validUntilMs } = shuffleShard(this.#view, request, this.#options.replicas);
    const isAll = members.length === this.#view.members.length;
    const view = isAll ? this.#view : this.#view.subset(members);
    this.#shards.set(key, { view, validUntilMs });
    return view;
  }

  #behindMs(nowMs: number, wallMs: number): Map<string, number> {
    const { heartbeatTimeoutMs, replicas } = this.#options;
    const behind = new Map<string, number>();
    const unheard: { id: string; ms: number }[] = [];
    const offsets: { id: string; ms: number }[] = [];
    for (const [id, instance] of replicas === undefined ? [] : this.#descriptor) {
      const ms = this.#watch.behindMs(id, nowMs, heartbeatTimeoutMs);
      if (ms !== undefined) offsets.push({ id, ms });
      else unheard.push({ id, ms: replicas?.behindMs(instance) ?? 0 });
    }
    // Clients name the times of their queries, so our clock counts only if it is not behind the median.
    const medianMs = offsets.sort((left, right) => left.ms - right.ms)[(offsets.length - 1) >> 1]
      ?.ms;
    const leadMs = Math.max(wallMs - nowMs, -(medianMs ?? 0));
    // If our clock is ahead of the members that we hear, it is ahead of the others too.
    const usualMs = offsets[offsets.length >> 1]?.ms ?? 0;
    for (const { id, ms } of unheard) offsets.push({ id, ms: Math.max(ms - leadMs, usualMs) });
    for (const { id, ms } of offsets) {
      const steps = Math.round((ms + leadMs) / SKEW_STEP_MS);
      if (steps > 0) behind.set(id, steps * SKEW_STEP_MS);
    }
    return behind;
  }

  /** In the order of ids. */
  #members(nowMs: number): Member[] {
    const { heartbeatTimeoutMs, replicas } = this.#options;
    return [...this.#descriptor.values()]
      .map((instance) => replicas?.effective(instance, this.#descriptor) ?? instance)
      .filter(isMember)
      .sort((left, right) => (left.id < right.id ? -1 : 1))
      .map((instance) => ({
        instance,
        isAlive: this.#watch.silenceMs(instance.id, nowMs) <= heartbeatTimeoutMs,
      }));
  }
}

function isUnchanged(
  before: readonly Member[],
  volatileKey: string | undefined,
): (member: Member, index: number) => boolean {
  return (member, index) => {
    const other = before[index];
    return (
      other !== undefined &&
      other.isAlive === member.isAlive &&
      isSameButHeartbeat(other.instance, member.instance, volatileKey)
    );
  };
}

/** Nothing that lookups, shards or messages depend on is different. */
export function isSameButHeartbeat(left: Instance, right: Instance, volatileKey?: string): boolean {
  return (
    left === right ||
    (left.id === right.id &&
      left.state === right.state &&
      left.tokens === right.tokens &&
      left.zone === right.zone &&
      left.address === right.address &&
      isSameMetadata(left.metadata, right.metadata, volatileKey) &&
      left.serving === right.serving &&
      left.hasData === right.hasData &&
      left.lostDataAtMs === right.lostDataAtMs &&
      left.firstDataAtMs === right.firstDataAtMs &&
      left.readOnly === right.readOnly &&
      left.readOnlyUpdatedAtMs === right.readOnlyUpdatedAtMs &&
      left.registeredAtMs === right.registeredAtMs)
  );
}

function hasSameLosses(
  now: readonly Loss[],
  before: readonly Loss[],
  volatileKey?: string,
): boolean {
  return (
    now.length === before.length &&
    now.every(
      ({ id, lostDataAtMs, goneBeforeMs, isRepaired, metadata = {} }, index) =>
        before[index]?.id === id &&
        before[index].lostDataAtMs === lostDataAtMs &&
        before[index].goneBeforeMs === goneBeforeMs &&
        isSameMetadata(before[index].metadata ?? {}, metadata, volatileKey) &&
        before[index].isRepaired === isRepaired,
    )
  );
}

function hasSameTokens(members: readonly Member[], before: readonly Member[]): boolean {
  return (
    members.length === before.length &&
    members.every(
      ({ instance }, index) =>
        before[index]?.instance.id === instance.id &&
        before[index].instance.tokens === instance.tokens,
    )
  );
}
