/** A tenant's folder and its samples in the WAL may be from either side of its deletion, if one directory was restored alone. */
import { CorruptionError } from "../base/errors.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { WalOptions } from "../tsdb/wal/options.ts";
import { RECORD } from "./record-types.ts";
import type { LogReading } from "./replay-heads.ts";
import type { Tenants } from "./tenants.ts";

export interface Dating extends LogReading {
  readonly onCorruption: WalOptions["onCorruption"];
  readonly deletedTenants?:
    | Pick<DeletedTenants, "deletedAtMs" | "isCurrent" | "latestMs">
    | undefined;
}

/** Call before the directories are paired. */
export async function mustBeDatable(
  tenants: Tenants,
  { directory, deletedTenants }: Dating,
): Promise<void> {
  if (tenants.walDates.isKnown || (deletedTenants?.latestMs ?? -1) < 0) return;
  if (!(await tenants.walPairing.isOfEarlierRelease())) return;
  throw new CorruptionError(
    "an earlier release wrote this write-ahead log without the present -blocks-storage.tsdb.dir, so it may hold deleted tenants: restore both from the same snapshot, or move the log away. If it is newer than all tenant deletions, delete ~wal-id in that directory",
    { file: directory, offsetBytes: 0 },
  );
}

/** Call after the replay. Times differ for other reasons too, so only a deletion between them counts. */
export async function reconcileDeletions(tenants: Tenants, dating: Dating): Promise<void> {
  const { wal, directory, logger, onCorruption, onDataLoss, deletedTenants } = dating;
  for (const { name, head, storedCreatedAtMs: createdAtMs } of tenants.all()) {
    const ofLogMs = tenants.walDates.of(name) ?? createdAtMs;
    if (ofLogMs === createdAtMs || head.seriesCount === 0) continue;
    const deletedAtMs = deletedTenants?.deletedAtMs(name) ?? -1;
    const [isLogOld, isFolderOld] = [ofLogMs <= deletedAtMs, createdAtMs <= deletedAtMs];
    if (isLogOld === isFolderOld && deletedTenants?.isCurrent !== false) continue;
    const isCertain = isLogOld && !isFolderOld;
    if (!isCertain && onCorruption === "fail") {
      const problem = isFolderOld
        ? "is from before its deletion, and its samples in the write-ahead log are from after it: remove the folder"
        : "and its samples in the write-ahead log have different creation times: make the bucket reachable";
      throw new CorruptionError(
        `the folder of the tenant ${JSON.stringify(name)} ${problem}, restore both directories from the same snapshot, or start once with -ingester.wal.on-corruption=quarantine to go by the folder`,
        { file: directory, offsetBytes: 0 },
      );
    }
    logger.warn(
      { user: name },
      "the tenant's folder and the WAL do not belong together, which counts as a loss",
    );
    await onDataLoss?.();
    if (!isCertain) continue;
    head.clear();
    await wal.append(name, RECORD.tenantClosed, new Uint8Array(0));
    await wal.sync();
  }
}
