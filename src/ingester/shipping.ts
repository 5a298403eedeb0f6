/** Uploads the blocks of all tenants to the bucket, a few at a time. During an outage it backs off, and blocks stay on disk. */

import { type Clock, every, type Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { CorruptionError, OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { unlessMissing } from "../base/own-files.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { Random } from "../base/random.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import { untilAborted } from "../base/until-aborted.ts";
import type { BucketTrust } from "../blocks/bucket-trust.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { Shipper } from "../blocks/shipper.ts";
import { inBucketSinceMs } from "../blocks/upload-proof.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { isBucketDown } from "../objstore/errors.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import type { DiskState } from "./disk-state.ts";
import { LocalDeletions } from "./local-deletions.ts";
import type { ShippingMetrics } from "./metrics.ts";
import type { IngesterOptions } from "./options.ts";
import { TENANTS_OPENED_AT_ONCE, type Tenant, type Tenants } from "./tenants.ts";

const BACK_OFF_MAX_MS = 10 * 60_000;
/** Queriers have found a block after this long: it exceeds `bucket_index.max_stale_period` plus `sync_interval`. */
const FOUND_AFTER_MS = 2 * 3_600_000;
/** How long maintenance waits for proof of an upload. Its next run picks up a late response. */
const PROOF_WAIT_MS = 2_000;
/** After a proof that was late or failed, no other is requested for this long. */
const PROOF_PAUSE_MS = 30_000;

type ShippingOptions = Pick<
  IngesterOptions,
  "wal" | "tsdbDirectory" | "shipIntervalMs" | "shipConcurrency"
>;

/** What the owner of an ingester provides. */
export type Storage = Pick<
  ShippingDependencies,
  "bucket" | "metrics" | "keptSinceMs" | "afterUpload"
>;

export interface ShippingDependencies {
  readonly files: FileSystem;
  readonly disk: DiskState;
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: ShippingMetrics;
  readonly tenants: Pick<Tenants, "all" | "allLive" | "getLive">;
  readonly deletedTenants?: Pick<DeletedTenants, "refresh">;
  readonly trust?: BucketTrust;
  readonly memory?: ProcessMemory;
  /** Returns the oldest time that the tenant's retention keeps in the bucket. */
  readonly keptSinceMs?: (tenant: string) => number;
  readonly afterUpload?: (tenant: string, meta: BlockMeta) => void;
}

export class Shipping {
  readonly deletions: LocalDeletions;
  readonly #options: ShippingOptions;
  readonly #deps: ShippingDependencies;
  readonly #shippers = new Map<string, Shipper>();
  readonly #stopped = new AbortController();
  /** When this process uploaded each block, on the monotonic clock. */
  readonly #uploadedAtMs = new WeakMap<BlockMeta, number>();
  /** Blocks that were uploaded again since the bucket last changed. */
  #uploadedAgain = new WeakSet<BlockMeta>();
  readonly #startedAtMs: number;
  /** Tenants whose uploaded blocks have been found in the bucket since the start, or since it last changed. */
  #verified = new Set<string>();
  /** A request for proof that outlasted its wait. There is at most one. */
  #slowProof: { readonly ulid: string; readonly sinceMs: Promise<number | undefined> } | undefined;
  #slowAtMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;
  #running: Promise<void> = Promise.resolve();
  #failures = 0;
  #notBeforeMs = 0;

  constructor(options: ShippingOptions, deps: ShippingDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#startedAtMs = deps.clock.monotonicMs();
    this.deletions = new LocalDeletions(options.wal.directory, deps);
  }

  /** Applies final series deletions, and resolves to those of `ids` whose samples this ingester can neither serve nor upload. */
  async confirmDeletions(
    tenant: string,
    ids: readonly string[],
    signal: AbortSignal,
  ): Promise<string[]> {
    const ending = AbortSignal.any([signal, this.#stopped.signal]);
    const applied = await this.deletions.confirm(tenant, ids, ending);
    // An upload under way may lack the tombstones. The compactor lists the bucket after the response, and must find it there.
    await untilAborted(this.#running, ending);
    return applied;
  }

  async start(): Promise<void> {
    const { clock, tenants } = this.#deps;
    const { shipIntervalMs } = this.#options;
    await mapConcurrently([...tenants.all()], TENANTS_OPENED_AT_ONCE, async ({ name, blocks }) => {
      if (blocks.metas.length === 0) return;
      // The first upload reports a list that cannot be read.
      await this.#shipperOf(name)
        .load()
        .catch(() => undefined);
    });
    if (this.#stopped.signal.aborted || shipIntervalMs === 0) return;
    this.#timer = every(clock, shipIntervalMs, async () => {
      if (clock.monotonicMs() < this.#notBeforeMs) return;
      await this.ship().catch((err: unknown) => {
        this.#deps.logger.error({ err }, "uploading blocks failed, trying again later");
      });
    });
  }

  /** Aborts running uploads. The next start resumes them. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#stopped.abort(new OpError("stopping", "the ingester is shutting down"));
    await this.#running;
    await this.deletions.exclusively(async () => undefined);
  }

  /** Resolves when the uploads under way have ended. */
  async finished(): Promise<void> {
    await this.#running;
  }

  isShipped(tenant: string, ulid: string): boolean {
    return this.#shippers.get(tenant)?.isShipped(ulid) ?? false;
  }

  /**
   * Returns how long the bucket has had an expired block, or 0 if the local copy must stay. It stays until queriers can have found
   * the block in the bucket index. A block that the bucket lacks is uploaded again. Never rejects.
   */
  async provenForMs(tenant: string, meta: BlockMeta): Promise<number> {
    const { clock } = this.#deps;
    const uploadedAtMs = this.#uploadedAtMs.get(meta);
    const knownForMs = clock.monotonicMs() - (uploadedAtMs ?? this.#startedAtMs);
    if (!this.isShipped(tenant, meta.ulid)) return 0;
    // A wall clock that jumps ahead must not shorten the wait for an index.
    if (uploadedAtMs !== undefined && knownForMs < FOUND_AFTER_MS) return 0;
    const isResumed = this.#slowProof?.ulid === meta.ulid;
    if (!isResumed && clock.monotonicMs() - this.#slowAtMs < PROOF_PAUSE_MS) return 0;
    const sinceMs =
      isResumed && this.#slowProof ? this.#slowProof.sinceMs : this.#find(tenant, meta);
    if (isResumed) this.#slowProof = undefined;
    // Ignore errors here: uploads already report an unreachable bucket.
    const answer = sinceMs.then((ms) => ({ ms })).catch(() => "failed" as const);
    const found = await within(clock, PROOF_WAIT_MS, answer);
    if (found === undefined) this.#slowProof = { ulid: meta.ulid, sinceMs };
    if (found === undefined || found === "failed") {
      this.#slowAtMs = clock.monotonicMs();
      return 0;
    }
    if (this.#uploadedAtMs.get(meta) !== uploadedAtMs || !this.isShipped(tenant, meta.ulid))
      return 0;
    // Upload a missing block again only once. A compactor may have deleted it because a series deletion left it empty.
    if (found.ms === undefined && !(uploadedAtMs && this.#uploadedAgain.has(meta))) {
      this.#verified.delete(tenant);
      return 0;
    }
    const forMs = Math.max(knownForMs, clock.nowMs() - (found.ms ?? 0));
    return forMs >= FOUND_AFTER_MS ? forMs : 0;
  }

  /** Makes the next `ship` check that each uploaded block is still in the bucket. */
  distrustUploads(): void {
    this.#verified = new Set();
    this.#uploadedAgain = new WeakSet();
  }

  async #find(tenant: string, meta: BlockMeta): Promise<number | undefined> {
    const { bucket, clock, keptSinceMs } = this.#deps;
    const options = { nowMs: clock.nowMs(), signal: this.#stopped.signal };
    const sinceMs = await inBucketSinceMs(bucket, tenant, meta, options);
    if (sinceMs !== undefined) return sinceMs;
    const hasExpired = meta.maxTimeMs <= (keptSinceMs?.(tenant) ?? -Infinity);
    return hasExpired || (await this.#isAllDeleted(tenant, meta)) ? 0 : undefined;
  }

  /** The compactor erases such a block without a successor, and another upload would put its samples back into the bucket. */
  async #isAllDeleted(tenant: string, { ulid, minTimeMs, maxTimeMs }: BlockMeta): Promise<boolean> {
    const request = { matcherSets: [], minTimeMs, maxTimeMs, seriesMax: 0, limit: 1 };
    const blocks = this.#deps.tenants.getLive(tenant)?.blocks;
    return (await blocks?.readOne(ulid, (block) => block.series(request)))?.seriesCount === 0;
  }

  async #verify(name: string): Promise<void> {
    const verified = this.#verified;
    if (verified.has(name)) return;
    for (const meta of this.#deps.tenants.getLive(name)?.blocks.metas ?? []) {
      if (!this.isShipped(name, meta.ulid) || (await this.#find(name, meta)) !== undefined)
        continue;
      const fields = { user: name, block: meta.ulid };
      this.#deps.logger.warn(fields, "the bucket lacks an uploaded block: uploading it again");
      this.#uploadedAgain.add(meta);
      await this.#shipperOf(name).forget(meta.ulid);
    }
    verified.add(name);
  }

  /** Uploads the waiting blocks of one tenant or of all. After trying all of them, it rejects with the first failure. */
  async ship(tenant?: string): Promise<void> {
    const done = this.#running.then(() => this.#shipAll(tenant));
    this.#running = done.catch(() => undefined);
    await done;
  }

  async #shipAll(only: string | undefined): Promise<void> {
    const isLive = (name: string): boolean => this.#deps.tenants.getLive(name) !== undefined;
    let checked: Promise<void> | undefined;
    const tenants = Array.from(this.#deps.tenants.all(), ({ name }) => name);
    for (const name of this.#shippers.keys()) {
      if (isLive(name)) continue;
      this.#shippers.delete(name);
      this.#verified.delete(name);
    }
    const queue = tenants.filter((name) => only === undefined || name === only);
    const failures: unknown[] = [];
    let isDown = false;
    const work = async (): Promise<void> => {
      for (let name = queue.pop(); name !== undefined && !isDown; name = queue.pop()) {
        try {
          await this.#verify(name);
          if (this.#waiting(name).length > 0 || this.deletions.isDoubted(name)) {
            await (checked ??= this.#checkBucket());
            await this.deletions.catchUp(name, this.#stopped.signal);
          }
          if (isLive(name)) await this.#shipTenant(name);
        } catch (error) {
          if (isLive(name)) failures.push(error);
          // Denied access may concern one tenant only, since each can have its own encryption key.
          isDown ||= this.#stopped.signal.aborted || isBucketDown(error);
        }
      }
    };
    await Promise.all(Array.from({ length: this.#options.shipConcurrency }, work));
    this.#backOff(isDown);
    if (failures.length > 0) throw failures[0];
  }

  /** Reads the bucket's deletions before an upload, so that a backlog after an outage does not bring back deleted data. */
  async #checkBucket(): Promise<void> {
    await this.#deps.trust?.mustBeTrusted();
    await this.#deps.deletedTenants?.refresh();
  }

  #waiting(name: string): BlockMeta[] {
    const metas = this.#deps.tenants.getLive(name)?.blocks.metas ?? [];
    return metas.filter(
      ({ ulid, compaction }) => compaction.level <= 1 && !this.isShipped(name, ulid),
    );
  }

  /** Uploads a tenant's blocks. Throws if the shipper skipped one whose files are gone, so that a flush does not report success. */
  async #shipTenant(name: string): Promise<void> {
    const blocks = this.#deps.tenants.getLive(name)?.blocks;
    // A shipper takes memory, and lists the tenant's folder at each run.
    if (blocks?.metas.length === 0 && !this.#shippers.has(name)) return;
    const shipper = this.#shipperOf(name);
    const waiting = this.#waiting(name);
    await shipper.ship(this.#stopped.signal);
    const left = waiting.find(({ ulid }) => blocks?.has(ulid) && !shipper.isShipped(ulid));
    if (left === undefined) return;
    throw changedOnDisk(
      `${this.#options.tsdbDirectory}/${name}/${left.ulid}`,
      "its meta.json is gone or has changed",
    );
  }

  #backOff(isDown: boolean): void {
    this.#failures = isDown ? this.#failures + 1 : 0;
    if (!isDown) return;
    const { clock, random } = this.#deps;
    const delayMs = Math.min(BACK_OFF_MAX_MS, this.#options.shipIntervalMs * 2 ** this.#failures);
    this.#notBeforeMs = clock.monotonicMs() + delayMs * (0.5 + random.float() / 2);
  }

  #shipperOf(tenant: string): Shipper {
    const known = this.#shippers.get(tenant);
    if (known !== undefined) return known;
    const directory = `${this.#options.tsdbDirectory}/${tenant}`;
    const options = {
      tenant,
      directory,
      source: "receive",
      levelMax: 1,
      isOwn: (ulid: string) => this.#deps.tenants.getLive(tenant)?.blocks.has(ulid) === true,
    };
    const shipper = new Shipper(options, {
      ...this.#deps,
      afterUpload: (name, meta) => {
        const open = this.#deps.tenants
          .getLive(name)
          ?.blocks.metas.find(({ ulid }) => ulid === meta.ulid);
        if (open) this.#uploadedAtMs.set(open, this.#deps.clock.monotonicMs());
        this.#deps.afterUpload?.(name, meta);
      },
      beforeUpload: async (name, ulid, { minTimeMs, maxTimeMs }) => {
        const live = this.#deps.tenants.getLive(name);
        const open = live?.blocks.metas.find((meta) => meta.ulid === ulid);
        if (open !== undefined && (open.minTimeMs !== minTimeMs || open.maxTimeMs !== maxTimeMs)) {
          throw changedOnDisk(`${directory}/${ulid}`, "its time range has changed");
        }
        const sources = await live?.blocks.readOne(ulid, async (block) => block.segments);
        for (const { name: path, sizeBytes } of sources ?? []) {
          if ((await unlessMissing(this.#deps.files.stat(path)))?.sizeBytes === sizeBytes) continue;
          throw changedOnDisk(path, "this file is gone or has another size");
        }
      },
    });
    this.#shippers.set(tenant, shipper);
    return shipper;
  }
}

function changedOnDisk(file: string, what: string): CorruptionError {
  const text = `the block cannot be uploaded: ${what}; restore it, or restart to count it as lost`;
  return new CorruptionError(text, { file, offsetBytes: 0 });
}

export function oldestUnshippedMs(
  tenants: Iterable<Pick<Tenant, "name" | "blocks">>,
  shipping: Pick<Shipping, "isShipped">,
): number | undefined {
  const unshipped = [...tenants].flatMap(({ name, blocks: { metas } }) =>
    metas.filter(({ ulid }) => !shipping.isShipped(name, ulid)),
  );
  return unshipped.map(({ ulid }) => ulidTimeMs(ulid)).sort((a, b) => a - b)[0];
}
