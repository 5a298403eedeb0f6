/** Replays the log into the heads, and again if that shows records which must not be applied. */
import type { Logger } from "../base/logger.ts";
import { type SpareMemory, UNLIMITED_MEMORY } from "../base/spare-memory.ts";
import type { ReplayProgress, ReplayReport, Wal } from "../tsdb/wal/wal.ts";
import { HeadReplay, type HeadReplayReport, hasSegment, type SegmentRange } from "./head-replay.ts";
import type { Tenants } from "./tenants.ts";

export interface LogReading {
  readonly wal: Wal;
  readonly directory: string;
  readonly logger: Logger;
  readonly onProgress: (progress: ReplayProgress) => void;
  readonly spareMemory?: SpareMemory;
  readonly onDataLoss?: (isUploaded?: boolean) => Promise<void>;
}

interface ReplayedHeads {
  readonly report: ReplayReport;
  readonly replayed: HeadReplayReport;
  /** Some records are quarantined. */
  readonly hasGap: boolean;
  /** The states of an interrupted checkpoint were left out. */
  readonly wasInterrupted: boolean;
  /** As in `ReplayOptions.onUnmarked`. */
  readonly markStart: (() => Promise<void>) | undefined;
}

export async function replayHeads(tenants: Tenants, reading: LogReading): Promise<ReplayedHeads> {
  const { wal, directory, logger, onDataLoss, spareMemory = UNLIMITED_MEMORY } = reading;
  const onProgress = async (progress: ReplayProgress): Promise<void> => {
    reading.onProgress(progress);
    if (spareMemory.isShort) await makeRoom(tenants, spareMemory);
  };
  const replay = new HeadReplay(tenants, directory);
  let loggedPercent = 0;
  let markStart: (() => Promise<void>) | undefined;
  const report = await wal.replay(replay.visit, {
    beforeLoss: onDataLoss,
    onUnmarked: (write) => {
      markStart = write;
    },
    walId: tenants.walPairing.id,
    run: tenants.walPairing.run,
    mayHaveRolledBack: tenants.disk.found.mayHaveRolledBack,
    onProgress: async (progress) => {
      await onProgress(progress);
      const percent = Math.floor((100 * progress.bytesDone) / Math.max(1, progress.bytesTotal));
      if (percent < loggedPercent + 10) return;
      loggedPercent = percent;
      logger.info({ ...progress, percent }, "replaying the write-ahead log");
    },
  });
  const gaps = await wal.quarantinedSegments();
  const hasGap = gaps.length > 0;
  let replayed = await replay.finish({ hasGap });
  const [oldest = 1] = (await wal.segments()).map(({ segment }) => segment);
  const first = Math.max(oldest, firstUsableSegment(replayed, gaps, tenants.walPairing.afterLoss));
  const from = first > oldest ? { segment: first, offsetBytes: 0 } : undefined;
  const unfinished = unfinishedCheckpoints(replayed, gaps, first);
  // Chunks are synced only at a checkpoint's end, so its states may refer to chunks that never reached the disk.
  if (unfinished.length > 0 || from !== undefined) {
    if (from !== undefined)
      logger.info({ segment: from.segment }, "replaying the log again from its last checkpoint");
    for (const { from: segment } of unfinished.slice(0, 1))
      logger.info({ segment }, "a checkpoint was interrupted; replaying the log without it");
    for (const { head } of tenants.all()) head.clear();
    const again = new HeadReplay(tenants, directory, unfinished);
    await wal.replayAgain(again.visit, { onProgress, ...(from && { from }) });
    replayed = await again.finish({ hasGap });
  }
  return { report, replayed, hasGap, wasInterrupted: unfinished.length > 0, markStart };
}

/** The log is read faster than its chunks are written. Throws if the heads themselves do not fit. */
async function makeRoom(tenants: Tenants, memory: SpareMemory): Promise<void> {
  for (const { head } of [...tenants.all()]) {
    const { pendingBytes } = head.files;
    // A full disk must not stop the start.
    await head.files.flush().catch(() => undefined);
    memory.noteDropped(pendingBytes - head.files.pendingBytes);
  }
  memory.mustAllow(
    "replay the write-ahead log",
    "Start it once with more memory, and POST /ingester/flush?wait=true to empty the heads",
  );
}

/**
 * Older segments may have been put back after a loss, and their ids may since have been given to other series. They stand in
 * only for a corrupt checkpoint, and only if no loss lies between.
 */
function firstUsableSegment(
  { lastCheckpoint }: HeadReplayReport,
  gaps: readonly number[],
  afterLoss: number,
): number {
  const isIntact = !gaps.some((gap) => hasSegment(lastCheckpoint, gap));
  const mayBeCorrupt = gaps.some((gap) => gap >= afterLoss);
  return Math.max(isIntact ? lastCheckpoint.from : 0, mayBeCorrupt ? afterLoss : 0);
}

/** A checkpoint whose end record may have been quarantined counts as finished if the log has nothing else to start from. */
function unfinishedCheckpoints(
  { unended, hasCheckpoint, lastCheckpoint }: HeadReplayReport,
  gaps: readonly number[],
  firstSegment: number,
): readonly SegmentRange[] {
  if (firstSegment === 1 || (hasCheckpoint && lastCheckpoint.from >= firstSegment)) return unended;
  return unended.filter((range) => !gaps.some((segment) => hasSegment(range, segment)));
}
