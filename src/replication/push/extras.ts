/** Sends a batch of exemplars or metadata to its replicas, and waits for a quorum. */
import type { Member } from "../../ring/ring-view.ts";
import type {
  ExemplarMetadataWrites,
  MetadataLimit,
  RejectedMetadata,
} from "../../rpc/exemplars-metadata.ts";
import { type RemoteTimeout, withinTimeout } from "../../write/appender.ts";
import { hasCapability } from "../capabilities.ts";
import { type Calls, type QuorumWriterDependencies, writeToQuorum } from "../write.ts";
import { memoizeByRows, type ReplicaPlan, type Target } from "./plan.ts";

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

export interface ExtrasReplicasDependencies extends QuorumWriterDependencies {
  readonly clientFor: (member: Member) => ExemplarMetadataWrites;
}

export function sendToLocal(ingester: ExemplarMetadataWrites, timeout: RemoteTimeout): SendBatch {
  return async ({ tenant, encode }) => {
    const rejected = await withinTimeout(timeout, ingester.push(tenant, encode(undefined)));
    return {
      rejected: new Map(rejected.map(({ index, reason }) => [index, reason])),
      unsupported: new Set(),
      skippedCopies: 0,
    };
  };
}

export function sendToReplicas(deps: ExtrasReplicasDependencies): SendBatch {
  return async (batch) => {
    const { tenant, shardSize, tokens } = batch;
    const { plan, responses } = await writeToQuorum(
      { tenant, shardSize, tokens, attempt: (replicas) => callsFor(batch, replicas, deps) },
      deps,
    );
    // A limit counts as a success: replicas that disagree about it must not make the sender retry.
    const rejected = new Map<number, MetadataLimit>();
    for (const { target, response } of responses) {
      for (const { index, reason } of response) rejected.set(target.rows?.[index] ?? index, reason);
    }
    return { rejected, ...withoutCapability(plan, tokens) };
  };
}

/** Replicas without the capability are not called and count as successes. */
function callsFor(
  { tenant, encode, isOptional }: ExtrasBatch,
  plan: ReplicaPlan,
  { clientFor }: ExtrasReplicasDependencies,
): Calls<readonly RejectedMetadata[]> {
  const messageOf = memoizeByRows(encode);
  return {
    plan: isOptional ? plan : requireOneCopy(plan),
    send: async (target) =>
      isCapable(target) ? await clientFor(target.member).push(tenant, messageOf(target.rows)) : [],
  };
}

/** Raises each quorum so that it includes a replica with the capability, if there is one. */
function requireOneCopy(plan: ReplicaPlan): ReplicaPlan {
  const skipped = plan.groups.map(() => 0);
  for (const target of plan.targets) {
    if (!isCapable(target)) for (const group of target.groups) skipped[group]!++;
  }
  const groups = plan.groups.map(({ replicas, minSuccess }, group) => ({
    replicas,
    minSuccess: Math.min(replicas, Math.max(minSuccess, skipped[group]! + 1)),
  }));
  return { ...plan, groups };
}

function withoutCapability(
  { targets }: ReplicaPlan,
  tokens: Uint32Array,
): Omit<BatchOutcome, "rejected"> {
  if (targets.every(isCapable)) return { unsupported: new Set(), skippedCopies: 0 };
  const unsupported = new Set(tokens.keys());
  let skippedCopies = 0;
  for (const target of targets) {
    if (!isCapable(target)) skippedCopies += (target.rows ?? tokens).length;
    else for (const item of target.rows ?? tokens.keys()) unsupported.delete(item);
  }
  return { unsupported, skippedCopies };
}

function isCapable({ member }: Target): boolean {
  return hasCapability(member.instance, "exemplars");
}
