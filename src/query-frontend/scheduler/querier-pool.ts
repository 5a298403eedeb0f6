/** Balances calls over a tenant's queriers in the ring, and retries on another after a failure. */

import type { Clock } from "../../base/clock.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { QueryGate, type QueryGateOptions } from "../../base/query-gate.ts";
import type { Watch } from "../../gossip/kv/watchers.ts";
import { answerFor } from "../../http/errors.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { GUEST_PLACES } from "../../query/queue.ts";
import { stateOf } from "../../replication/state.ts";
import { type Member, type RingView, takesWrites } from "../../ring/ring-view.ts";
import type { RingWatch } from "../../ring/ring-watch.ts";
import { shuffleShard } from "../../ring/shuffle-shard.ts";
import type { Peer } from "../../rpc/http/peer-error.ts";
import { isUnreachable, PeerHealth } from "../../rpc/peer-health.ts";
import type { QuerierClient } from "../../rpc/querier/client.ts";

/** For queriers that publish none. */
const SLOTS_DEFAULT = 20;

const TRIES_MAX = 3;

export interface QuerierPoolDependencies {
  readonly ring: Pick<RingWatch, "view" | "onChange">;
  readonly clientFor: (peer: Peer) => QuerierClient;
  readonly limits: LimitsSource;
  readonly clock: Clock;
}

interface Querier {
  readonly id: string;
  readonly address: string;
  readonly client: QuerierClient;
  calls: number;
  readonly health: PeerHealth;
  /** Sequence number of its last selection. */
  lastUsed: number;
}

interface Choice {
  readonly querier: Querier;
  readonly member: Member;
  readonly rank: readonly number[];
}

export type QuerierRequest<Result> = (
  querier: QuerierClient,
  signal: AbortSignal,
  instance: Member["instance"],
) => Promise<Result>;

export class QuerierPool {
  readonly #deps: QuerierPoolDependencies;
  readonly #queriers = new Map<string, Querier>();
  readonly #closing = new Set<Promise<void>>();
  readonly #gates: QueryGate[] = [];
  /** Queriers that accept work. */
  #active: RingView;
  #watch: Watch | undefined;
  #sequence = 0;

  constructor(dependencies: QuerierPoolDependencies) {
    this.#deps = dependencies;
    this.#active = dependencies.ring.view.subset([]);
  }

  start(): void {
    this.#watch = this.#deps.ring.onChange(() => this.#follow());
    this.#follow();
  }

  /** A gate sized to the queriers' current slots, in total and per tenant. */
  newGate(options: Omit<QueryGateOptions, "concurrentMax">): QueryGate {
    const gate = new QueryGate({
      ...options,
      concurrentMax: this.slots,
      guestPlaces: GUEST_PLACES,
      // A tenant keeps one slot even without queriers, so that waiting queries fail.
      placesFor: (tenant) => slotsOf(this.#shard(tenant)),
    });
    this.#gates.push(gate);
    return gate;
  }

  /** Resolves when no call is in flight. */
  async close(): Promise<void> {
    this.#watch?.cancel();
    for (const querier of this.#queriers.values()) this.#close(querier);
    await Promise.all(this.#closing);
  }

  get size(): number {
    return this.#active.members.length;
  }

  /** Whether every querier was unreachable on its last call. */
  get isOutOfReach(): boolean {
    return this.#active.members.every(({ instance }) => {
      const querier = this.#queriers.get(instance.id);
      return querier?.health.isAvoided === true;
    });
  }

  /** Total concurrency of all queriers. */
  get slots(): number {
    return slotsOf(this.#active.members);
  }

  /** Calls the least loaded querier, and retries on another unless the request is at fault. */
  async call<Result>(
    tenant: string,
    signal: AbortSignal,
    request: QuerierRequest<Result>,
  ): Promise<{ readonly result: Result; readonly retries: number }> {
    const tried = new Set<Querier>();
    for (let retries = 0; ; retries++) {
      const { querier, member } = this.#choose(tenant, tried);
      tried.add(querier);
      querier.calls++;
      try {
        const result = await request(querier.client, signal, member.instance);
        querier.health.responded();
        return { result, retries };
      } catch (error) {
        const isAway = isUnreached(error, querier);
        if (isAway) querier.health.failed();
        if (signal.aborted || !isRetryable(error)) throw error;
        if (retries + 1 === TRIES_MAX) throw isAway ? noneReached(error) : error;
      } finally {
        querier.calls--;
      }
    }
  }

  #choose(tenant: string, tried: ReadonlySet<Querier>): Choice {
    let best: Choice | undefined;
    for (const member of this.#shard(tenant)) {
      const querier = this.#queriers.get(member.instance.id);
      if (querier === undefined) continue;
      const load = querier.calls / slotsOf([member]);
      const rank = [
        Number(tried.has(querier)),
        Number(querier.health.isAvoided),
        load,
        querier.lastUsed,
      ];
      if (best === undefined || compareInOrder(rank, best.rank) < 0)
        best = { querier, member, rank };
    }
    if (best === undefined) throw noQuerier();
    best.querier.lastUsed = ++this.#sequence;
    return best;
  }

  #shard(tenant: string): readonly Member[] {
    const view = this.#active;
    const size = this.#deps.limits.forTenant(tenant).maxQueriersPerTenant;
    return size <= 0 ? view.members : shuffleShard(view, { tenant, size }).members;
  }

