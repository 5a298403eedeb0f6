import { assert, must } from "../../base/assert.ts";
import type { OpError } from "../../base/errors.ts";
import { DataRemover } from "../data-remover.ts";
import { EndMark } from "./end-mark.ts";
import { parseSegmentName, segmentName } from "./format.ts";
import type { WalOptions } from "./options.ts";
import {
  type RecordVisitor,
  Replay,
  type ReplayDependencies,
  type ReplayOptions,
  type ReplayReport,
  type WalPosition,
} from "./replay.ts";
import { NO_SEGMENT, ownerName } from "./segment-owner.ts";
import { writeStartMark } from "./start-mark.ts";
import { WalWriter } from "./wal-writer.ts";

export type {
  RecordVisitor,
  ReplayOptions,
  ReplayProgress,
  ReplayReport,
  WalPosition,
} from "./replay.ts";

export type WalDependencies = ReplayDependencies;

/** Deleted and expired data stays in a log until its next checkpoint, so even a log that hardly grows needs one this often. */
const CHECKPOINT_AGE_MS_MAX = 4 * 3_600_000;

/**
 * The write-ahead log of a process: records of all its tenants in one sequence of segment files (format.ts has
 * the layout). What a record holds is the business of its user; here it is a tenant, a type byte and bytes.
 *
 *     open ──► replay (once, also of an empty log) ──► append, cutSegment, deleteSegmentsBefore … ──► close
 *
 * Appends begin a new segment; an old one is never appended to.
 */
export class Wal {
  readonly #options: WalOptions;
  readonly #deps: WalDependencies;
  #writer: WalWriter | undefined;
  #isCutShort = false;
  /** When old segments were last deleted, on the monotonic clock. */
  #truncatedAtMs = 0;

