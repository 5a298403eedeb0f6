/** Finds the members that take queries. A query frontend is in no ring, so each advertises its address by gossip. */
import type { QueryOverview } from "../api/api-server.ts";
import { parseMeta } from "../cluster/members.ts";
import { ingesterId } from "../cluster/own-gossip.ts";
import { instanceAddress } from "../cluster/rings.ts";
import type { Member } from "../gossip/membership/member.ts";
import type { Context } from "../process/context.ts";
import { type MemberQueries, QUERIES_CALLS } from "../rpc/calls/queries.ts";
import { routesOf } from "../rpc/http/call.ts";
import type { RpcClient } from "../rpc/http/rpc-client.ts";
import { poolOf, type RpcPool } from "../rpc/http/rpc-pool.ts";
import type { QueryMember } from "./cluster-queries.ts";
import type { ClusterParts } from "./cluster-sources.ts";
import { ownQueries } from "./own-queries.ts";

const ROLES = new Set(["all", "querier", "query-frontend"]);
const DOWN = "down or unreachable";
const STARTING = { node: "other members", queries: "this process has not joined them yet" };

type Parts = Pick<ClusterParts, "cluster" | "rings" | "rpc">;

export class QueryMembers {
  readonly #context: Context;
  readonly #parts: Parts;
  readonly #own: MemberQueries | undefined;
  readonly #pool: RpcPool<RpcClient<MemberQueries>>;

  /** `overview` undefined: this process takes no queries. */
  constructor(context: Context, parts: Parts, overview: QueryOverview | undefined) {
    const { clock } = context.machine;
    this.#context = context;
    this.#parts = parts;
    this.#own = overview && ownQueries(overview, clock);
    this.#pool = poolOf(QUERIES_CALLS, "member", parts.rpc.clientOptions, { clock });
    if (this.#own !== undefined) parts.rpc.serve(routesOf(QUERIES_CALLS, this.#own));
  }

  start(): void {
    const { cluster, rpc } = this.#parts;
    if (this.#own === undefined || rpc.address === undefined) return;
    cluster.advertise({ queries: instanceAddress(this.#context, "querier", rpc.address) });
  }

  stop(): Promise<void> {
    return this.#pool.close();
  }

  all(): QueryMember[] {
    const { gossip } = this.#parts.cluster;
    const name = gossip?.status.nodeName ?? this.#context.machine.hostName;
    const node = ingesterId(this.#context) ?? name;
    const own = this.#own === undefined ? [] : [{ node, queries: this.#own }];
    if (gossip === undefined) return own;
    if (this.#parts.rpc.address === undefined) return [...own, STARTING];
    const processes = gossip.members.filter((one) => one.name !== name && one.status !== "left");
    this.#pool.retain(new Set(processes.map((one) => one.name)));
    const known = [...own, ...processes.flatMap((one) => this.#memberOf(one) ?? [])];
    // A member's former process stays in gossip for a while after a restart.
    const running = known.filter(({ queries }) => queries !== DOWN);
    const down = new Set([...known.map((one) => one.node), ...this.#downInRing()]);
    for (const one of running) down.delete(one.node);
    if (!this.#parts.cluster.isSynced) running.push(STARTING);
    return [...running, ...[...down].map((id) => ({ node: id, queries: DOWN }))];
  }

  #memberOf({ name, meta, status }: Member): QueryMember | undefined {
    const { role = "", ingester: node = name, queries: address } = parseMeta(meta);
    if (!role.split(",").some((one) => ROLES.has(one))) return undefined;
    if (status === "dead") return { node, queries: DOWN };
    if (address === undefined) return { node, queries: "still starting" };
    return { node, queries: this.#pool.clientFor({ instanceId: name, address }) };
  }

  /** Gossip forgets a dead member sooner than the ring does. */
  #downInRing(): string[] {
    const { cluster, rings } = this.#parts;
    const failing = cluster.otherReachability?.failing();
    return rings.querier
      .status()
      .instances.filter(({ id, isAlive }) => !isAlive || failing?.get(id) === "dead")
      .map(({ id }) => id);
  }
}