  /** A leaving querier may finish its calls; those of an unhealthy one are abandoned. */
  #follow(): void {
    const { view } = this.#deps.ring;
    const members = new Map(view.members.map((member) => [member.instance.id, member]));
    for (const querier of this.#queriers.values()) {
      const member = members.get(querier.id);
      if (member?.isAlive === false) querier.client.abandon(heartbeatTimedOut(querier));
      else if (member?.instance.address === querier.address) continue;
      this.#close(querier);
    }
    this.#active = view.subset(view.members.filter(takesWrites));
    for (const { instance } of this.#active.members) {
      if (!this.#queriers.has(instance.id)) this.#open(instance);
    }
    for (const gate of this.#gates) gate.resize(this.slots);
  }

  #open({ id, address }: Member["instance"]): void {
    this.#queriers.set(id, {
      id,
      address,
      client: this.#deps.clientFor({ instanceId: id, address }),
      calls: 0,
      health: new PeerHealth(this.#deps.clock),
      lastUsed: 0,
    });
  }

  #close({ id, client }: Querier): void {
    this.#queriers.delete(id);
    const closed = client.close().finally(() => this.#closing.delete(closed));
    this.#closing.add(closed);
  }
}

export function noQuerier(): OpError {
  return new OpError(
    "no-querier",
    "no querier is available: start one (-target=querier) with the same -memberlist.join, and see /querier/ring",
  );
}

/** The ring has not noticed the failure yet. */
function noneReached(cause: unknown): OpError {
  const message = `no querier can be reached; last error: ${errorMessage(cause)}`;
  return new OpError("no-querier", message, {}, { cause });
}

function slotsOf(members: readonly Member[]): number {
  const each = members.map(({ instance }) => stateOf(instance).querySlots ?? 0);
  return each.reduce((sum, slots) => sum + (slots > 0 ? slots : SLOTS_DEFAULT), 0);
}

function compareInOrder(left: readonly number[], right: readonly number[]): number {
  const at = left.findIndex((value, index) => value !== right[index]);
  return at < 0 ? 0 : (left[at] ?? 0) - (right[at] ?? 0);
}

function heartbeatTimedOut({ id, address }: Querier): OpError {
  return new OpError(
    "ingester-unreachable",
    `querier ${id} (${address}) is unhealthy: heartbeat timed out`,
    {
      instance: id,
    },
  );
}

/** The querier itself is unreachable, not an ingester that it called. */
function isUnreached(error: unknown, { id }: Querier): boolean {
  return isUnreachable(error) && error.data["instance"] === id;
}

/** Another querier may succeed with the same request. */
function isRetryable(error: unknown): boolean {
  if (!(error instanceof OpError) || error.code === "timeout") return false;
  return error.code === "too-many-requests" || answerFor(error).status >= 500;
}