  private constructor(options: WalOptions, deps: WalDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  static async open(options: WalOptions, deps: WalDependencies): Promise<Wal> {
    await deps.files.makeDirectory(options.directory);
    return new Wal(options, deps);
  }

  /** Gives every record to the visitor, in the order of the appends. Errors of the visitor end it. */
  async replay(visitor: RecordVisitor, options: ReplayOptions = {}): Promise<ReplayReport> {
    assert(this.#writer === undefined, "the log is replayed once");
    const replay = new Replay(this.#options, this.#deps, visitor, options);
    const { report, end, lastWritten, markStart } = await replay.run();
    const { run, walId } = options;
    const link = run === undefined ? undefined : { run, previous: lastWritten ?? NO_SEGMENT };
    const endMark = this.#options.endMark && new EndMark(this.#options.endMark, link, this.#deps);
    const isMarkStale = options.mayHaveRolledBack === true && report.segments > 0;
    const shortfall = isMarkStale
      ? "none"
      : ((await endMark?.shortfallOf(end, lastWritten)) ?? "none");
    this.#isCutShort = shortfall !== "none" || report.tornBytes > 0 || report.segments === 0;
    if (shortfall === "lost") await options.beforeLoss?.();
    if (markStart && options.onUnmarked) options.onUnmarked(markStart);
    else await markStart?.();
    await endMark?.noteSynced(end);
    await endMark?.sync();
    const owner = link && ownerName(walId, link);
    this.#writer = new WalWriter(this.#options, { ...this.#deps, endMark, owner }, end);
    this.#truncatedAtMs = this.#deps.clock.monotonicMs() - (await this.#oldestSegmentAgeMs());
    return report;
  }

  /** The age must outlast restarts, or a process that restarts often would never be due. */
  async #oldestSegmentAgeMs(): Promise<number> {
    const { files, clock } = this.#deps;
    const [oldest] = await this.segments();
    if (oldest === undefined) return 0;
    const path = `${this.#options.directory}/${segmentName(oldest.segment)}`;
    const { modifiedMs } = await files.stat(path);
    // Some file systems keep no times.
    return modifiedMs === 0 ? 0 : Math.max(0, clock.nowMs() - modifiedMs);
  }

  /** Whether the last checkpoint is so old that the next is due, however little the log has grown. */
  get isOverdue(): boolean {
    return this.#deps.clock.monotonicMs() - this.#truncatedAtMs >= CHECKPOINT_AGE_MS_MAX;
  }

  /** Visits the same records once more. Only between `replay` and the first append. */
  async replayAgain(visitor: RecordVisitor, options: ReplayOptions): Promise<void> {
    await new Replay(this.#options, this.#deps, visitor, options).run();
  }

  /** Whether the replay found the log empty, torn, or shorter than it was. */
  get isCutShort(): boolean {
    return this.#isCutShort;
  }

  /**
   * Copies the payload before it returns. Resolves once the record is written (with sync "commit": synced). Rejects
   * with "wal-blocked" or "wal-overloaded"; after a "wal-blocked" rejection of an append that was waiting, the record
   * is kept and still written if the disk recovers, since the head has its samples already.
   */
  append(tenant: string, type: number, payload: Uint8Array): Promise<void> {
    return this.#mustWriter().append(tenant, type, payload);
  }

  /**
   * All that was appended before the call survives a power cut when it resolves, whatever the options say. Rejects with
   * "wal-blocked"; the records are kept and written when the disk recovers, so it can be called again.
   */
  async sync(): Promise<void> {
    await this.#mustWriter().sync();
  }

  /**
   * The error that an append of so many payload bytes would give now. Ask before changing a head: if the answer is
   * undefined, `append` before the next await takes the record.
   */
  admit(payloadBytes: number): OpError | undefined {
    return this.#mustWriter().admit(payloadBytes);
  }

  /** Why the disk refuses writes, while it does. */
  get blocked(): OpError | undefined {
    return this.#writer?.blocked;
  }

  /** Bytes in memory: waiting for a write, or kept until they are synced. */
  get pendingBytes(): number {
    return this.#writer?.pendingBytes ?? 0;
  }

  /** All records that are appended from now on lie at or after this place. */
  position(): WalPosition {
    return this.#mustWriter().position();
  }

  /** Later records go to a new segment; resolves to its number when its file is there. */
  async cutSegment(): Promise<number> {
    return await this.#mustWriter().cutSegment();
  }

  /** Oldest first, so that what is left is without a gap at any time. The segment being written stays. */
  async deleteSegmentsBefore(segment: number): Promise<void> {
    const { files, metrics, clock } = this.#deps;
    const before = Math.min(segment, this.#mustWriter().segmentOnDisk);
    const startMs = clock.monotonicMs();
    const remover = new DataRemover(this.#deps);
    metrics.truncations.inc();
    try {
      const old = (await files.list(this.#options.directory)).filter(
        (name) => (parseSegmentName(name)?.segment ?? Infinity) < before,
      );
      if (old.length > 0) await writeStartMark(files, this.#options.directory, before);
      for (const name of old) {
        await remover.removeSegment(`${this.#options.directory}/${name}`, {
          reason: "checkpointed",
          checkpointSegment: segment,
        });
        await files.syncDirectory(this.#options.directory);
      }
      this.#truncatedAtMs = startMs;
    } catch (error) {
      metrics.truncationsFailed.inc();
      throw error;
    } finally {
      metrics.truncateSeconds.observe((clock.monotonicMs() - startMs) / 1000);
    }
  }

  /** The segments on disk, oldest first. */
  async segments(): Promise<{ readonly segment: number; readonly sizeBytes: number }[]> {
    const found: { segment: number; sizeBytes: number }[] = [];
    for (const name of await this.#deps.files.list(this.#options.directory)) {
      const parsed = parseSegmentName(name);
      if (parsed === undefined || parsed.isCorrupt) continue;
      const path = `${this.#options.directory}/${segmentName(parsed.segment)}`;
      const { sizeBytes } = await this.#deps.files.stat(path);
      found.push({ segment: parsed.segment, sizeBytes });
    }
    return found;
  }

  /** The segments of which a part was quarantined. */
  async quarantinedSegments(): Promise<number[]> {
    const names = await this.#deps.files.list(this.#options.directory);
    return names
      .map(parseSegmentName)
      .flatMap((parsed) => (parsed?.isCorrupt ? parsed.segment : []));
  }

  /**
   * Writes and syncs everything; throws "wal-blocked" if the disk does not take it. `isSpent`: all its records are stored
   * elsewhere too, so it may be removed without a loss.
   */
  async close({ isSpent = false } = {}): Promise<void> {
    await this.#writer?.close(isSpent);
  }

  #mustWriter(): WalWriter {
    return must(this.#writer, "the log is replayed before it is written");
  }
}
