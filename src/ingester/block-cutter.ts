/**
 * From a head to blocks on this machine, in an order in which a crash at any point neither loses nor doubles a sample:
 *
 *     1 the head closes and marks old chunks                    logged slice by slice
 *     2 a thread writes and verifies blocks, piece by piece     synced, under temporary names
 *     3 the log takes the names of the blocks                   synced: from here on a replay leaves the marked chunks out
 *     4 the blocks get their names, and queries see them
 *     5 the head forgets the marked chunks
 *
 * Before 3 the rest of an attempt is removed and the head has everything; after 3 a restart does 4 itself.
 */

import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { type SpareMemory, UNLIMITED_MEMORY } from "../base/spare-memory.ts";
import { pause } from "../base/time-slicer.ts";
import { newUlid } from "../base/ulid.ts";
import { OUT_OF_ORDER_LABEL } from "../blocks/own-labels.ts";
import type { LimitsSource } from "../model/limits.ts";
import { warnOfConflicts } from "../tsdb/block/value-conflicts.ts";
import type { CutPiece, HeadCut } from "../tsdb/cut/cut-pieces.ts";
import { rangesOfCut } from "../tsdb/cut/cut-ranges.ts";
import { pieceBytesMax } from "../tsdb/cut/cut-room.ts";
import type { CutBlockMeta, CutJob, PlannedBlock } from "../tsdb/cut/write-cut.ts";
import type { Wal } from "../tsdb/wal/wal.ts";
import type { IngesterMetrics } from "./metrics.ts";
import type { IngesterOptions } from "./options.ts";
import { RECORD } from "./record-types.ts";
import type { Tenant } from "./tenants.ts";

/** Writes the blocks of a cut, as a rule in a thread of its own (src/tsdb/cut/write-cut.ts). */
export type WriteCut = (job: CutJob) => Promise<readonly CutBlockMeta[]>;

export interface BlockCutterDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: LimitsSource;
  readonly logger: Logger;
  readonly metrics: IngesterMetrics;
  readonly writeCut: WriteCut;
  readonly spareMemory?: SpareMemory;
  readonly onDataLoss?: () => Promise<void>;
}

/** Bytes of the log that one slice of a head may need. */
const SLICE_LOG_BYTES = 1024 * 1024;

export class BlockCutter {
  readonly #chunkRangeMs: number;
  readonly #skipsCorruptChunks: boolean;
  readonly #deps: BlockCutterDependencies;
  readonly #wal: Wal;
  /** Blocks that are in the log, or on their way there, of cuts that have not come to their end. */
  readonly #logged = new Map<Tenant, readonly string[]>();

  constructor(
    options: Pick<IngesterOptions, "chunkRangeMs" | "wal">,
    deps: BlockCutterDependencies,
    wal: Wal,
  ) {
    this.#chunkRangeMs = options.chunkRangeMs;
    this.#skipsCorruptChunks = options.wal.onCorruption === "quarantine";
    this.#deps = deps;
    this.#wal = wal;
  }

  /** A checkpoint now would lose what the log says of such a cut. */
  get hasUnfinished(): boolean {
    return this.#logged.size > 0;
  }

  /**
   * Everything that the head has from before `beforeMs`. Rejects if disk or log do not take it: nothing is lost, and the next call
   * begins where this one has ended. `keepSinceMs`: see `Head.trim`.
   */
  async cut(tenant: Tenant, beforeMs: number, keepSinceMs = Infinity): Promise<void> {
    await this.finish(tenant);
    const { cutUntilMs } = tenant.blocks;
    for (let isPartial = true; isPartial;) {
      const startMs = this.#deps.clock.monotonicMs();
      const cut = await this.#cutHead(tenant, beforeMs);
      await this.#write(tenant, cut, { cutUntilMs, startMs, keepSinceMs });
      isPartial = cut.isPartial;
    }
  }

