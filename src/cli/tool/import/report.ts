/** The messages about what an import could not read or write. */

import { OpError } from "../../../base/errors.ts";
import { secondText } from "../../../base/time-text.ts";
import { CommandError } from "../../command.ts";
import { harmless } from "../table.ts";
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

export function overlapText({ directory }: SourceHead, samples: number, untilMs: number): string {
  return `Left out ${samples} samples of the WAL up to ${secondText(untilMs)}: a merged block covers their time but lacks them, so they cannot be told from deleted ones.
${snapshotCure(directory)}`;
}

export function orphanText({ directory }: SourceHead, samples: number): string {
  return `Left out ${samples} samples of the WAL, which lacks the labels of their series. Prometheus drops them too when it starts.
${snapshotCure(directory)}`;
}

function snapshotCure(directory: string): string {
  return `A running Prometheus still has them. With its --web.enable-admin-api, take a snapshot:
  curl -X POST http://localhost:9090/api/v1/admin/tsdb/snapshot
and import ${directory}/snapshots/NAME, with the name that it prints. Or import again in three hours, when they are in a block.`;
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
