/** A member that does not share the others' bucket does not start (docs/internals/decisions/0035-shared-bucket.md). */

import { type Clock, sleep } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { OpError } from "../base/errors.ts";
import { readBucketId } from "../blocks/ingested.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { instanceId } from "../cluster/ring-names.ts";
import type { Rings } from "../cluster/rings.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { Context } from "../process/context.ts";
import { ADOPT, readAdoption } from "../replication/adoption.ts";
import { type BucketGate, idOf } from "../replication/bucket-gate.ts";
import { namesText, stateOf } from "../replication/state.ts";
import type { Instance } from "../ring/instance.ts";
import type { ObjectStorage } from "./object-storage.ts";
import { sharesBucket } from "./open-bucket.ts";

/** Members that start together on one bucket agree on its ID well within this time. */
export const SETTLE_MS = 5_000;
export const LOOK_MS = 100;
/** A bucket that is slower than this counts as unavailable, which never blocks a start. */
export const READ_MS = 2_000;

interface BucketParts {
  readonly bucket: ObjectStorage;
  readonly bucketGate: BucketGate;
  readonly cluster: Cluster;
  readonly rings: Rings;
}

/**
 * Throws if running ingesters use another bucket. `stage`: an ingester asks before it enters the ring and again after that, when
 * those that start at the same moment can be waited for; other members ask once.
 */
export async function mustShareBucket(
  context: Context,
  { bucket, bucketGate, cluster, rings }: BucketParts,
  stage: "entering" | "entered" | "no-ingester",
): Promise<void> {
  if (cluster.isSingleProcess) return;
  const { config, machine } = context;
  const ownId = stage === "no-ingester" ? "" : instanceId("ingester", config, machine.hostName);
  const ungated = bucket.ungated("bucket-identity");
  const untilMs = machine.clock.monotonicMs() + SETTLE_MS;
  let adopted: readonly string[] | undefined;
  for (;;) {
    const { found } = bucketGate;
    if (found === undefined) return;
    const peers = rings.ingester.view.members
      .map(({ instance }) => instance)
      .filter(({ id }) => id !== ownId);
    const responding = cluster.reachability?.responding() ?? new Set();
    // The entry of an earlier process says nothing about the present one's bucket.
    const running = peers.filter(
      ({ id, heartbeatMs }) => responding.has(id) && heartbeatMs >= cluster.startedAtMs(id),
    );
    // Members that have not entered cannot count each other, so one that is merely first must not keep them out.
    const established = running.filter(({ hasData }) => hasData || stage !== "entering");
    let rivals = rivalsOf(found.id, peers, established);
    if (rivals.length > 0) {
      adopted ??= await adoptedIds(ungated, machine.clock);
      if (adopted === undefined) return;
      rivals = rivals.filter((one) => adopted?.includes(idOf(one) ?? "") !== true);
    }
    // Without an ingester, nothing gives the directory an ID by which the others could tell.
    const isUnproven =
      stage === "no-ingester" &&
      !sharesBucket(context) &&
      (cluster.gossip?.liveCount ?? 0) > 1 &&
      !peers.some((one) => found.id !== undefined && idOf(one) === found.id);
    // A new member's first entry has no bucket ID yet.
    const settled = running.filter((one) => one.hasData || idOf(one) !== undefined);
    const isAwaiting =
      stage !== "entering" &&
      responding.values().some((id) => id !== ownId && !settled.some((one) => one.id === id));
    const isRefused = rivals.length > 0 || isUnproven;
    if (!isRefused && !isAwaiting) return;
    if (machine.clock.monotonicMs() >= untilMs) {
      if (!isRefused) return;
      // `found` may be from before the first ingester gave this bucket its ID.
      const again = await currentId(ungated, machine.clock);
      if (again === undefined) return;
      const isNew = again.id !== found.id && again.id !== undefined;
      if (isNew && peers.some((one) => idOf(one) === again.id)) return;
      throw notShared(context, ungated.name, rivals);
    }
    await sleep(machine.clock, LOOK_MS);
  }
}

/** The running peers on a bucket that has at least as many users as ours. Stopped ones count, so a stray one cannot lock them out. */
function rivalsOf(
  id: string | undefined,
  peers: readonly Instance[],
  running: readonly Instance[],
): Instance[] {
  const users = Map.groupBy(peers, idOf);
  const ours = 1 + (id === undefined ? 0 : (users.get(id)?.length ?? 0));
  return running.filter((one) => {
    const theirs = stateOf(one).otherBucket === undefined ? idOf(one) : undefined;
    return theirs !== undefined && theirs !== id && (users.get(theirs)?.length ?? 0) >= ours;
  });
}

/** Undefined if the bucket does not say in time. */
function currentId(bucket: Bucket, clock: Clock): Promise<{ id: string | undefined } | undefined> {
  const reading = readBucketId(bucket, undefined).then(
    (id) => ({ id }),
    () => undefined,
  );
  return within(clock, READ_MS, reading);
}

/** The IDs of the buckets that this one succeeds; undefined if it does not say in time. */
function adoptedIds(bucket: Bucket, clock: Clock): Promise<readonly string[] | undefined> {
  const reading = readAdoption(bucket).then(
    (adoption) => adoption?.succeeds ?? [],
    () => undefined,
  );
  return within(clock, READ_MS, reading);
}

function notShared(context: Context, name: string, rivals: readonly Instance[]): OpError {
  const whom = namesText(rivals.map(({ id }) => id).toSorted()) || "the other members";
  const cure = sharesBucket(context)
    ? `Give all members the same blocks_storage, and mount its volume if it is a directory. To move the cluster to this bucket without its blocks, run \`${ADOPT} --from=${idOf(rivals[0] ?? {})}\` with the server's storage flags`
    : "It is the default directory, which each member has for itself. Give all members the same blocks_storage: s3, azure or gcs, or a blocks_storage.filesystem.dir that all of them mount. Copy the blocks that this directory has there";
  return new OpError(
    "bucket-not-shared",
    `${name} is not the bucket of ${whom}, so queries would miss samples. ${cure}`,
  );
}