  async #write(
    tenant: Tenant,
    cut: HeadCut,
    { cutUntilMs, startMs, keepSinceMs }: Record<"cutUntilMs" | "startMs" | "keepSinceMs", number>,
  ): Promise<void> {
    const { clock, metrics, logger } = this.#deps;
    const blocks: PlannedBlock[] = [];
    try {
      const metas = await this.#writePieces(tenant, cut, cutUntilMs, blocks);
      // A crash in step 5 may have left series without samples.
      if (metas.length === 0) return await this.#trim(tenant, keepSinceMs);
      await tenant.blocks.sync();
      if (metas.some(({ skippedChunks }) => skippedChunks > 0)) await this.#deps.onDataLoss?.();
      this.#logged.set(tenant, this.#log(tenant, blocks));
      await this.finish(tenant, keepSinceMs);
      const seconds = (clock.monotonicMs() - startMs) / 1000;
      metrics.compactionSeconds.observe(seconds);
      for (const { ulid, minTimeMs, maxTimeMs, stats, skippedChunks, conflicts } of metas) {
        warnOfConflicts(logger, tenant.name, conflicts);
        if (skippedChunks > 0) {
          logger.error(
            { user: tenant.name, block: ulid, skippedChunks },
            "corrupt head chunks were omitted from a block; only other replicas have their samples",
          );
        }
        logger.info(
          { user: tenant.name, block: ulid, minTimeMs, maxTimeMs, ...stats, seconds },
          "compacted the head into a block",
        );
      }
    } catch (error) {
      metrics.compactionsFailed.inc();
      if (error instanceof OpError && error.code === "block-verification")
        metrics.verificationFailures.inc();
      if (!this.#logged.has(tenant)) {
        for (const { ulid } of blocks) await tenant.blocks.discard(ulid);
      }
      throw error;
    }
  }

  /** Adds each block to `planned` before it is begun. */
  async #writePieces(
    tenant: Tenant,
    { pieces, chunkFiles }: HeadCut,
    cutUntilMs: number,
    planned: PlannedBlock[],
  ): Promise<CutBlockMeta[]> {
    const { clock, metrics, spareMemory = UNLIMITED_MEMORY } = this.#deps;
    const metas: CutBlockMeta[] = [];
    const times = { cutUntilMs, newestMs: tenant.head.maxTimeMs ?? 0 };
    for (;;) {
      const bytesMax = pieceBytesMax(spareMemory, tenant.head.stats);
      const piece = await pieces.take(bytesMax, () => pause(clock));
      if (piece === undefined) return metas;
      if (metas.length === 0) {
        metrics.compactions.inc();
        spareMemory.mustAllow("write a block", "If this lasts, give the process more memory");
      }
      const blocks = this.#plan(tenant, piece, times);
      for (const block of blocks) planned.push(block);
      const written = await this.#deps.writeCut({
        cut: { ...piece, chunkFiles },
        batchBytes: bytesMax / 6,
        blocks,
        skipsCorruptChunks: this.#skipsCorruptChunks,
      });
      for (const meta of written) metas.push(meta);
    }
  }

  async #cutHead(tenant: Tenant, beforeMs: number): Promise<HeadCut> {
    const writes: Promise<void>[] = [];
    await this.#pause();
    const cut = await tenant.head.cut(beforeMs, this.#logger(tenant, writes), () => this.#pause());
    await Promise.all(writes);
    return cut;
  }

  #plan(
    { name, blocks }: Tenant,
    piece: CutPiece,
    { cutUntilMs, newestMs }: { readonly cutUntilMs: number; readonly newestMs: number },
  ): PlannedBlock[] {
    const { clock, random, limits } = this.#deps;
    const { outOfOrderBlocksExternalLabelEnabled: isLabelled } = limits.forTenant(name);
    return rangesOfCut(piece, this.#chunkRangeMs).map(({ minTimeMs, maxTimeMs: endMs }) => {
      const ulid = newUlid(clock.nowMs(), random);
      const maxTimeMs = Math.min(endMs, newestMs + 1);
      const directory = blocks.unfinishedDirectory(ulid);
      const isOutOfOrder = maxTimeMs <= cutUntilMs;
      const labels = isOutOfOrder && isLabelled ? { [OUT_OF_ORDER_LABEL]: "true" } : {};
      return { ulid, directory, minTimeMs, maxTimeMs, isOutOfOrder, labels };
    });
  }

  /** The record is in the log for good, or none was taken: then it throws. */
  #log(tenant: Tenant, blocks: readonly PlannedBlock[]): string[] {
    const ulids = blocks.map(({ ulid }) => ulid);
    const payload = new TextEncoder().encode(ulids.join(""));
    const refused = this.#wal.admit(payload.length);
    if (refused) throw refused;
    // A disk that refuses it now gets it later, as long as this process lives: `finish` waits for that.
    this.#wal.append(tenant.name, RECORD.blocks, payload).catch(() => undefined);
    return ulids;
  }

  /** Ends a cut whose blocks are written. Rejects if the disk does not let it; to be called again. */
  async finish(tenant: Tenant, keepSinceMs = Infinity): Promise<void> {
    const ulids = this.#logged.get(tenant);
    if (ulids === undefined) return;
    await this.#wal.sync();
    for (const ulid of ulids) await tenant.blocks.publish(ulid);
    await this.#trim(tenant, keepSinceMs);
    this.#logged.delete(tenant);
  }

  async #trim(tenant: Tenant, keepSinceMs: number): Promise<void> {
    const { metrics, clock } = this.#deps;
    const startMs = clock.monotonicMs();
    metrics.headTruncations.inc();
    const writes: Promise<void>[] = [];
    try {
      await this.#pause();
      const log = this.#logger(tenant, writes);
      const { removedSeries } = await tenant.head.trim(log, () => this.#pause(), keepSinceMs);
      await Promise.all(writes);
      metrics.seriesRemoved.inc({ user: tenant.name }, removedSeries);
    } catch (error) {
      metrics.headTruncationsFailed.inc();
      throw error;
    }
    metrics.headGcSeconds.observe((clock.monotonicMs() - startMs) / 1000);
  }

  #logger({ name }: Tenant, writes: Promise<void>[]): (entries: Uint8Array) => void {
    return (entries) => {
      const write = this.#wal.append(name, RECORD.entries, entries);
      // It is waited for later, and must not count as unhandled until then.
      write.catch(() => undefined);
      writes.push(write);
    };
  }

  /** Lets requests that wait go first. Throws if the log could not take what the next slice of the head has to say. */
  async #pause(): Promise<void> {
    await pause(this.#deps.clock);
    const refused = this.#wal.admit(SLICE_LOG_BYTES);
    if (refused) throw refused;
  }
}
