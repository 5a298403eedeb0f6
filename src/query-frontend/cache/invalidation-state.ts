/**
 * Collects what invalidates cached results: late samples, deletions, and blocks that were uploaded,
 * downsampled, rewritten or deleted. Checked before every cache hit is served.
 */
import { createHash } from "node:crypto";
import { maxOf, minOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { SharedRounds } from "../../base/shared-rounds.ts";
import { ulidTimeMs } from "../../base/ulid.ts";
import { isUpload } from "../../blocks/block-source.ts";
import type { BucketIndex, IndexedBlock } from "../../blocks/bucket-index.ts";
import { tombstonesId } from "../../blocks/bucket-tombstones.ts";
import { type ChosenRange, chooseBlocks } from "../../blocks/choose-blocks.ts";
import type { Limits } from "../../model/limits.ts";
import { tenantsOf } from "../../query/tenants.ts";
import { type LateSamples, mergeLateSamples } from "../../storage/late-samples.ts";

export interface InvalidationState {
  readonly late: LateSamples;
  /** Time of the last deletion request; 0: never. */
  readonly deletedAtMs: number;
  /** A digest of the blocks that can change results for the range, up to the given resolution. */
  blocksMark(range: ChosenRange, resolutionMaxMs: number): string;
}

export interface InvalidationSourceDependencies {
  readonly ingesters: { lateSamples(tenant: string, signal: AbortSignal): Promise<LateSamples> };
  readonly indexes: { getSoon(tenant: string): Promise<BucketIndex | undefined> };
  readonly deletions: { lastRequestedAtMs(tenant: string): Promise<number> };
  readonly deletedTenants?: { deletedAtMs(tenant: string): number | undefined };
  /** Whether an older release serves reads. Their results must not outlive the upgrade. */
  readonly hasOldReaders?: () => boolean;
  readonly limits?: { forTenant(tenant: string): Limits };
  readonly clock: Clock;
}

export class InvalidationSource {
  readonly #deps: InvalidationSourceDependencies;
  /** Coalesces a dashboard's concurrent queries into one read of the ingesters. */
  readonly #rounds: SharedRounds<InvalidationState | undefined>;

  constructor(dependencies: InvalidationSourceDependencies) {
    this.#deps = dependencies;
    this.#rounds = new SharedRounds(dependencies.clock);
  }

  /** Undefined if the bucket is unavailable. Rejects without ingester quorum. */
  of(name: string, signal: AbortSignal): Promise<InvalidationState | undefined> {
    return this.#rounds.get(name, signal, (shared) => this.#fetch(name, shared));
  }

  async #fetch(name: string, signal: AbortSignal): Promise<InvalidationState | undefined> {
    const { ingesters, indexes, deletions, deletedTenants, limits, clock } = this.#deps;
    const tenants = tenantsOf(name);
    const [late, known, deletedAtMs] = await Promise.all([
      Promise.all(tenants.map((tenant) => ingesters.lateSamples(tenant, signal))),
      Promise.all(tenants.map((tenant) => indexes.getSoon(tenant))),
      Promise.all(tenants.map((tenant) => deletions.lastRequestedAtMs(tenant))),
    ]);
    const all = known.filter((index) => index !== undefined);
    if (all.length < known.length) return undefined;
    const tenantsDeletedAtMs = tenants.map((tenant) => deletedTenants?.deletedAtMs(tenant) ?? 0);
    const nowMs = clock.nowMs();
    const periodsMs = tenants.flatMap((tenant) =>
      limits ? retentionPeriodsMs(limits.forTenant(tenant)) : [],
    );
    const times = { nowMs, settledBeforeMs: nowMs - minOf([SETTLED_MS, ...periodsMs]) };
    const mixed = this.#deps.hasOldReaders?.() ? "|mixed" : "";
    return {
      late: mergeLateSamples(late),
      deletedAtMs: maxOf([...deletedAtMs, ...tenantsDeletedAtMs]),
      blocksMark: (range, resolutionMaxMs) =>
        all.map((index) => blocksMark(index, range, resolutionMaxMs, times)).join("|") + mixed,
    };
  }
}

/** Compaction is done by this age, so a later rewrite changes a block's content. */
const SETTLED_MS = 2 * 86_400_000;

/** Store-gateways load tombstones within this time. Results from before then must expire. */
const TOMBSTONES_SPREAD_MS = 3_600_000;

function retentionPeriodsMs(limits: Limits): number[] {
  return [
    limits.compactorBlocksRetentionPeriodMs,
    limits.compactorRetentionRawMs,
    limits.compactorRetention5mMs,
    limits.compactorRetention1hMs,
    ...limits.compactorSeriesRetention.map(({ periodMs }) => periodMs),
  ].filter((periodMs) => periodMs > 0);
}

/**
 * In a recent range, shipping and compaction replace blocks without changing results. In a range
 * that begins before `settledBeforeMs` any block may expire or be deleted, so all readable ones
 * count.
 */
function blocksMark(
  { blocks, hiddenBlocks = [] }: BucketIndex,
  range: ChosenRange,
  resolutionMaxMs: number,
  { nowMs, settledBeforeMs }: { readonly nowMs: number; readonly settledBeforeMs: number },
): string {
  const isInRange = ({ minTimeMs, maxTimeMs }: IndexedBlock): boolean =>
    minTimeMs <= range.maxTimeMs && maxTimeMs > range.minTimeMs;
  const inRange = blocks.filter(isInRange);
  const isSettled = range.minTimeMs < settledBeforeMs;
  const parts = [`settled ${isSettled}`];
  const read = new Set(isSettled ? chooseBlocks(inRange, range, 0).map(({ block }) => block) : []);
  for (const block of inRange) {
    const { ulid, tombstones } = block;
    if (tombstones !== undefined) {
      parts.push(
        `${ulid} ${tombstonesId(tombstones)} ${nowMs - tombstones.modifiedMs < TOMBSTONES_SPREAD_MS}`,
      );
    } else if (read.has(block) || changesResults(block, resolutionMaxMs)) parts.push(ulid);
  }
  for (const block of isSettled ? [] : hiddenBlocks.filter(isInRange)) {
    if (!inRange.some((other) => isCompactedFrom(other, block))) parts.push(`no ${block.ulid}`);
  }
  for (const [resolutionMs, all] of Map.groupBy(blocks, (block) => block.resolutionMs)) {
    const beginsAtMs = minOf(all.map((block) => block.minTimeMs));
    if (beginsAtMs > range.minTimeMs) parts.push(`${resolutionMs}@${beginsAtMs}`);
  }
  return createHash("sha256").update(parts.sort().join()).digest("base64url");
}

function isCompactedFrom(other: IndexedBlock, block: IndexedBlock): boolean {
  return (
    other.compactionLevel > block.compactionLevel &&
    other.minTimeMs <= block.minTimeMs &&
    other.maxTimeMs >= block.maxTimeMs
  );
}

function changesResults(block: IndexedBlock, resolutionMaxMs: number): boolean {
  const { ulid, source, resolutionMs, maxTimeMs } = block;
  if (resolutionMs > 0) return resolutionMs <= resolutionMaxMs;
  return isUpload(source) || ulidTimeMs(ulid) > maxTimeMs + SETTLED_MS;
}
