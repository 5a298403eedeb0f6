/** The modules through which all components read the bucket. */

import type { onRequestHookHandler } from "fastify";
import { newUlid } from "../base/ulid.ts";
import { BucketIndexes } from "../blocks/bucket-indexes.ts";
import { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { KNOWN_DELETIONS_DEFAULTS, KnownDeletions } from "../blocks/deletions/known-deletions.ts";
import { ObjectStorage } from "../bucket/object-storage.ts";
import { mustShareBucket } from "../bucket/shared-bucket.ts";
import { importBucketFiles, wouldRemoveData } from "../ingester/bucket-memory.ts";
import { appliedDeletions } from "../ingester/local-deletions.ts";
import { bucketMetrics } from "../objstore/metrics.ts";
import { listDeletions } from "../replication/adoption.ts";
import { watchBucketChanges } from "../replication/bucket-changes.ts";
import { BucketGate, bucketSection } from "../replication/bucket-gate.ts";
import { announcedDeletions, cutOffIngesters, deletedByMs } from "../replication/deletion-state.ts";
import { Manifest } from "../tsdb/manifest.ts";
import { Caches } from "./caches.ts";
import { keepLabel } from "./cluster-label.ts";
import { type Module, moduleOf } from "./module.ts";
import { bucketIndexesOptions } from "./options.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

/** The bucket clients, which depend only on the limits. */
export const bucketModules: readonly Module<Parts>[] = [
  module("bucket", ["limits"], ({ config, machine, registry }, { limits }) => {
    const part = new ObjectStorage(config, limits, machine, bucketMetrics(registry));
    return {
      part,
      start: () => part.start(),
      stop: () => part.stop(),
      progress: () => part.progress,
    };
  }),

  module("manifest", ["dataDir"], ({ config, machine }) => {
    const part = new Manifest(config.tsdb.dir, { ...machine, files: machine.fileSystem });
    return { part, start: () => part.load() };
  }),

  module("caches", [], (context) => {
    const part = new Caches(context);
    return { part, stop: () => part.close() };
  }),
];

/** The modules that check the bucket's ID, and only then read its deleted tenants. */
export const identityModules: readonly Module<Parts>[] = [
  module("bucketGate", ["manifest?", "bucket", "cluster", "rings"], (context, parts) => {
    const { config, machine } = context;
    const { manifest, bucket, cluster, rings } = parts;
    const [files, { dir }] = [machine.fileSystem, config.tsdb];
    const ungated = bucket.ungated("bucket-identity");
    const disk = manifest && {
      section: manifest.section("bucket", bucketSection),
      newId: () => newUlid(machine.clock.nowMs(), machine.random),
      hasUnseenDeletions: async (signal: AbortSignal) => {
        const applied = appliedDeletions(manifest);
        for (const one of await listDeletions(ungated, signal))
          if (await wouldRemoveData(files, dir, one, applied)) return true;
        return false;
      },
    };
    const part = new BucketGate({
      bucket: ungated,
      disk,
      isShared: !cluster.isSingleProcess,
      cluster,
      ring: rings.ingester,
      onHealth: (problem) => bucket.noteHealth(problem),
      clock: machine.clock,
    });
    bucket.gate = part;
    if (manifest) keepLabel(context, { ...parts, bucketGate: part }, manifest);
    const start = async (): Promise<void> => {
      if (disk) await importBucketFiles(files, dir, disk.section);
      await part.start(bucket.notice === undefined);
      await mustShareBucket(
        context,
        { ...parts, bucketGate: part },
        disk ? "entering" : "no-ingester",
      ).catch((error: unknown) => {
        part.stop();
        throw error;
      });
    };
    return { part, start, stop: async () => part.stop(), progress: () => bucket.progress };
  }),

  module(
    "deletedTenants",
    ["bucket", "bucketGate", "rings"],
    ({ machine }, { bucket, bucketGate: trust, rings }) => {
      const part = new DeletedTenants({
        ...machine,
        trust,
        announced: () => announcedDeletions(rings.compactor.view, rings.ingester.view),
        bucket: bucket.bucketFor("deleted-tenants"),
      });
      const start = async (): Promise<void> => {
        await part.start();
        rings.compactor.onChange(() => void part.poll());
      };
      return { part, start, stop: async () => part.stop(), progress: () => bucket.progress };
    },
  ),
];

/** Returns a hook that refuses changes stored only in the bucket until the process knows that it has the right bucket. */
export function changesHook(parts: Pick<Parts, "gate" | "bucketGate">): onRequestHookHandler {
  return (request, reply, done) => {
    if (request.method === "GET" || request.method === "HEAD") return done();
    parts.gate.hook(request, reply, (closed) => {
      if (closed !== undefined) return done(closed);
      parts.bucketGate.mustAcceptChanges().then(() => done(), done);
    });
  };
}

/** The modules for series deletions and bucket indexes. */
export const blockModules: readonly Module<Parts>[] = [
  module(
    "deletions",
    ["limits", "bucket", "deletedTenants", "rings"],
    ({ machine }, { limits, bucket, deletedTenants, rings }) => ({
      part: new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, {
        ...machine,
        logger: machine.logger.child({ component: "deletions" }),
        limits,
        bucket: bucket.bucketFor("querier"),
        deletedTenants,
        cutOffIngesters: () => cutOffIngesters(rings.ingester.view),
        deletedByMs: (tenant) => deletedByMs(rings.ingester.view, tenant),
      }),
    }),
  ),

  module(
    "bucketIndexes",
    ["bucket", "deletedTenants", "rings"],
    ({ config, machine, registry }, { bucket, deletedTenants, rings }) => {
      const ringChanges = watchBucketChanges(rings.ingester, machine.clock);
      const part = new BucketIndexes(
        {
          ...bucketIndexesOptions(config),
          ignoreDeletionMarksDelayMs: config.storeGateway.ignoreDeletionMarksDelayMs,
        },
        {
          ...machine,
          logger: machine.logger.child({ component: "bucket-index" }),
          registry,
          deletedTenants,
          changes: () => ringChanges() + bucket.changes,
          bucket: bucket.bucketFor("querier"),
        },
      );
      return { part };
    },
  ),
];
