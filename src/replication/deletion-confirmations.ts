/** Asks every ingester to confirm a tenant's final series deletions (docs/internals/decisions/0039-confirmed-deletions.md). */
import { errorMessage } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import type { DeletionConfirmer } from "../rpc/calls/deletions.ts";
import { isInRing } from "./absent-disks.ts";
import { ADOPT } from "./adoption.ts";
import { readRecords } from "./disk-record.ts";
import type { LocalData } from "./repair/local-data.ts";

const CALLS_MAX = 16;

export interface ConfirmationDependencies {
  readonly ring: Pick<RingWatch, "view" | "descriptor">;
  readonly bucket: Bucket;
  /** Resolves to those of `ids` that the ingester has applied. It has a deadline. */
  readonly confirm: (
    ingester: Instance,
    tenant: string,
    ids: readonly string[],
    signal: AbortSignal,
  ) => Promise<readonly string[]>;
}

/** The ingester's side. */
export function confirmerOf(local: LocalData): DeletionConfirmer {
  return {
    confirmDeletions: async (tenant, ids, signal) => {
      local.mustRun();
      return (await local.shipping?.confirmDeletions(tenant, ids, signal)) ?? [];
    },
  };
}

/** Returns a text for each ingester or disk that has not confirmed all of `ids`. Rejects if the bucket fails. */
export async function awaitedIngesters(
  { ring, bucket, confirm }: ConfirmationDependencies,
  tenant: string,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  // The descriptor also has excluded zones. Shards change, so any ingester may hold the tenant.
  const holders = (): Instance[] =>
    [...ring.descriptor.values()].filter((one) => isMember(one) && one.hasData);
  const asked = holders();
  const answers = await mapConcurrently(asked, CALLS_MAX, async (ingester) => {
    try {
      const applied = new Set(await confirm(ingester, tenant, ids, signal));
      if (ids.every((id) => applied.has(id))) return [];
      return [`${ingester.id}, which does not find the request in its bucket`];
    } catch (error) {
      signal.throwIfAborted();
      return [`${ingester.id} (${errorMessage(error)})`];
    }
  });
  // The records show disks that this ring does not know, as after a restart of the whole cluster.
  const records = await readRecords(bucket, new Map(), () => true, signal);
  const outside = [...records.values()].flatMap((record) =>
    record.content === undefined || record.content.flushed || isInRing(record, ring)
      ? []
      : `a data directory of ${record.content.id} that is not in the ring (start Muninn on it, or run \`${ADOPT} --forget-disk=${record.diskId}\` if it is gone)`,
  );
  const joined = holders()
    .filter(({ id }) => !asked.some((one) => one.id === id))
    .map(({ id }) => `${id}, which has just joined`);
  return [...answers.flat(), ...outside, ...joined];
}
