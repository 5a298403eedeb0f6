import type { Clock } from "../base/clock.ts";
import { CorruptionError, OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { unlessMissing } from "../base/own-files.ts";
import type { Random } from "../base/random.ts";
import { SmoothRate } from "../base/smooth-rate.ts";
import type { SpareMemory } from "../base/spare-memory.ts";
import { sparseLru } from "../base/sparse-lru.ts";
import type { BucketTrust } from "../blocks/bucket-trust.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { WalIds } from "../kernel/host/head-exports.ts";
import { PatternCache } from "../model/compiled-matcher.ts";
import { ArrivalLog } from "../storage/arrival-log.ts";
import { LateLog } from "../storage/late-log.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { DataRemover, type TenantRemoval } from "../tsdb/data-remover.ts";
import { Head } from "../tsdb/head/head.ts";
import { HeadChunkFiles } from "../tsdb/head-chunks/head-chunk-files.ts";
import type { HeadChunkMetrics } from "../tsdb/head-chunks/metrics.ts";
import { headChunkOptions } from "../tsdb/head-chunks/options.ts";
import { encodeOwner } from "../tsdb/head-chunks/owner.ts";
import {
  CREATED_AT_FILE,
  HEAD_CHUNKS_DIRECTORY,
  mayBeTenantFolder,
  readTenantFolder,
  type TenantFolder,
} from "../tsdb/own-data.ts";
import { BlockInventory, type BlockInventoryDependencies } from "./block-inventory.ts";
import { DiskState, type DiskStateDependencies } from "./disk-state.ts";
import { LocalBlocks } from "./local-blocks.ts";
import type { IngesterMetrics } from "./metrics.ts";
import type { IngesterInstanceLimits, IngesterOptions } from "./options.ts";
import { SenderPushes } from "./sender-pushes.ts";
import { WalPairing } from "./wal-pairing.ts";

export interface TenantsDependencies extends BlockInventoryDependencies, DiskStateDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly chunkMetrics: HeadChunkMetrics;
  readonly instanceLimits: () => IngesterInstanceLimits;
  readonly metrics: Pick<IngesterMetrics, "instanceRejected">;
  readonly deletedTenants?: DeletedTenants;
  readonly trust?: BucketTrust;
  /** Awaited before corrupt samples are dropped. */
  readonly onDataLoss?: (isUploaded?: boolean) => Promise<void>;
  /** Other ingesters have copies of its samples. */
  readonly hasReplicas?: boolean;
  readonly wasmInstancesMax?: number;
  readonly spareMemory?: SpareMemory;
}

/** Each head is a WebAssembly instance. The rest is left to query, flush and compaction threads, and to fragmentation. */
const HEADS_SHARE_OF_INSTANCES = 0.75;
const INSTANCES_RESERVED = 32;
const TENANTS_PER_MEMORY_CHECK = 32;

const CLOSED_TENANTS_MAX = 10_000;

/** After a head could not be allocated, new tenants are refused this long without a try: each one blocks for seconds. */
const ALLOCATION_RETRY_MS = 10 * 60_000;

/** A start waits for the disk more than for the processor: each tenant has some blocks. */
export const TENANTS_OPENED_AT_ONCE = 16;

/** A tenant with an open head. */
export interface Tenant {
  readonly name: string;
  readonly head: Head;
  readonly blocks: LocalBlocks;
  /** A deletion requested at or after this time applies to this data; 0: any deletion does. */
  createdAtMs: number;
  /** That time as of its opening: a deletion may reset it during a replay. */
  readonly storedCreatedAtMs: number;
  /** When it was created, by the monotonic clock, if the bucket could not be listed then. `createdAtMs` is a guess while this is set. */
  undatedSinceMs: number | undefined;
  /** When the last push came, by the monotonic clock: a wall clock that jumps makes no tenant idle. */
  lastPushMs: number;
  /** `lastPushMs` until the first push. */
  readonly openSinceMs: number;
  /** Samples stored, a second. */
  readonly rate: SmoothRate;
  /** Since it was opened. */
  storedSamples: number;
  readonly senders: SenderPushes;
}

/** Makes the tenant's deletion apply to this data. */
export function expire(tenant: Tenant): void {
  tenant.createdAtMs = 0;
  tenant.undatedSinceMs = undefined;
}

