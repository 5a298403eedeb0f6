/** What the last cleanup of each tenant left pending, paused or did not recognise: for the page, the metrics and the log. */
import { minOf } from "../../base/arrays.ts";
import type { Logger } from "../../base/logger.ts";
import { tombstonesId } from "../../blocks/bucket-tombstones.ts";
import type { Inventory } from "../inventory.ts";
import type { CompactorMetrics } from "../metrics.ts";
import { resolutionOf } from "../plan/stream.ts";
import type { Review } from "../review.ts";
import { PAUSE_KINDS, type PauseReason } from "./actions.ts";

const PAUSE_REASONS_MAX = 20;

export interface DeletionReport {
  readonly tenant: string;
  readonly pendingCount: number;
  readonly pendingBytes: number;
  /** Absent: nothing is pending. */
  readonly nextDueMs?: number;
  readonly pauseReasons: readonly PauseReason[];
  /** Keys of objects and folders that are not ours. */
  readonly foreign: readonly string[];
}

export interface DeletionReportsDependencies {
  readonly logger: Logger;
  readonly metrics: CompactorMetrics;
}

export class DeletionReports {
  readonly #deps: DeletionReportsDependencies;
  readonly #reports = new Map<string, DeletionReport>();
  readonly #lateTombstones = new Map<string, readonly string[]>();

  constructor(deps: DeletionReportsDependencies) {
    this.#deps = deps;
  }

  /** Of tenants that have something to report. */
  get all(): readonly DeletionReport[] {
    return [...this.#reports.values()];
  }

  /** Logs only what the tenant's previous report did not have. */
  note(tenant: string, review: Review): void {
    const { logger, metrics } = this.#deps;
    const before = this.#reports.get(tenant);
    const lateBefore = this.#lateTombstones.get(tenant);
    this.forget(tenant);
    if (review.kind === "excluded") return;
    const { pending = [], pauseReasons: all = [] } = "plan" in review ? review.plan : {};
    const pauseReasons = all.slice(0, PAUSE_REASONS_MAX);
    const foreign = review.kind === "tenant" ? review.inventory.foreign : review.foreign;
    for (const { reason, message } of pauseReasons) {
      metrics.deletionPaused.set({ user: tenant, reason }, 1);
      // The messages about clocks have a figure that changes.
      const isKnown = before?.pauseReasons.some(
        (pauseReason) =>
          pauseReason.message === message || (reason === "clock" && pauseReason.reason === reason),
      );
      if (!isKnown) logger.warn({ user: tenant, reason, evidence: message }, "deletion is paused");
    }
    const keys = foreign.filter((key) => !before?.foreign.includes(key));
    if (keys.length > 0)
      logger.warn({ user: tenant, keys }, "unrecognised objects in the bucket are left alone");
    const late = review.kind === "tenant" ? withLateTombstones(review.inventory) : [];
    if (late.length > 0) this.#lateTombstones.set(tenant, late);
    for (const block of late.filter((ulid) => !lateBefore?.includes(ulid))) {
      logger.warn(
        { user: tenant, block },
        "the tombstones of a block changed after it was compacted, so their samples may remain: delete them with /prometheus/api/v1/admin/tsdb/delete_series",
      );
    }
    if (pending.length + pauseReasons.length + foreign.length === 0) return;
    this.#reports.set(tenant, {
      tenant,
      pendingCount: pending.length,
      pendingBytes: pending.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
      ...(pending.length > 0 && { nextDueMs: minOf(pending.map(({ dueAtMs }) => dueAtMs)) }),
      pauseReasons,
      foreign,
    });
  }

  forget(user: string): void {
    this.#lateTombstones.delete(user);
    if (!this.#reports.delete(user)) return;
    for (const reason of PAUSE_KINDS) this.#deps.metrics.deletionPaused.remove({ user, reason });
  }
}

/** ULIDs of blocks that have other tombstones than when a successor was made of them. Downsampled copies are made again instead. */
function withLateTombstones({ index, metas, tombstoned }: Inventory): string[] {
  if (tombstoned.size === 0) return [];
  const blocks = new Map(index.blocks.map((block) => [block.ulid, block]));
  const late = metas.flatMap((meta) =>
    (meta.origin?.inputs ?? []).flatMap((input) => {
      const [ulid = "", applied = ""] = input.split(" ");
      const block = tombstoned.has(ulid) ? blocks.get(ulid) : undefined;
      const isReplaced = block?.resolutionMs === resolutionOf(meta);
      return isReplaced && tombstonesId(block.tombstones) !== applied ? [ulid] : [];
    }),
  );
  return [...new Set(late)];
}
