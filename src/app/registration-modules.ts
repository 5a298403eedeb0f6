/** Registers an ingester's disk and rule storage in the bucket, so that only its deletions remove their data. */
import { isDeepStrictEqual } from "node:util";
import { unlessMissing } from "../base/own-files.ts";
import { hasDeletionMark, listDeletedTenants } from "../blocks/deleted-tenants.ts";
import { wouldCut } from "../ingester/deletion-ranges.ts";
import { isOwnBucket, type LastUploads, readLastUploads } from "../ingester/last-uploads.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type HeldData, type NameStore, Registration } from "../replication/registration.ts";
import type { BucketRules } from "../ruler/store/bucket-rules.ts";
import type { RuleGuard } from "../ruler/store/source.ts";
import { type Context, moduleOf } from "./module.ts";
import type { Parts } from "./parts.ts";
import { ruleBucketOptions } from "./ruler-options.ts";

const module = moduleOf<Parts>();

/** A start does not wait longer for the bucket. */
const WAIT_MS = 2_000;
const RULES_NAME_KEY = "__mimir_cluster/muninn-registration";
const NAME_BYTES_MAX = 1024;

function registration(
  { machine }: Context,
  { bucket, bucketIdentity }: Pick<Parts, "bucket" | "bucketIdentity">,
  subject: string,
  names: NameStore,
): Registration {
  return new Registration({
    ...machine,
    subject,
    names,
    bucket: bucket.bucketFor("deleted-tenants"),
    isSuspect: async () => {
      await bucketIdentity.refresh();
      return bucketIdentity.doubt !== undefined;
    },
  });
}

/** Comes before the first deletion is read. */
export const diskRegistrationModule = module(
  "diskRegistration",
  ["dataDir", "bucket", "bucketIdentity"],
  (context, parts) => {
    const { fileSystem: files, logger } = context.machine;
    const { tsdb, ingester } = context.config;
    const path = `${tsdb.dir}/~registration`;
    const load = (): Promise<Uint8Array | undefined> => unlessMissing(files.readFile(path));
    let uploads: LastUploads | undefined;
    const lastUploads = async (): Promise<LastUploads> =>
      (uploads ??= await readLastUploads(tsdb.dir, ingester.wal.dir, { files, logger }));
    const part = registration(context, parts, "this data directory", {
      load,
      save: (name) => files.writeFileAtomic(path, name),
      isOwn: async (signal) =>
        isOwnBucket(parts.bucket.bucketFor("deleted-tenants"), await lastUploads(), signal),
    });
    parts.bucketIdentity.registration = part;
    // Before the ingester writes anything. It reports a bad disk itself, and the check reads again after a failure.
    const start = async (): Promise<void> => {
      await load()
        .then(async (name) => name ?? (await lastUploads()))
        .catch(() => undefined);
    };
    return { part, start, stop: async () => part.stop() };
  },
);

/** Comes after the disk's data is loaded. */
export const diskCheckModule = module(
  "diskCheck",
  ["bucket", "diskRegistration", "deletedTenants", "ingester", "extrasStore"],
  (_context, { bucket, diskRegistration, deletedTenants, ingester, extrasStore }) => {
    const counted = bucket.bucketFor("deleted-tenants");
    const data: HeldData = {
      tenants: async () => {
        const heads = ingester.ingester.localData.tenants.allLive().map(({ name }) => name);
        return [...new Set([...heads, ...extrasStore.tenantNames()])];
      },
      reachedBy: async (signal) => {
        const deleted = await listDeletedTenants(counted, signal);
        const { tenants, shipping } = ingester.ingester.localData;
        return async (name) => {
          const head = tenants.getLive(name);
          const applied = new Set(shipping?.missedDeletions.applied(name));
          const createdAtMs = Math.min(
            head?.createdAtMs ?? Infinity,
            extrasStore.createdAtMs(name) ?? Infinity,
          );
          if (createdAtMs === Infinity) return false;
          return (
            createdAtMs <= (deleted.get(name) ?? -1) ||
            (await hasDeletionMark(counted, name, signal)) ||
            (head !== undefined && (await wouldCut(head, applied, counted, signal)))
          );
        };
      },
    };
    const start = async (): Promise<void> => {
      await diskRegistration.start(data, deletedTenants.isCurrent ? WAIT_MS : 0);
      // The listing at the start has left its deletions for this check.
      if (deletedTenants.isCurrent && !deletedTenants.isComplete) await deletedTenants.refresh();
    };
    return { part: undefined, start };
  },
);

/** `storage` is the bucket of `rules`. It is registered once it has any, so that a ruler without rules sends no requests. */
export function ruleGuard(
  context: Context,
  parts: Pick<Parts, "bucket" | "bucketIdentity">,
  rules: BucketRules,
  storage: Bucket,
): RuleGuard & { stop(): void } {
  const blocks = parts.bucket.bucketFor("deleted-tenants");
  const registered = registration(context, parts, "rule storage", {
    load: (signal) => storage.get(RULES_NAME_KEY, NAME_BYTES_MAX, signal),
    save: (name, signal) => storage.put(RULES_NAME_KEY, name, signal),
    isOwn: async () => isDeepStrictEqual(ruleBucketOptions(context.config), context.config.storage),
  });
  const data: HeldData = {
    tenants: (signal) => rules.tenants(signal),
    reachedBy: async (signal) => (tenant) => hasDeletionMark(blocks, tenant, signal),
  };
  return {
    noteRules: () => void registered.start(data, 0),
    mustApply: async (tenant) => {
      await registered.start(data, WAIT_MS);
      await registered.mustApply(tenant);
    },
    get notice() {
      return registered.notice;
    },
    stop: () => registered.stop(),
  };
}
