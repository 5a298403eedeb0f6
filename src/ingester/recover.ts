import { CorruptionError } from "../base/errors.ts";
import type { WalMetrics } from "../tsdb/wal/metrics.ts";
import type { WalOptions } from "../tsdb/wal/options.ts";
import type { ReplayReport } from "../tsdb/wal/wal.ts";
import { Checkpoint } from "./checkpoint.ts";
import type { HeadReplayReport } from "./head-replay.ts";
import { type Dating, reconcileDeletions } from "./reconcile-deletions.ts";
import { RECORD } from "./record-types.ts";
import { type LogReading, replayHeads } from "./replay-heads.ts";
import type { Tenant, Tenants } from "./tenants.ts";

export interface Recovery extends LogReading {
  readonly deletedTenants?: Dating["deletedTenants"];
  readonly onCorruption: WalOptions["onCorruption"];
  readonly walMetrics: WalMetrics;
  /** Whether the bucket had every sample at the last stop. */
  readonly wasFlushed?: () => boolean;
}

/** Rebuilds the heads from the log, settles interrupted cuts, and closes tenants that hold nothing. */
export async function recoverTenants(tenants: Tenants, recovery: Recovery): Promise<ReplayReport> {
  const { wal, directory, logger, walMetrics, onDataLoss } = recovery;
  const isUnpaired = await tenants.walPairing.isUnpaired(tenants.size);
  const heads = [...tenants.all()].map(({ name, head }) => ({ tenant: name, files: head.files }));
  const pair = await tenants.walPairing.check(heads);
  const { report, replayed, hasGap, wasInterrupted, markStart } = await replayHeads(
    tenants,
    recovery,
  );
  const { samples, lostSamples, blocks } = replayed;
  // Only a checkpoint removes segments. This holds for every release, so it needs no start mark.
  const lacksStart = !hasGap && !replayed.hasCheckpoint && (await tenants.walPairing.isTruncated());
  if (lacksStart) await giveUpOldestSegments(recovery);
  // Not before: segments that are restored after a refusal must not lie before the mark.
  await markStart?.();
  // An earlier quarantine excuses missing records, whenever they went, so its loss lasts until the checkpoint below.
  if (hasGap && report.corruptions === 0) await onDataLoss?.();
  const mayHaveBlocks = blocks.size > 0 || replayed.hasCheckpoint;
  const isOutdated = tenants.disk.found.isTsdbRestored;
  if (isOutdated || (isUnpaired && (mayHaveBlocks || (await tenants.walPairing.isTruncated())))) {
    const isUploaded = recovery.wasFlushed?.() ?? false;
    logger.warn(
      { wal: directory, isUploaded },
      "local blocks of this write-ahead log are gone: check -blocks-storage.tsdb.dir and its volume",
    );
    await onDataLoss?.(isUploaded);
  }
  await reconcileDeletions(tenants, recovery);
  await pair();
  logger.info({ ...report, samples }, "write-ahead log replayed");
  if (lostSamples > 0) {
    walMetrics.corruptions.inc();
    logger.error(
      { samples: lostSamples },
      "the write-ahead log has samples for unknown series; a segment is missing or was quarantined",
    );
    // A quarantine has reported its loss already.
    if (!hasGap && !lacksStart) await onDataLoss?.();
  }
  const hasLostChunks = await dropMissingChunks(tenants, replayed, recovery);
  const hasLoss = hasGap || lostSamples > 0 || lacksStart || hasLostChunks;
  if (hasLoss) tenants.walPairing.noteLoss();
  for (const tenant of [...tenants.all()]) {
    // A log that is gone leaves no gap, only an empty head.
    await tenant.blocks.settle(blocks, !hasLoss && tenant.head.seriesCount > 0);
    if (tenant.head.seriesCount > 0 || !tenant.blocks.isEmpty) continue;
    // As at every closing: a replay must not give the next head what this one knew.
    await wal.append(tenant.name, RECORD.tenantClosed, new Uint8Array(0)).catch((err: unknown) => {
      logger.warn(
        { user: tenant.name, err },
        "failed to record the closing of an empty tenant in the WAL",
      );
    });
    await tenants.closeEmpty(tenant.name, "start");
  }
  const checkpoint = () => new Checkpoint({ growthBytes: 0 }, wal, tenants).write(async () => {});
  // Otherwise the log keeps referring to file numbers that are now used again, or fails the next start.
  if (hasLostChunks || lacksStart) await checkpoint();
  else if (wasInterrupted || hasGap) {
    // Earlier releases apply the skipped states, whose chunk files are about to be deleted. A full disk must not stop queries.
    await checkpoint().catch((err: unknown) => {
      logger.warn(
        { err },
        hasGap
          ? "failed to write a checkpoint after a quarantine; each start before the next one counts as a loss"
          : "failed to replace an interrupted checkpoint; do not roll back before the next one is written",
      );
    });
  }
  for (const { head } of tenants.all()) await head.finishReplay();
  return report;
}

/** That is corruption, so it throws unless it may quarantine. */
async function giveUpOldestSegments(recovery: Recovery): Promise<void> {
  const { directory, logger, walMetrics, onCorruption, onDataLoss } = recovery;
  const problem = "the oldest segments of the write-ahead log are missing";
  walMetrics.corruptions.inc();
  if (onCorruption === "fail") {
    throw new CorruptionError(
      `${problem}; restore them, or start once with -ingester.wal.on-corruption=quarantine to continue without them`,
      { file: directory, offsetBytes: 0 },
    );
  }
  logger.error({ wal: directory }, `${problem}; only other replicas have their samples`);
  await onDataLoss?.();
}

/** Whether a checkpoint refers to head chunks that are gone. That is corruption, so it throws unless it may quarantine. */
async function dropMissingChunks(
  tenants: Tenants,
  { chunkFiles }: HeadReplayReport,
  recovery: Recovery,
): Promise<boolean> {
  const { logger, walMetrics, onCorruption, onDataLoss } = recovery;
  const replacedOf = ({ name, head: { files } }: Tenant): number[] =>
    (chunkFiles.get(name) ?? [])
      .filter(({ file }) => file < files.firstNewFile)
      .filter(({ file, run }) => (tenants.walPairing.runOf(files, file) ?? run) !== run)
      .map(({ file }) => file);
  const damaged = [...tenants.all()]
    .map((tenant) => {
      const { name, head } = tenant;
      const replaced = replacedOf(tenant);
      return { name, files: head.files, replaced, chunks: head.dropMissingChunks(replaced) };
    })
    .filter(({ chunks }) => chunks > 0);
  const [first] = damaged;
  if (first === undefined) return false;
  walMetrics.corruptions.inc();
  for (const { name, chunks } of damaged) {
    logger.error({ user: name, chunks }, "head chunks are missing; only other replicas have them");
  }
  if (onCorruption === "fail") {
    // They may have the numbers of missing files.
    for (const { files } of damaged) await files.abandon();
    const [file] = first.replaced;
    const cause =
      file === undefined ? "" : `, as ${first.files.path(file)} is from a copy of this directory`;
    throw new CorruptionError(
      `${first.chunks} head chunks are missing${cause}; check -blocks-storage.tsdb.dir and its volume, restore the files, or start once with -ingester.wal.on-corruption=quarantine to continue without them`,
      { file: first.files.directory, offsetBytes: 0 },
    );
  }
  await onDataLoss?.();
  return true;
}
