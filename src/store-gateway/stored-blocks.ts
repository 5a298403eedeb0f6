/** The blocks that a store-gateway has, by tenant. Any block of the bucket can be asked for; those that are not looked after go when idle. */
import { errorMessage } from "../base/errors.ts";
import { beginsWith, unlessMissing } from "../base/own-files.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import { MAGIC } from "../blocks/index-header-file.ts";
import { isUlid } from "../blocks/layout.ts";
import { StoredBlock, type StoredBlockDependencies } from "./stored-block.ts";

/** Of the process's memory. Beyond it, the headers that were unused for longest leave. */
const HEADERS_SHARE = 1 / 16;

export interface StoredBlocksOptions {
  /** For index headers: DIRECTORY/TENANT/ULID. */
  readonly directory: string;
  /** Unused for so long, a header leaves memory. */
  readonly idleTimeoutMs: number;
}

export class StoredBlocks {
  readonly #options: StoredBlocksOptions;
  readonly #deps: StoredBlockDependencies;
  readonly #tenants = new Map<string, Map<string, StoredBlock>>();
  readonly #memory: ProcessMemory | undefined;
  #headerBytes = 0;

  constructor(
    options: StoredBlocksOptions,
    deps: StoredBlockDependencies & { readonly memory?: ProcessMemory },
  ) {
    this.#options = options;
    this.#deps = { ...deps, onResize: (bytes) => this.#resize(bytes) };
    this.#memory = deps.memory;
    this.#memory?.watch("block-indexes", () => this.#headerBytes);
  }

  #resize(bytes: number): void {
    this.#headerBytes += bytes;
    const memory = this.#memory;
    if (bytes <= 0 || memory === undefined) return;
    // A store-gateway by itself has much more room than its share.
    const bytesMax = Math.max(HEADERS_SHARE * memory.limitBytes, memory.roomFor());
    if (this.#headerBytes <= bytesMax) return;
    const idle = this.all.flatMap((block) => {
      const { isOpen, idleMs } = block;
      return isOpen && idleMs !== undefined ? { block, idleMs } : [];
    });
    for (const { block } of idle.sort((a, b) => b.idleMs - a.idleMs)) {
      // With some room, so that not every load sorts them.
      if (this.#headerBytes <= 0.9 * bytesMax) return;
      block.unload().catch((err: unknown) => {
        this.#deps.logger.warn({ block: block.ulid, err }, "failed to close an index header");
      });
    }
  }

  /** Knows the headers that an earlier process left on the disk. Queries do not need the disk, so its failure only warns. */
  async start(): Promise<void> {
    try {
      await this.#scan();
    } catch (error) {
      this.#deps.logger.warn(
        { path: this.#options.directory, reason: errorMessage(error) },
        "cannot use -blocks-storage.bucket-store.sync-dir; index headers are read from the bucket until it works",
      );
    }
  }

  async #scan(): Promise<void> {
    const { files } = this.#deps;
    const { directory } = this.#options;
    await files.makeDirectory(directory);
    for (const tenant of await files.list(directory)) {
      const folder = `${directory}/${tenant}`;
      // Only root may list the lost+found of a volume.
      if (tenant === "lost+found" || !(await unlessMissing(files.stat(folder)))?.isDirectory)
        continue;
      const foreign: string[] = [];
      for (const name of await files.list(folder)) {
        const path = `${folder}/${name}`;
        const isPartial = name.endsWith(".partial") && isUlid(name.slice(0, -".partial".length));
        if (isUlid(name) && (await beginsWith(files, path, MAGIC))) this.get(tenant, name);
        // Half of one: the process died while it fetched it.
        else if (isPartial && !(await files.stat(path)).isDirectory) await files.remove(path);
        else foreign.push(name);
      }
      if (foreign.length === 0) continue;
      this.#deps.logger.warn(
        { path: folder, entries: foreign.length, first: foreign[0] },
        "the sync directory has entries that are not index headers: they are left alone",
      );
    }
  }

  get tenants(): IterableIterator<string> {
    return this.#tenants.keys();
  }

  of(tenant: string): IterableIterator<StoredBlock> {
    return (this.#tenants.get(tenant) ?? new Map<string, StoredBlock>()).values();
  }

  get all(): readonly StoredBlock[] {
    return [...this.#tenants.values()].flatMap((blocks) => [...blocks.values()]);
  }

  get(tenant: string, ulid: string): StoredBlock {
    let blocks = this.#tenants.get(tenant);
    if (blocks === undefined) {
      blocks = new Map();
      this.#tenants.set(tenant, blocks);
    }
    let block = blocks.get(ulid);
    if (block === undefined) {
      const path = `${this.#options.directory}/${tenant}/${ulid}`;
      block = new StoredBlock(tenant, ulid, path, this.#deps);
      blocks.set(ulid, block);
    }
    return block;
  }

  /** Removes what is not in `wanted` and was not used for a while: others may have asked for it, or still do. */
  async retain(tenant: string, wanted: ReadonlySet<string>): Promise<void> {
    for (const block of [...this.of(tenant)]) {
      const { idleMs } = block;
      const isUsed = idleMs === undefined || (block.isOpen && idleMs < this.#options.idleTimeoutMs);
      if (!wanted.has(block.ulid) && !isUsed) await this.remove(block);
    }
  }

  async remove(block: StoredBlock): Promise<void> {
    const { metrics, logger } = this.#deps;
    const { tenant, ulid, isOnDisk } = block;
    try {
      if (!(await block.remove())) return;
      if (isOnDisk) metrics.blockDrops.inc();
      const blocks = this.#tenants.get(tenant);
      blocks?.delete(ulid);
      if (blocks?.size === 0) this.#tenants.delete(tenant);
    } catch (error) {
      metrics.blockDropFailures.inc();
      logger.warn(
        { user: tenant, block: ulid, reason: errorMessage(error) },
        "failed to remove the index header of a block",
      );
    }
  }

  async unloadIdle(): Promise<void> {
    for (const block of this.all) {
      const { isOpen, idleMs } = block;
      if (isOpen && idleMs !== undefined && idleMs >= this.#options.idleTimeoutMs) {
        await block.unload();
      }
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map((block) => block.unload()));
  }
}