/**
 * The open heads. A tenant's folder is made durable before its head takes a sample, so that at the next start
 * every tenant in the log has its folder.
 */
export class Tenants {
  readonly walPairing: WalPairing;
  readonly disk: DiskState;
  readonly inventory: BlockInventory;
  /** The hours from which samples were removed, or that had samples at the start. Unless the bucket has them, results change without any change to its index. */
  readonly removedHours: LateLog;
  readonly arrivals: ArrivalLog;
  readonly #options: IngesterOptions;
  readonly #deps: TenantsDependencies;
  /** Compiled regular expressions hold nothing of a tenant's data, so all heads share them. */
  readonly #patterns: PatternCache;
  readonly #open = new Map<string, Tenant>();
  readonly #opening = new Map<string, Promise<Tenant>>();
  /** Folders that are being removed: a head is not opened in one. */
  readonly #removing = new Map<string, Promise<void>>();
  /** Of closed tenants. If ids began again, a quarantine of the closing would put later rows into the old series. */
  readonly #walIds = sparseLru<WalIds>(CLOSED_TENANTS_MAX);
  readonly #remover: DataRemover;
  /** Tenants that were deleted once, and whose folder was gone at the start. */
  readonly #withoutFolder = new Set<string>();
  #isRecovered = false;
  #allocationFailure: { readonly atMs: number; readonly tenants: number } | undefined;

  constructor(options: IngesterOptions, deps: TenantsDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#remover = new DataRemover(deps);
    this.disk = new DiskState(options, deps);
    this.inventory = new BlockInventory(options, deps, this.disk);
    this.walPairing = new WalPairing(options, deps);
    this.removedHours = new LateLog(deps.clock);
    this.arrivals = new ArrivalLog(deps.clock);
    this.#patterns = new PatternCache();
  }

  get size(): number {
    return this.#open.size;
  }

  get(name: string): Tenant | undefined {
    return this.#open.get(name);
  }

  /** Also while its head is being opened. */
  has(name: string): boolean {
    return this.#open.has(name) || this.#opening.has(name);
  }

  all(): IterableIterator<Tenant> {
    return this.#open.values();
  }

