/** What an import tells the user about its result. */

import { OpError } from "../../../base/errors.ts";
import { secondText } from "../../../base/time-text.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import { harmless } from "../table.ts";
import type { Tally } from "./resume-file.ts";
import type { SourceHead } from "./source.ts";
import type { WalDamage } from "./wal-partitions.ts";

const HOUR_MS = 3_600_000;

export function damageText({ directory }: SourceHead, damage: WalDamage, nowMs: number): string {
  const { reason, minTimeMs, maxTimeMs } = damage;
  const from = Number.isFinite(minTimeMs)
    ? `from ${secondText(Math.floor(minTimeMs / HOUR_MS) * HOUR_MS)}`
    : "from the start of the logs";
  const to = secondText(Math.min(nowMs, Math.ceil(maxTimeMs / HOUR_MS) * HOUR_MS));
  return `Samples ${from} to ${to} are left out, in part or whole, because the WAL cannot be read: ${harmless(reason)}
${snapshotCure(directory)}`;
}

export function overlapText({ directory, minTimeMs }: SourceHead, samples: number): string {
  return `Left out ${samples} samples of the WAL up to ${secondText(minTimeMs)}: a block with backfilled data overlaps them, so they cannot be told from deleted ones.
${snapshotCure(directory)}`;
}

function snapshotCure(directory: string): string {
  return `A running Prometheus still has them. With its --web.enable-admin-api, take a snapshot:
  curl -X POST http://localhost:9090/api/v1/admin/tsdb/snapshot
and import ${directory}/snapshots/NAME, with the name that it prints. Or import again in three hours, when they are in a block.`;
}

/** Prints the totals. Returns whether the server has samples, and as many as the source. */
export function compareCounts(
  tally: Tally,
  { isValidated, isWhole }: { readonly isValidated: boolean; readonly isWhole: boolean },
  { out, err }: Pick<CommandMachine, "out" | "err">,
): boolean {
  const { source, duplicate, misdated, expired, uploaded, present } = tally;
  out(`Uploaded ${uploaded} blocks; the server had ${present} more already.`);
  if (expired > 0) out(`Left out ${expired} samples that are older than the retention period.`);
  if (duplicate > 0) {
    out(`Merged ${duplicate} samples of series that the external labels made equal.`);
  }
  const samples = source - duplicate - misdated - expired;
  if (samples === 0) {
    err("Nothing was imported.");
    return false;
  }
  const isCounted = isValidated && tally.uncounted === 0;
  out(`Source: ${tally.sentSeries} series (counted in each block), ${samples} samples.`);
  if (isCounted) out(`Server: ${tally.storedSeries} series, ${tally.storedSamples} samples.`);
  if (tally.sentSeries !== tally.storedSeries || samples !== tally.storedSamples) {
    err("The counts differ. Keep the source, and look for the cause in the compactor's log.");
    return false;
  }
  out("Queries see the imported samples now, or in a cluster within 20m.");
  const except = expired > 0 ? `, except for ${expired} samples older than the retention` : "";
  if (!isWhole) out("The import is incomplete: some samples were left out.");
  else if (isCounted) out(`The counts match${except}.`);
  if (!isCounted) {
    err(
      `warning: the counts were not compared, because ${isValidated ? "the server is older than this tool" : "compactor_block_upload_validation_enabled is off"}`,
    );
  }
  return true;
}

/** Gives errors of the disk their cure. Others are bugs, and stay as they are. */
export function explained(error: unknown, workDirectory: string): unknown {
  const { code, syscall, message } = error as NodeJS.ErrnoException;
  if (error instanceof CommandError || typeof code !== "string") return error;
  if (code === "ENOSPC" || code === "EDQUOT" || message.includes("/muninn-import-")) {
    return new CommandError(
      `cannot write to ${workDirectory}: ${message}; pass another --work-dir`,
    );
  }
  return syscall !== undefined || error instanceof OpError ? new CommandError(message) : error;
}
