/** Sends a batch of exemplars or metadata to its replicas, and waits for a quorum. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { WriteQuorum } from "../ring/quorum.ts";
import { type Member, type RingView } from "../ring/ring-view.ts";
import type { ShardRequest } from "../ring/shuffle-shard.ts";
import type { ExemplarMetadataWrites, MetadataLimit } from "../rpc/exemplars-metadata.ts";
import { planReplicas, type ReplicaPlan } from "./replica-plan.ts";
import { failureOf } from "./replicated-store.ts";
import { FINAL_REFUSALS } from "./row-store.ts";

export interface ExtrasBatch {
  readonly tenant: string;
  readonly shardSize: number;
  /** The ring token of each item. */
  readonly tokens: Uint32Array;
  /** A message with these items; undefined: all. */
  readonly encode: (items: Uint32Array | undefined) => Uint8Array;
  /** An ingester without the capability counts as a success, so that it cannot fail the push. */
  readonly isOptional: boolean;
}

/** Items are positions in the batch. */
export interface BatchOutcome {
  readonly rejected: ReadonlyMap<number, MetadataLimit>;
  /** Items whose replicas all lack the capability. */
  readonly unsupported: ReadonlySet<number>;
  /** Copies that were not sent because a replica lacks the capability. */
  readonly skippedCopies: number;
}

/** Rejects with an OpError if the sender has to retry. */
export type SendBatch = (batch: ExtrasBatch) => Promise<BatchOutcome>;

export interface ExtrasReplicasDependencies {
  readonly ring: {
    shard(request: ShardRequest): RingView;
    changed(timeoutMs: number): Promise<boolean>;
  };
  readonly clientFor: (member: Member) => ExemplarMetadataWrites;
  readonly clock: Clock;
  readonly remoteTimeoutMs: number;
}

type Timeout = Pick<ExtrasReplicasDependencies, "clock" | "remoteTimeoutMs">;

/** As for samples: a ring change or a replica that is shutting down should not fail a push. */
const RETRY_AFTER_MS = [100, 400];

export function sendToLocal(ingester: ExemplarMetadataWrites, timeout: Timeout): SendBatch {
  return async ({ tenant, encode }) => {
    const rejected = await within(timeout, ingester.push(tenant, encode(undefined)));
    return {
      rejected: new Map(rejected.map(({ index, reason }) => [index, reason])),
      unsupported: new Set(),
      skippedCopies: 0,
    };
  };
}

export function sendToReplicas(deps: ExtrasReplicasDependencies): SendBatch {
  const { ring, clock, remoteTimeoutMs } = deps;
  const withRetries = async (batch: ExtrasBatch): Promise<BatchOutcome> => {
    const untilMs = clock.monotonicMs() + remoteTimeoutMs;
    for (let attempt = 0; ; attempt++) {
      try {
        const view = ring.shard({ tenant: batch.tenant, size: batch.shardSize });
        const plan = planReplicas(view, batch.tokens, undefined);
        if ("fault" in plan) throw new OpError("too-few-replicas", plan.fault);
        return await sendOnce(batch, plan, deps);
      } catch (error) {
        const waitMs = RETRY_AFTER_MS[attempt] ?? Infinity;
        const isFinal = !(error instanceof OpError) || FINAL_REFUSALS.has(error.code);
        if (isFinal || clock.monotonicMs() + waitMs >= untilMs) throw error;
        await ring.changed(waitMs);
      }
    }
  };
  return (batch) => within(deps, withRetries(batch));
}

function sendOnce(
  { tenant, tokens, encode, isOptional }: ExtrasBatch,
  plan: ReplicaPlan,
  { clientFor }: ExtrasReplicasDependencies,
): Promise<BatchOutcome> {
  const capable = plan.targets.filter(({ member }) => hasCapability(member.instance, "exemplars"));
  const rejected = new Map<number, MetadataLimit>();
  const outcome = { rejected, ...withoutCapability(plan, capable, tokens) };
  const oldReplicas = plan.groups.map(({ replicas }) => replicas);
  for (const { groups } of capable) for (const group of groups) oldReplicas[group]!--;
  // Old replicas count as successes, but one real copy is needed where there can be one.
  const quorum = new WriteQuorum(
    plan.groups.map(({ replicas, minSuccess }, group) => ({
      replicas,
      minSuccess: isOptional
        ? minSuccess
        : Math.min(replicas, Math.max(minSuccess, oldReplicas[group]! + 1)),
    })),
  );
  for (const target of plan.targets) if (!capable.includes(target)) quorum.succeeded(target.groups);
  return new Promise((resolve, reject) => {
    const judge = (): void => {
      const { verdict } = quorum;
      // A copy: later responses must not change it.
      if (verdict.outcome === "stored") resolve({ ...outcome, rejected: new Map(rejected) });
      else if ("cause" in verdict) reject(verdict.cause as OpError);
    };
    const messages = new Map<Uint32Array | undefined, Uint8Array>();
    for (const target of capable) {
      const { member, groups, rows } = target;
      const message = messages.get(rows) ?? encode(rows);
      messages.set(rows, message);
      const send = async (): Promise<void> => {
        try {
          // A limit is a response: replicas that disagree about it must not make the sender retry.
          for (const { index, reason } of await clientFor(member).push(tenant, message)) {
            rejected.set(rows?.[index] ?? index, reason);
          }
          quorum.succeeded(groups);
        } catch (error) {
          quorum.failed(groups, "server", failureOf(target, error).error);
        }
        judge();
      };
      void send();
    }
    judge();
  });
}

function withoutCapability(
  { targets }: ReplicaPlan,
  capable: ReplicaPlan["targets"],
  tokens: Uint32Array,
): Omit<BatchOutcome, "rejected"> {
  if (capable.length === targets.length) return { unsupported: new Set(), skippedCopies: 0 };
  const unsupported = new Set(tokens.keys());
  let skippedCopies = 0;
  for (const target of targets) {
    if (!capable.includes(target)) skippedCopies += (target.rows ?? tokens).length;
    else for (const item of target.rows ?? tokens.keys()) unsupported.delete(item);
  }
  return { unsupported, skippedCopies };
}

function within<Result>(
  { clock, remoteTimeoutMs }: Timeout,
  work: Promise<Result>,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(remoteTimeoutMs, () => {
      const text = `exemplars or metadata were not stored within ${remoteTimeoutMs} ms`;
      reject(new OpError("ingester-timeout", text));
    });
    void work.then(resolve, reject).finally(() => timer.cancel());
  });
}