  /** Whether the data is deleted and only waits to be removed: it must not be read, added to or uploaded. */
  isDeleted({ name, createdAtMs, undatedSinceMs }: Tenant): boolean {
    if (undatedSinceMs !== undefined) return false;
    return createdAtMs <= (this.#deps.deletedTenants?.deletedAtMs(name) ?? -1);
  }

  /** As `get`, without deleted data. */
  getLive(name: string): Tenant | undefined {
    const tenant = this.#open.get(name);
    return tenant === undefined || this.isDeleted(tenant) ? undefined : tenant;
  }

  allLive(): Tenant[] {
    return [...this.#open.values()].filter((tenant) => !this.isDeleted(tenant));
  }

  /**
   * Opens what is on disk, whatever the limit. Failed pushes may have left more folders than heads fit: then those without files
   * are left to the replay, which opens the ones that have samples. Returns their names.
   */
  async openAll(): Promise<string[]> {
    const names = await this.#onDisk();
    await this.walPairing.loadLastChunkFile();
    await this.inventory.load();
    const bare: string[] = [];
    await mapConcurrently(names, TENANTS_OPENED_AT_ONCE, async (name, index) => {
      if ((index + 1) % TENANTS_PER_MEMORY_CHECK === 0)
        this.#deps.spareMemory?.mustAllow(`open ${names.length} tenants`, "Give it more memory");
      if (names.length > this.#capacity && (await this.#isBare(name))) bare.push(name);
      else await this.mustOpen(name);
    });
    await this.inventory.check((name, ulid) => this.#open.get(name)?.blocks.has(ulid) === true);
    return bare;
  }

  /** Call after the replay, with the result of `openAll`. */
  async finishRecovery(bare: readonly string[]): Promise<void> {
    for (const name of bare) if (!this.#open.has(name)) await this.closeEmpty(name, "start");
    for (const user of this.#withoutFolder) {
      if (this.#open.get(user)?.head.maxTimeMs === undefined) continue;
      this.#deps.logger.warn(
        { user },
        "kept samples from the WAL that may precede the tenant's deletion, because its folder is gone; delete the tenant again if they do",
      );
    }
    // Any of these samples may have come late, which the last process knew.
    for (const tenant of this.all()) this.#noteAllChanged(tenant);
    const dateOf = (one: Tenant) =>
      one.undatedSinceMs === undefined ? one.storedCreatedAtMs : null;
    await this.disk.finishRecovery(Array.from(this.all(), (one) => [one.name, dateOf(one)]));
    this.#isRecovered = true;
  }

  async #isBare(name: string): Promise<boolean> {
    const { files } = this.#deps;
    const directory = `${this.#options.tsdbDirectory}/${name}`;
    if ((await files.list(directory)).join() !== "chunks_head") return false;
    return (await files.list(`${directory}/chunks_head`)).length === 0;
  }

  get #capacity(): number {
    const { wasmInstancesMax = Infinity } = this.#deps;
    return Math.max(
      1,
      Math.floor(wasmInstancesMax * HEADS_SHARE_OF_INSTANCES) - INSTANCES_RESERVED,
    );
  }

  /** Tenants that have a folder, open or not. */
  async #onDisk(): Promise<string[]> {
    const { files } = this.#deps;
    await files.makeDirectory(this.#options.tsdbDirectory);
    const names: string[] = [];
    for (const name of await files.list(this.#options.tsdbDirectory)) {
      // The lock of the folder, and those that other processes try to get and remove again.
      if (name.startsWith("~")) continue;
      const path = `${this.#options.tsdbDirectory}/${name}`;
      if (!(await unlessMissing(files.stat(path)))?.isDirectory) continue;
      // Only root may list the lost+found of a volume.
      if (name === "lost+found") continue;
      if (mayBeTenantFolder(await files.list(path))) names.push(name);
      else this.#remover.reportKept([path]);
    }
    return names;
  }

  /** For a push, which may bring one tenant too many. */
  async openForPush(name: string): Promise<Tenant> {
    if (!this.has(name)) this.#mustHaveRoom();
    return await this.mustOpen(name);
  }

  #mustHaveRoom(): void {
    const { maxTenants } = this.#deps.instanceLimits();
    const count = this.#open.size + this.#opening.size;
    if (count >= this.#capacity || this.#isOutOfMemory()) throw this.#noCapacity(count);
    if (maxTenants > 0 && count >= maxTenants) {
      throw this.#refusal(
        count,
        `The limit is ${maxTenants}: raise -ingester.instance-limits.max-tenants or add ingesters`,
      );
    }
  }

  #isOutOfMemory(): boolean {
    const failure = this.#allocationFailure;
    if (failure === undefined || this.#open.size < failure.tenants) return false;
    return this.#deps.clock.monotonicMs() - failure.atMs < ALLOCATION_RETRY_MS;
  }

  #noCapacity(count: number): OpError {
    return this.#refusal(
      count,
      "The process has no address space for more, whatever -ingester.instance-limits.max-tenants allows: add ingesters and set -distributor.ingestion-tenant-shard-size",
    );
  }

  #refusal(count: number, advice: string): OpError {
    this.#deps.metrics.instanceRejected.inc({ reason: "ingester_max_tenants" });
    return new OpError(
      "ingester-max-tenants",
      `the write request has been rejected because the ingester has ${count} tenants already (err-mimir-ingester-max-tenants). ${advice}`,
    );
  }

  async mustOpen(name: string): Promise<Tenant> {
    const open = this.#open.get(name);
    if (open) return open;
    const opening = this.#opening.get(name) ?? this.#openHead(name);
    this.#opening.set(name, opening);
    try {
      return await opening;
    } finally {
      this.#opening.delete(name);
    }
  }

