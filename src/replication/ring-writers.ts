/** Asks the owners of some series in the ring who wrote them last. */
import type { Member } from "../ring/ring-view.ts";
import type { IngesterClient } from "../rpc/ingester.ts";
import { Writers, type WritersQuery, type WritersSource, writersFrame } from "../rpc/writers.ts";
import { withinTimeout } from "../write/appender.ts";
import { planReplicas, type Target } from "./push/plan.ts";
import { type QuorumWriterDependencies, writeToQuorum } from "./write.ts";

export interface RingWritersDependencies extends QuorumWriterDependencies {
  readonly clientFor: (member: Member) => Pick<IngesterClient, "lastSamples">;
  readonly shardSize: (tenant: string) => number;
  /** Whether gossip suspects the ingester or has declared it dead. */
  readonly isUnreachable?: (instanceId: string) => boolean;
  /** The id that an ingester in this process has. */
  readonly localId?: string;
}

/** After this long, a quorum is quicker than a single ingester. */
const ONE_TIMEOUT_MS = 250;

export class RingWriters implements WritersSource {
  readonly #deps: RingWritersDependencies;
  /** By ingester, the lookups in flight. */
  readonly #calls = new Map<string, number>();
  #turn = 0;

  constructor(deps: RingWritersDependencies) {
    this.#deps = deps;
  }

  async ofOne(query: WritersQuery): Promise<Writers | undefined> {
    const { ring, clock, shardSize } = this.#deps;
    const { tenant, tokens } = query;
    const plan = planReplicas(ring.shard({ tenant, size: shardSize(tenant) }), tokens);
    if ("fault" in plan) return undefined;
    const targets = this.#inOrder(plan.targets);
    const [first] = targets;
    const read = async (): Promise<Writers> => {
      if (first && first.rows === undefined) return await this.#ask(query, first);
      const isAsked = new Uint8Array(tokens.length);
      const found = Writers.withoutSamples(tokens.length);
      const calls = targets.map(async (target) => {
        const own = target.rows ?? tokens.map((_, row) => row);
        const rows = own.filter((row) => isAsked[row] === 0);
        for (const row of rows) isAsked[row] = 1;
        if (rows.length > 0) found.merge(await this.#ask(query, { ...target, rows }), rows);
      });
      await Promise.all(calls);
      return found;
    };
    return await withinTimeout({ clock, remoteTimeoutMs: ONE_TIMEOUT_MS }, read()).catch(
      () => undefined,
    );
  }

  /** A write quorum overlaps that of every acknowledged push. */
  async ofQuorum(query: WritersQuery): Promise<Writers> {
    const { tenant, tokens } = query;
    const { responses } = await writeToQuorum(
      {
        tenant,
        tokens,
        shardSize: this.#deps.shardSize(tenant),
        attempt: (plan) => ({ plan, send: (target) => this.#ask(query, target) }),
      },
      this.#deps,
    );
    const found = Writers.withoutSamples(tokens.length);
    for (const { target, response } of responses) found.merge(response, target.rows);
    return found;
  }

  /** The least busy first, so that one that hangs delays few pushes. Among equals, that of this process, then in turns. */
  #inOrder(targets: readonly Target[]): Target[] {
    const { localId, isUnreachable } = this.#deps;
    const from = this.#turn++ % targets.length;
    const costOf = ({ member: { instance } }: Target): number =>
      (isUnreachable?.(instance.id) ? 1e9 : (this.#calls.get(instance.id) ?? 0)) +
      (instance.id === localId ? 0 : 0.5);
    return [...targets.slice(from), ...targets.slice(0, from)].sort(
      (a, b) => costOf(a) - costOf(b),
    );
  }

  async #ask(query: WritersQuery, { member, rows }: Target): Promise<Writers> {
    const frame = writersFrame(query, rows);
    const { id } = member.instance;
    this.#calls.set(id, (this.#calls.get(id) ?? 0) + 1);
    try {
      return new Writers(await this.#deps.clientFor(member).lastSamples(query.tenant, frame));
    } finally {
      const left = (this.#calls.get(id) ?? 1) - 1;
      if (left > 0) this.#calls.set(id, left);
      else this.#calls.delete(id);
    }
  }
}
