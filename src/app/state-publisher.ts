/** Collects the state that an ingester publishes in its ring entry from the components that know it. */

import { resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { maxOf, minOf } from "../base/arrays.ts";
import { within } from "../base/deadline.ts";
import { CorruptionError } from "../base/errors.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { listBlockIds, listTenants } from "../blocks/tenants.ts";
import { blocksNotIn } from "../blocks/upload-proof.ts";
import { sharesBucket } from "../bucket/open-bucket.ts";
import type { Rings } from "../cluster/rings.ts";
import { inside } from "../config/defaults.ts";
import type { Ingester } from "../ingester/ingester.ts";
import type { LimitsSource } from "../model/limits.ts";
import { keptSinceMs } from "../model/retention.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { FileBucket } from "../objstore/file-bucket.ts";
import { prefixed } from "../objstore/prefixed.ts";
import type { Context } from "../process/context.ts";
import type { BucketGate } from "../replication/bucket-gate.ts";
import { readRestoreGap } from "../replication/copy-record.ts";
import { Coverage, coverageSection } from "../replication/coverage.ts";
import { deletionState } from "../replication/deletion-state.ts";
import { DiskRecords, diskSection } from "../replication/disk-records.ts";
import { UploadProgress } from "../replication/look-back.ts";
import type { RingMember } from "../replication/ring-member.ts";
import type { ReplicaState } from "../replication/state.ts";
import { stateOf } from "../replication/state.ts";
import { ReplicaStatePublisher } from "../replication/state-publisher.ts";
import { tenantFilter } from "../replication/tenant-filter.ts";
import { readWalEnd } from "../replication/wal-end.ts";
import { AHEAD_MS, extraAheadMs } from "../replication/write-quorums.ts";
import type { Manifest } from "../tsdb/manifest.ts";

/** The size of a tenant filter, such that both filters of an entry fit into one gossip packet. */
const FILTER_BYTES_MAX = 64;
/** How long the bucket may take to show that it has a tenant's blocks of the default folder. */
const PROOF_WAIT_MS = 2 * 60_000;

export interface PublisherParts {
  readonly rings: Rings;
  readonly member: RingMember;
  readonly ingester: Pick<Ingester, "status" | "localData" | "oldestUnshippedMs">;
  readonly isSingleProcess: boolean;
  readonly limits: LimitsSource;
  readonly deletedTenants?: DeletedTenants;
}

export function statePublisher(
  context: Context,
  parts: PublisherParts,
  bucket: Bucket,
): ReplicaStatePublisher {
  const { rings, member, ingester, isSingleProcess, deletedTenants } = parts;
  return new ReplicaStatePublisher({
    member,
    clock: context.machine.clock,
    ring: rings.ingester,
    retentionPeriodMs: context.config.tsdb.retentionPeriodMs,
    tenants: () => ingester.status.tenants.map(({ tenant }) => tenant),
    quorum: () => rings.weakestQuorum,
    isWalBlocked: () => ingester.localData.wal().blocked !== undefined,
    uploads: isSingleProcess
      ? undefined
      : new UploadProgress(context.machine.clock, () =>
          oldestUnuploadedMs(ingester.localData, parts.limits),
        ),
    // A single process ends its deletions itself, so it misses none in an outage.
    deletions: () => (isSingleProcess || !deletedTenants ? {} : deletionState(deletedTenants)),
    localBlocks: async (signal) =>
      readsDefaultBucket(context, isSingleProcess)
        ? undefined
        : await localBlocks(context, bucket, signal),
  });
}

/** Builds the components that keep the disk's record in the bucket and remember which blocks the bucket had. */
export function bucketRecords(
  context: Context,
  parts: PublisherParts & {
    readonly manifest: Manifest;
    readonly gate: BucketGate;
    readonly url?: () => string;
  },
  bucket: Bucket,
): { readonly records: DiskRecords; readonly coverage: Coverage } {
  const { rings, member, ingester, isSingleProcess, limits, manifest, gate } = parts;
  const { clock, random, logger, fileSystem } = context.machine;
  const suspect = (): Promise<void> => {
    ingester.localData.shipping?.distrustUploads();
    return coverage.suspect();
  };
  gate.onOpen(async (hasMoved) => (hasMoved ? await suspect() : undefined));
  const records = new DiskRecords({
    ...{ isSingleProcess, bucket, member, clock, random, logger },
    section: manifest.section("disk", diskSection),
    ring: rings.ingester,
    isFlushed: () => gate.mismatch === undefined && isFlushed(ingester),
    readWalEnd: () => readWalEnd(fileSystem, context.config.ingester.wal.dir),
    onBucketBehind: suspect,
    url: parts.url,
  });
  const coverage: Coverage = new Coverage({
    ...{ bucket, clock, logger },
    section: manifest.section("coverage", coverageSection),
    publish: async (missingBlocks) => {
      const isSame = isDeepStrictEqual(stateOf(member.instance ?? {}).missingBlocks, missingBlocks);
      await member.publishState({ missingBlocks });
      // A sync of the records can be the caller, so this must not wait for the next one.
      if (!isSame) void records.refresh();
    },
    localBlocks: (tenant) => ingester.localData.tenants.getLive(tenant)?.blocks.metas ?? [],
    onlyReplicaSinceMs: (tenant) => {
      const local = isSingleProcess ? ingester.localData.tenants.getLive(tenant) : undefined;
      const parts = local === undefined ? [] : [local.head.stats, ...local.blocks.metas];
      return minOf(parts.map(({ minTimeMs = Infinity }) => minTimeMs));
    },
    uploadAgain: async () => {
      // A block that cannot be uploaded is reported with each regular attempt.
      await ingester.localData.shipping?.ship().catch((error: unknown) => {
        if (!(error instanceof CorruptionError)) throw error;
      });
      await records.noteUploadedAgain();
    },
    isCurrent: async () => {
      await gate.mustBeTrusted();
      await records.refresh();
      return records.isCurrent;
    },
    readRestoreGap: (signal) => readRestoreGap(bucket, () => gate.usedIds, signal),
    keptSinceMs: (tenant) => keptSinceMs(limits, tenant, clock.nowMs()),
  });
  return { records, coverage };
}

function oldestUnuploadedMs(
  { tenants, shipping }: Ingester["localData"],
  limits: LimitsSource,
): number {
  const timesMs = tenants.allLive().flatMap(({ name, head, blocks }) => {
    const unshipped = blocks.metas.filter(({ ulid }) => shipping?.isShipped(name, ulid) === false);
    const aheadMs = extraAheadMs(limits.forTenant(name));
    return [head.stats, ...unshipped].map(({ minTimeMs = Infinity }) => minTimeMs - aheadMs);
  });
  return minOf(timesMs);
}

/** Whether the bucket has every sample of this ingester. */
export function isFlushed({
  oldestUnshippedMs,
  status,
}: Pick<Ingester, "oldestUnshippedMs" | "status">): boolean {
  return (
    oldestUnshippedMs === undefined &&
    status.tenants.every(({ minTimeMs }) => minTimeMs === undefined)
  );
}

function defaultBucket({ config }: Context): string {
  return inside(config.dataDir, "blocks");
}

/** Whether all queriers read the default folder of this process. */
function readsDefaultBucket(context: Context, isSingleProcess: boolean): boolean {
  return usesDefaultBucket(context) && (isSingleProcess || sharesBucket(context));
}

function usesDefaultBucket(context: Context): boolean {
  const { backend, filesystem } = context.config.storage;
  return backend === "filesystem" && resolve(filesystem.dir) === resolve(defaultBucket(context));
}

async function localBlocks(
  context: Context,
  bucket: Bucket,
  signal: AbortSignal | undefined,
): Promise<ReplicaState["localBlocks"]> {
  const { config, machine } = context;
  const directory = defaultBucket(context);
  const root = new FileBucket(directory, { ...machine, files: machine.fileSystem });
  const stranded = async (from: Bucket, tenant: string): Promise<string[]> => {
    const ulids = await Array.fromAsync(listBlockIds(from, tenant));
    // A member's own folder proves nothing about what the others read.
    if (signal === undefined || ulids.length === 0 || usesDefaultBucket(context)) return ulids;
    const proof = blocksNotIn(
      bucket,
      tenant,
      { from, ulids },
      { nowMs: machine.clock.nowMs(), signal },
    );
    return (await within(machine.clock, PROOF_WAIT_MS, proof).catch(() => undefined)) ?? ulids;
  };
  const tenants = new Set<string>();
  let newestMs = 0;
  try {
    for (const prefix of new Set(["", config.storage.storagePrefix])) {
      const folder = prefixed(root, prefix);
      for (const tenant of await listTenants(folder)) {
        const madeMs = maxOf([0, ...(await stranded(folder, tenant)).map(ulidTimeMs)]);
        if (madeMs > 0) tenants.add(tenant);
        newestMs = Math.max(newestMs, madeMs);
      }
    }
  } catch (err) {
    machine.logger.warn({ err, directory }, "failed to list the local bucket");
  }
  if (tenants.size > 0 && signal?.aborted === false) {
    machine.logger.warn(
      { directory, tenants: tenants.size },
      "queries do not read the blocks in this directory: copy them to the bucket (docs/operate/move-bucket.md)",
    );
  }
  if (tenants.size === 0) return undefined;
  return { untilMs: newestMs + AHEAD_MS, tenantFilter: tenantFilter(tenants, FILTER_BYTES_MAX) };
}