  async #openHead(name: string): Promise<Tenant> {
    const openedAtMs = this.#deps.deletedTenants?.creationTimeMs(name) ?? 0;
    const isGuess = this.#deps.deletedTenants?.isComplete === false;
    const sinceMs = this.#deps.clock.monotonicMs();
    await this.#removing.get(name);
    const { files, clock, logger, chunkMetrics } = this.#deps;
    const directory = `${this.#options.tsdbDirectory}/${name}`;
    await files.makeDirectory(directory);
    await files.syncDirectory(this.#options.tsdbDirectory);
    const found = await readTenantFolder(files, directory);
    this.#remover.reportKept(found.foreign, name);
    const ofFolderMs = await this.#storedCreationTime(directory, found);
    const storedMs = ofFolderMs ?? (this.#isRecovered ? undefined : this.disk.dateOf(name));
    const createdAtMs = storedMs ?? openedAtMs;
    const isUndated = storedMs === undefined && isGuess;
    if (this.#isRecovered) await this.disk.setDate(name, isUndated ? null : createdAtMs);
    if (ofFolderMs === undefined && createdAtMs !== 0) {
      await this.#storeCreationTime(name, createdAtMs);
      const wasDeleted = this.#deps.deletedTenants?.deletedAtMs(name) !== undefined;
      if (wasDeleted && !this.#isRecovered && storedMs === undefined) this.#withoutFolder.add(name);
    }
    const chunkFiles = await HeadChunkFiles.open(
      `${directory}/${HEAD_CHUNKS_DIRECTORY}`,
      headChunkOptions(this.#options.headChunkWriteBufferBytes),
      {
        files,
        clock,
        logger: logger.child({ user: name }),
        metrics: chunkMetrics,
        onDataLoss: this.#deps.onDataLoss,
        ownerFrame: (file) =>
          encodeOwner({ walId: this.walPairing.id, tenant: name, file, run: this.walPairing.run }),
      },
      this.walPairing.lastChunkFile,
    );
    const head = this.#allocateHead(chunkFiles, this.#walIds.get(name));
    if (head === undefined) {
      // An empty folder would take a head at the next start.
      if (this.#isRecovered && !hasSamples(found)) {
        await this.#remover.removeTenant(name, directory, {
          reason: "tenant-empty",
          when: "failed-push",
        });
      }
      throw this.#noCapacity(this.#open.size);
    }
    const blocks = await LocalBlocks.open(name, directory, found.blocks, {
      files,
      logger: logger.child({ user: name }),
      remover: this.#remover,
      inventory: this.inventory,
      onDataLoss: this.#deps.onDataLoss,
      hasReplicas: this.#deps.hasReplicas,
      onRemoval: (meta) => this.#noteRemoval(name, meta),
    });
    const openSinceMs = clock.monotonicMs();
    const tenant = {
      name,
      head,
      blocks,
      createdAtMs,
      storedCreatedAtMs: createdAtMs,
      undatedSinceMs: isUndated ? sinceMs : undefined,
      lastPushMs: openSinceMs,
      openSinceMs,
      rate: new SmoothRate(),
      storedSamples: 0,
      senders: new SenderPushes(clock, head),
    };
    this.#open.set(name, tenant);
    return tenant;
  }

  #allocateHead(chunkFiles: HeadChunkFiles, walIds: WalIds | undefined): Head | undefined {
    if (this.#isOutOfMemory()) return undefined;
    const { random, clock, logger } = this.#deps;
    const options = {
      chunkRangeMs: this.#options.chunkRangeMs,
      seed: (BigInt(random.uint32()) << 32n) | BigInt(random.uint32()),
      memoryBytesMax: this.#options.headMemoryBytesMax,
      walIds,
      spareMemory: this.#deps.spareMemory,
    };
    try {
      return new Head(options, chunkFiles, this.#patterns);
    } catch (err) {
      if (!(err instanceof RangeError)) throw err;
      this.#allocationFailure = { atMs: clock.monotonicMs(), tenants: this.#open.size };
      logger.error({ err, tenants: this.#open.size }, "no memory for the head of another tenant");
      return undefined;
    }
  }

  /** Undefined: the folder is new. */
  async #storedCreationTime(directory: string, found: TenantFolder): Promise<number | undefined> {
    const { files } = this.#deps;
    const file = `${directory}/${CREATED_AT_FILE}`;
    const names = await files.list(directory);
    if (names.includes(CREATED_AT_FILE)) {
      const text = new TextDecoder().decode(await files.readFile(file));
      if (/^\d+\n?$/.test(text)) return Number(text);
      throw new CorruptionError("expected a Unix time in milliseconds", { file, offsetBytes: 0 });
    }
    // Until the replay is over, the WAL may have samples for a folder without any. Later, only foreign files can be left in one.
    const isInUse = this.#isRecovered
      ? hasSamples(found)
      : names.some((one) => !one.startsWith(`${CREATED_AT_FILE}.`));
    return isInUse ? 0 : undefined;
  }

  async #storeCreationTime(name: string, atMs: number): Promise<void> {
    const file = `${this.#options.tsdbDirectory}/${name}/${CREATED_AT_FILE}`;
    await this.#deps.files.writeFileAtomic(file, new TextEncoder().encode(`${atMs}\n`));
  }

  /** Puts undated data before or after its tenant's deletion. Never rejects: the data stays until another attempt succeeds. */
  async date(tenant: Tenant, deletedAtMs: number): Promise<void> {
    const { deletedTenants, logger } = this.#deps;
    const { name, undatedSinceMs } = tenant;
    if (undatedSinceMs === undefined) return;
    try {
      if (await deletedTenants?.wasDeletedSince(name, deletedAtMs, undatedSinceMs)) {
        return expire(tenant);
      }
      await this.#storeCreationTime(name, deletedAtMs + 1);
      await this.disk.setDate(name, deletedAtMs + 1);
      if (tenant.undatedSinceMs === undefined) return;
      tenant.createdAtMs = deletedAtMs + 1;
      tenant.undatedSinceMs = undefined;
    } catch (err) {
      logger.warn(
        { err, user: name },
        "cannot tell whether the tenant's deletion applies to its local data; keeping it",
      );
    }
  }

  /** For a tenant without series and blocks. */
  closeEmpty(name: string, when: "start" | "idle" | "failed-push"): Promise<void> {
    return this.#close(name, { reason: "tenant-empty", when });
  }

  #noteRemoval(name: string, { minTimeMs, maxTimeMs }: BlockMeta): void {
    this.removedHours.note(name, { oldestMs: minTimeMs, newestMs: maxTimeMs - 1 });
  }

  /** The head counts too: another replica may have uploaded its samples. Never rejects. */
  noteDeleted({ name, head, blocks }: Tenant): Promise<void> {
    const untilMs = Math.max(blocks.endMs, (head.maxTimeMs ?? -Infinity) + 1);
    return this.inventory.noteDropped(untilMs, name);
  }

  #noteAllChanged({ name, head, blocks }: Tenant): void {
    for (const meta of blocks.metas) this.#noteRemoval(name, meta);
    const { minTimeMs: oldestMs, maxTimeMs: newestMs } = head.stats;
    if (oldestMs !== undefined && newestMs !== undefined) {
      this.removedHours.note(name, { oldestMs, newestMs });
    }
  }

  closeDeleted(tenant: Tenant): Promise<void> {
    const { name, createdAtMs } = tenant;
    // If this ingester learned of the deletion late, frontends may have cached these samples since.
    this.#noteAllChanged(tenant);
    const deletedAtMs = this.#deps.deletedTenants?.deletedAtMs(name) ?? -1;
    return this.#close(name, { reason: "tenant-deleted", createdAtMs, deletedAtMs });
  }

  /** Forgets the head at once and removes its files. */
  async #close(name: string, why: TenantRemoval): Promise<void> {
    const tenant = this.#open.get(name);
    this.#open.delete(name);
    if (tenant) this.#walIds.set(name, tenant.head.scan.reader.nextWalIds);
    const removing = this.#removeFolder(name, tenant, why);
    this.#removing.set(name, removing);
    try {
      await removing;
    } finally {
      this.#removing.delete(name);
    }
  }

  async #removeFolder(name: string, tenant: Tenant | undefined, why: TenantRemoval): Promise<void> {
    await tenant?.head.reads.finished();
    await tenant?.head.files.close();
    const metas = tenant?.blocks.metas ?? [];
    await tenant?.blocks.close();
    await this.inventory.forget(name, metas, "deleted");
    await this.#remover.removeTenant(name, `${this.#options.tsdbDirectory}/${name}`, why);
  }

  async closeAll(): Promise<void> {
    if (this.#isRecovered) await this.inventory.save();
    for (const { head, blocks } of this.#open.values()) {
      await head.files.close();
      await blocks.close();
    }
  }
}

function hasSamples({ blocks, headChunks }: TenantFolder): boolean {
  return headChunks.length > 0 || blocks.some(({ origin }) => origin === "own");
}
