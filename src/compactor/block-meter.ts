/** Keeps each tenant's daily samples, series and bytes, from what a cleanup has read anyway (docs/internals/formats/metering.md). */
import { hash } from "node:crypto";
import { minOf } from "../base/arrays.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { sourcesOf } from "../blocks/lineage.ts";
import {
  DAY_MS,
  dayOf,
  daysBetween,
  keptMonths,
  lastDayOf,
  startOf,
} from "../metering/calendar.ts";
import { countDay, type DayBlock } from "../metering/count-day.ts";
import { type StoredDay, TENANT_MONTH, tenantMonthKey, updateRecord } from "../metering/records.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { windowMsOf } from "../tsdb/block/lossless.ts";
import type { CompactorOptions } from "./options.ts";
import { externalLabels, resolutionOf, shardOf } from "./plan/stream.ts";
import type { TenantReview } from "./review.ts";

const REQUESTS_MAX = 16;
/** In waits for other replicas' blocks: 100 minutes by default. A restarted ingester uploads an idle head after an hour. */
const QUIET_WAITS = 4;

type Block = DayBlock & { readonly ulid: string; readonly isCopy: boolean };
type Days = Record<string, StoredDay>;

/** A bill cannot wait for the whole out-of-order window. A later backlog is still counted, and moves `final_since`. */
const LATE_WAIT_MAX_MS = 12 * 3_600_000;

/** The inputs of a month's last count, and when time alone may change it. */
interface Counted {
  readonly digest: string;
  readonly dueMs: number;
}

export class BlockMeter {
  readonly #options: Pick<CompactorOptions, "blockRangesMs" | "firstLevelWaitMs">;
  readonly #deps: { readonly bucket: Bucket; readonly logger: Logger };
  /** By tenant and month. */
  readonly #counted = new Map<string, Map<string, Counted>>();

  constructor(
    options: Pick<CompactorOptions, "blockRangesMs" | "firstLevelWaitMs">,
    deps: { readonly bucket: Bucket; readonly logger: Logger },
  ) {
    this.#options = options;
    this.#deps = deps;
  }

  /** A failure is logged and holds up nothing else: marked blocks stay long enough for a later cleanup to count them. */
  async count(tenant: string, review: TenantReview, signal: AbortSignal): Promise<void> {
    const { nowMs, pauseReason } = review.times;
    if (pauseReason !== undefined) return;
    const { blockRangesMs, firstLevelWaitMs } = this.#options;
    const today = dayOf(nowMs);
    const [blocks, bytes] = [blocksOf(review), bytesOf(review)];
    const quietMs = QUIET_WAITS * firstLevelWaitMs;
    const lateMs =
      Math.min(review.limits.outOfOrderTimeWindowMs, LATE_WAIT_MAX_MS) +
      2 * (blockRangesMs[0] ?? 0);
    const dueOf = (day: string): number => startOf(day) + DAY_MS + lateMs;
    const before = this.#counted.get(tenant);
    const counted = new Map<string, Counted>();
    const months = keptMonths(nowMs);
    await mapConcurrently(months, REQUESTS_MAX, async (month) => {
      const isCurrent = today.startsWith(month);
      const last = isCurrent ? today : lastDayOf(month);
      const own = blocks.filter((block) => isIn(block, startOf(month), startOf(last) + DAY_MS));
      // The last two months may have open days whose blocks are gone.
      if (own.length === 0 && !months.slice(-2).includes(month)) return;
      const inputs = [today, lateMs, isCurrent && bytes, own.map(({ ulid, fate }) => ulid + fate)];
      const digest = hash("sha256", JSON.stringify(inputs), "base64");
      const known = before?.get(month);
      if (known?.digest === digest && nowMs < known.dueMs) return void counted.set(month, known);
      const days = await this.#update(tenant, month, signal, (old) => {
        const next: Days = { ...old };
        for (const day of daysBetween(`${month}-01`, last)) {
          const parts = partsIn(day, own, old[day]);
          if (parts.length === 0 && old[day] === undefined && day !== today) continue;
          const found = countDay(old[day], parts, { nowMs, dueMs: dueOf(day), quietMs });
          next[day] = day === today ? { ...found, bytes } : found;
        }
        return next;
      });
      if (days === undefined) return;
      const dueMs = minOf(
        Object.entries(days).flatMap(([day, { state, since_ms }]) =>
          state !== "open" ? [] : since_ms === undefined ? dueOf(day) : since_ms + quietMs,
        ),
      );
      counted.set(month, { digest, dueMs });
    });
    this.#counted.set(tenant, counted);
  }

  /** The tenant's data is erased, so its open days can no longer be counted to their end. */
  async close(tenant: string, nowMs: number, signal: AbortSignal): Promise<void> {
    this.forget(tenant);
    const closed = (day: StoredDay): StoredDay =>
      day.state === "open" ? { ...day, state: "estimate", since_ms: undefined } : day;
    await mapConcurrently(keptMonths(nowMs), REQUESTS_MAX, (month) =>
      this.#update(tenant, month, signal, (old) =>
        Object.fromEntries(Object.entries(old).map(([name, day]) => [name, closed(day)])),
      ),
    );
  }

  forget(tenant: string): void {
    this.#counted.delete(tenant);
  }

  /** Undefined if it failed. */
  async #update(
    tenant: string,
    month: string,
    signal: AbortSignal,
    change: (old: Readonly<Days>) => Days,
  ): Promise<Days | undefined> {
    const { bucket, logger } = this.#deps;
    let days: Days | undefined;
    try {
      await updateRecord(bucket, tenantMonthKey(tenant, month), TENANT_MONTH, signal, (old) => {
        days = change(old?.days ?? {});
        const isSame = JSON.stringify(days) === JSON.stringify(old?.days ?? {});
        return isSame ? undefined : { version: 1 as const, days };
      });
      return days;
    } catch (error) {
      signal.throwIfAborted();
      logger.warn({ user: tenant, month, err: error }, "failed to record the tenant's usage");
      return undefined;
    }
  }
}

