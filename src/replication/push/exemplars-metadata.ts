/** Sends a batch of exemplars or metadata to its replicas, and waits for a quorum. */
import type { Member } from "../../ring/ring-view.ts";
import type {
  ExemplarMetadataWrites,
  MetadataLimit,
  RejectedMetadata,
} from "../../rpc/exemplars-metadata.ts";
import { type RemoteTimeout, withinTimeout } from "../../write/appender.ts";
import { type QuorumWriterDependencies, writeToQuorum } from "../write.ts";
import { memoizeByRows, type Target } from "./plan.ts";

export interface ExemplarMetadataBatch {
  readonly tenant: string;
  readonly shardSize: number;
  /** The ring token of each item. */
  readonly tokens: Uint32Array;
  /** A message with these items; undefined: all. */
  readonly encode: (items: Uint32Array | undefined) => Uint8Array;
}

/** The rejected items, by their position in the batch. */
export type BatchOutcome = ReadonlyMap<number, MetadataLimit>;

/** Rejects with an OpError if the sender has to retry. */
export type SendBatch = (batch: ExemplarMetadataBatch) => Promise<BatchOutcome>;

export interface ExemplarMetadataReplicasDependencies extends QuorumWriterDependencies {
  readonly clientFor: (member: Member) => ExemplarMetadataWrites;
}

export function sendToLocal(ingester: ExemplarMetadataWrites, timeout: RemoteTimeout): SendBatch {
  return async ({ tenant, encode }) => {
    const rejected = await withinTimeout(timeout, ingester.push(tenant, encode(undefined)));
    return new Map(rejected.map(({ index, reason }) => [index, reason]));
  };
}

export function sendToReplicas(deps: ExemplarMetadataReplicasDependencies): SendBatch {
  return async ({ tenant, shardSize, tokens, encode }) => {
    const messageOf = memoizeByRows(encode);
    const send = async ({ member, rows }: Target): Promise<readonly RejectedMetadata[]> =>
      await deps.clientFor(member).push(tenant, messageOf(rows));
    const { responses } = await writeToQuorum(
      { tenant, shardSize, tokens, attempt: (plan) => ({ plan, send }) },
      deps,
    );
    // A limit counts as a success: replicas that disagree about it must not make the sender retry.
    const rejected = new Map<number, MetadataLimit>();
    for (const { target, response } of responses) {
      for (const { index, reason } of response) rejected.set(target.rows?.[index] ?? index, reason);
    }
    return rejected;
  };
}
