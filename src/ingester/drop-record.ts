/** Keeps the record of dropped blocks (replication/dropped.ts) on the disk that it describes, and publishes it. */
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import {
  type Dropped,
  droppedBy,
  droppedText,
  droppedUntilMs,
  mergeDropped,
  parseDropped,
} from "../replication/dropped.ts";

export interface DropRecordDependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
  /** Resolves when the others are notified, or that takes long. */
  readonly publishDropped?: ((dropped: Dropped) => Promise<void>) | undefined;
  /** Awaited before expired blocks are removed. */
  readonly beforeExpiry?: () => Promise<void>;
  readonly onDataLoss?: (isUploaded?: boolean) => Promise<void>;
}

export class DropRecord {
  readonly #path: string;
  readonly #deps: DropRecordDependencies;
  readonly #serial = new Serial();
  #dropped = droppedBy(0);
  #isUnwritten = false;

  constructor(tsdbDirectory: string, deps: DropRecordDependencies) {
    this.#path = `${tsdbDirectory}/~dropped-until`;
    this.#deps = deps;
  }

  get isUnwritten(): boolean {
    return this.#isUnwritten;
  }

  /** Before any block is removed. */
  async load(): Promise<void> {
    const { files, logger, publishDropped, onDataLoss } = this.#deps;
    const bytes = await unlessMissing(files.readFile(this.#path));
    if (bytes === undefined) return;
    const dropped = parseDropped(new TextDecoder().decode(bytes).trimEnd());
    if (dropped !== undefined) {
      this.#dropped = dropped;
      return await publishDropped?.(dropped);
    }
    logger.error(
      { path: this.#path },
      "the record of dropped blocks is corrupt: queries read all earlier blocks from the bucket",
    );
    await onDataLoss?.(true);
    await this.#write();
  }

  /** Call it before blocks that end by `untilMs` are removed: those of a deleted tenant, or else expired ones. */
  note(untilMs: number, deletedTenant?: string): Promise<void> {
    return this.#serial.run(async () => {
      if (deletedTenant === undefined) await this.#deps.beforeExpiry?.();
      const isNew = untilMs > droppedUntilMs(this.#dropped, deletedTenant);
      if (isNew) this.#dropped = mergeDropped([this.#dropped, droppedBy(untilMs, deletedTenant)]);
      if (isNew || this.#isUnwritten) await this.#write();
      if (isNew) await this.#deps.publishDropped?.(this.#dropped);
    });
  }

  /** Never rejects: removing blocks is how a full disk recovers, and the ring has the record meanwhile. */
  async #write(): Promise<void> {
    const { files, logger } = this.#deps;
    const bytes = new TextEncoder().encode(`${droppedText(this.#dropped)}\n`);
    try {
      await files.writeFileAtomic(this.#path, bytes);
      this.#isUnwritten = false;
    } catch (err) {
      this.#isUnwritten = true;
      logger.warn({ err, path: this.#path }, "failed to record dropped blocks");
    }
  }
}