/** Marked blocks count too, so that one which lived only between two cleanups is not missed. Those that an operator marked do not. */
function blocksOf({ inventory: { metas, marks }, plan }: TenantReview): Block[] {
  const jobs = plan.compaction.jobs.filter(({ kind }) => kind === "merge" || kind === "split");
  const merging = new Set(jobs.flatMap((job) => job.blocks.map(({ ulid }) => ulid)));
  return metas.flatMap((meta) => {
    const cause = marks.get(meta.ulid)?.cause;
    if (cause?.reason === "request") return [];
    let fate: Block["fate"] = merging.has(meta.ulid) ? "merging" : "live";
    if (cause?.reason === "retention") fate = "cut";
    else if (cause?.reason === "replaced")
      fate = cause.edits.deletions.length > 0 || cause.edits.expiry ? "cut" : "replaced";
    const labels = JSON.stringify(externalLabels(meta));
    const { numSamples, numSeries, numUncountedSamples = 0, numUncountedSeries = 0 } = meta.stats;
    const isCopy = resolutionOf(meta) > 0;
    return {
      ulid: meta.ulid,
      stream: labels === "{}" ? "" : hash("sha256", labels, "base64url").slice(0, 11),
      from_ms: meta.minTimeMs,
      until_ms: meta.maxTimeMs,
      samples: windowMsOf(meta) > 0 ? 0 : Math.max(0, numSamples - numUncountedSamples),
      series: Math.max(0, numSeries - numUncountedSeries),
      shard: shardOf(meta),
      sources: isCopy ? [meta.ulid] : sourcesOf(meta),
      fate,
      isCopy,
      isRough: isCopy,
    };
  });
}

/** Without the blocks that await their deletion. */
function bytesOf({ inventory: { metas, listed, markedForDeletion } }: TenantReview): number {
  return metas
    .filter(({ ulid }) => !markedForDeletion.has(ulid))
    .flatMap(({ ulid }) => [...(listed.get(ulid)?.files.values() ?? [])])
    .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

function isIn(block: Block, fromMs: number, untilMs: number): boolean {
  return block.from_ms < untilMs && block.until_ms > fromMs;
}

/** A longer block is shared out by time. Copies stand in only for a day whose raw blocks were never seen. */
function partsIn(day: string, blocks: readonly Block[], old: StoredDay | undefined): DayBlock[] {
  const startMs = startOf(day);
  const all = blocks.filter((block) => isIn(block, startMs, startMs + DAY_MS));
  const raw = all.filter(({ isCopy }) => !isCopy);
  return (raw.length > 0 || old !== undefined ? raw : all).map((block) => {
    const from_ms = Math.max(block.from_ms, startMs);
    const until_ms = Math.min(block.until_ms, startMs + DAY_MS);
    const lengthMs = block.until_ms - block.from_ms;
    if (until_ms - from_ms === lengthMs) return block;
    const upTo = (timeMs: number): number =>
      Math.round(block.samples * ((timeMs - block.from_ms) / lengthMs));
    return { ...block, from_ms, until_ms, samples: upTo(until_ms) - upTo(from_ms), isRough: true };
  });
}
