/** Asks every ingester that may hold samples to do something, and names the disks that have not. */
import { errorMessage } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { isInRing } from "./absent-disks.ts";
import { ADOPT } from "./adoption.ts";
import { type DiskRecord, readRecords } from "./disk-record.ts";

const CALLS_MAX = 16;

export interface Ingesters {
  readonly ring: Pick<RingWatch, "view" | "descriptor">;
  readonly bucket: Bucket;
}

export interface Answers {
  /** A text for each ingester or disk that has not done it. */
  readonly awaited: string[];
  /** As the bucket had them after the last answer. */
  readonly records: readonly DiskRecord[];
}

/** `ask` has a deadline, and rejects or resolves to a text if the ingester has not done it. Rejects if the bucket fails. */
export async function askIngesters(
  { ring, bucket }: Ingesters,
  ask: (ingester: Instance) => Promise<string | undefined>,
  signal: AbortSignal,
): Promise<Answers> {
  // The descriptor also has excluded zones. Shards change, so any ingester may hold a tenant.
  const holders = (): Instance[] =>
    [...ring.descriptor.values()].filter((one) => isMember(one) && one.hasData);
  const asked = holders();
  const answers = await mapConcurrently(asked, CALLS_MAX, async (ingester) => {
    try {
      return (await ask(ingester)) ?? [];
    } catch (error) {
      signal.throwIfAborted();
      return `${ingester.id} (${errorMessage(error)})`;
    }
  });
  // The records show disks that this ring does not know, as after a restart of the whole cluster.
  const records = [...(await readRecords(bucket, new Map(), () => true, signal)).values()];
  const outside = records.flatMap((record) =>
    record.content === undefined || record.content.flushed || isInRing(record, ring)
      ? []
      : `a data directory of ${record.content.id} that is not in the ring (start Muninn on it, or run \`${ADOPT} --forget-disk=${record.diskId}\` if it is gone)`,
  );
  const joined = holders()
    .filter(({ id }) => !asked.some((one) => one.id === id))
    .map(({ id }) => `${id}, which has just joined`);
  return { awaited: [...answers.flat(), ...outside, ...joined], records };
}
