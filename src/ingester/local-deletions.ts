/**
 * Applies series deletions to this ingester's disk, as tombstones (docs/internals/decisions/0039-confirmed-deletions.md).
 *
 * A request stays pending, and queries hide its samples, until every ingester has confirmed it. Each disk applies it once and lists
 * its ID in the manifest, so samples that are written into its range afterwards stay. A disk that was restored or was outside the
 * ring may lack the ID of a finished request. It applies that request to the samples that are older than its end: at its next start,
 * before its next upload, and when it has rejoined the ring.
 */

import type { Clock } from "../base/clock.ts";
import { CorruptionError, OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import { Serial } from "../base/serial.ts";
import { inclusive, overlaps } from "../base/time-range.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import { untilAborted } from "../base/until-aborted.ts";
import type { BucketTrust } from "../blocks/bucket-trust.ts";
import { type PastDeletion, readDeletionHistory } from "../blocks/deletions/deletions-store.ts";
import { storedRange } from "../model/point-times.ts";
import { NO_SERIES, visibleMatchers } from "../model/visible-matchers.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { isBucketDown } from "../objstore/errors.ts";
import { parseSeriesSelector } from "../promql/syntax/series-selector.ts";
import type { Manifest } from "../tsdb/manifest.ts";
import { parseSegmentName } from "../tsdb/wal/format.ts";
import type { DiskState } from "./disk-state.ts";
import type { DeletedRange } from "./local-blocks.ts";
import { type AppliedDeletions, sectionsOf } from "./manifest-sections.ts";
import type { Tenant, Tenants } from "./tenants.ts";

/** IDs kept of a tenant: more than the bucket's list of finished deletions can hold. */
const APPLIED_MAX = 50_000;
/** Of one block: its file stays within what readers of the bucket accept. */
export const LOCAL_RANGES_MAX = 3_000_000;
/** The memory that a range takes while a block's tombstones are sorted, written and read again. */
const RANGE_BYTES = 160;
const READS_MAX = 16;
/** How long a start waits for one read of the bucket. */
const START_WAIT_MS = 2_000;
/** After such a downtime the time of the last write is saved, so that it survives a start that fails. */
const LONG_DOWNTIME_MS = 3_600_000;

interface Dependencies {
  readonly files: FileSystem;
  readonly disk: DiskState;
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tenants: Pick<Tenants, "allLive" | "getLive">;
  readonly trust?: Pick<BucketTrust, "mustBeTrusted">;
  readonly memory?: ProcessMemory;
}

export class LocalDeletions {
  readonly #walDirectory: string;
  readonly #deps: Dependencies;
  readonly #applied = new Map<string, AppliedDeletions>();
  /** The tenants whose deletions this process has read. */
  readonly #current = new WeakSet<Tenant>();
  /** The tenants whose deletions may have finished since then without this ingester. */
  readonly #doubted = new WeakSet<Tenant>();
  /** For the other tenants: the blocks that were here at the start, each with the time by which it was written. */
  readonly #writtenByMs = new Map<string, number>();
  readonly #changes = new Serial();
  #lastWriteMs = 0;
  #isResumed = false;
  #cutHead: (tenant: string) => Promise<void> = async () => undefined;

  constructor(walDirectory: string, deps: Dependencies) {
    this.#walDirectory = walDirectory;
    this.#deps = deps;
  }

  /** Call before the WAL is opened, which changes the times of its files. */
  async noteLastWrite(): Promise<void> {
    const { files, disk, clock } = this.#deps;
    for (const name of await files.list(this.#walDirectory).catch(() => [])) {
      // The lock file was written by this start.
      if (parseSegmentName(name) === undefined) continue;
      const { modifiedMs } = await files.stat(`${this.#walDirectory}/${name}`);
      this.#lastWriteMs = Math.max(this.#lastWriteMs, modifiedMs);
    }
    const saved = disk.sections.lastWrite.value;
    this.#isResumed = saved !== undefined;
    this.#lastWriteMs = saved ?? (this.#lastWriteMs || Infinity);
    if (clock.nowMs() - this.#lastWriteMs >= LONG_DOWNTIME_MS)
      await disk.sections.lastWrite.set(this.#lastWriteMs);
  }

  /** Call after the replay and before the first push or query. `cutHead` moves a tenant's head into blocks. */
  async start(cutHead: (tenant: string) => Promise<void>): Promise<void> {
    const { disk, tenants, clock, logger } = this.#deps;
    this.#cutHead = cutHead;
    const { complete = false, tenants: stored = [] } = disk.sections.applied.value ?? {};
    for (const entry of stored) this.#applied.set(entry.tenant, entry);
    for (const tenant of tenants.allLive()) {
      const { name } = tenant;
      if (!complete) this.#applied.set(name, { ...this.#appliedTo(name), older_blocks: [] });
      // An interrupted start may have cut the head, which gave old samples a new block.
      this.#dateBlocks(tenant, this.#isResumed ? this.#lastWriteMs : Infinity);
    }
    const late = new AbortController();
    const giveUp = (): void =>
      late.abort(new OpError("object-storage-unavailable", "the bucket did not answer in time"));
    await mapConcurrently(tenants.allLive(), READS_MAX, async ({ name }) => {
      const timer = clock.after(START_WAIT_MS, giveUp);
      try {
        const due = await this.#readDue(name, late.signal).finally(() => timer.cancel());
        await this.#apply(name, due, true);
      } catch (err) {
        if (isBucketDown(err)) late.abort(err);
        else logger.warn({ err, user: name }, "cannot apply the series deletions yet");
      }
    });
    if (!complete) await this.#save();
    if (this.#writtenByMs.size === 0) disk.sections.unchecked.stage(undefined);
    await disk.sections.lastWrite.set(undefined);
  }

  /** Applies the tenant's final requests. Resolves to the IDs, among `ids`, of those that this disk has applied. */
  async confirm(name: string, ids: readonly string[], signal: AbortSignal): Promise<string[]> {
    await this.#update(name, signal);
    return ids.filter((id) => this.hasApplied(name, id));
  }

  /** Call when the ingester has rejoined the ring. No compactor asks one that the ring has forgotten. */
  doubt(): void {
    for (const tenant of this.#deps.tenants.allLive()) this.#doubted.add(tenant);
  }

  isDoubted(name: string): boolean {
    const tenant = this.#deps.tenants.getLive(name);
    return tenant !== undefined && this.#doubted.has(tenant);
  }

  /** Applies the requests that this disk has missed. Call before an upload, and while `isDoubted`. */
  async catchUp(name: string, signal: AbortSignal): Promise<void> {
    const tenant = this.#deps.tenants.getLive(name);
    if (tenant === undefined) return;
    await this.#update(name, signal).catch((err: unknown) => {
      // A corrupt list must not keep all other samples out of the bucket.
      if (!(err instanceof CorruptionError)) throw err;
      this.#deps.logger.error({ err, user: name }, "cannot apply series deletions to a block");
    });
    this.#doubted.delete(tenant);
  }

  hasApplied(name: string, id: string): boolean {
    return this.#appliedTo(name).finished.some(([applied]) => applied === id);
  }

  /** Runs `work` while no deletion is being applied. Repair publishes its blocks in this way. */
  exclusively(work: () => Promise<void>): Promise<void> {
    return this.#changes.run(work);
  }

  async #update(name: string, signal: AbortSignal): Promise<void> {
    // The bucket is read outside the queue, so that a slow read for one tenant does not hold up the others.
    const due = await this.#readDue(name, signal);
    const isNew = ({ id }: PastDeletion): boolean => !this.hasApplied(name, id);
    await this.#changes.run(async () => {
      signal.throwIfAborted();
      await this.#apply(name, due.filter(isNew), false);
    });
  }

  /** The final and finished requests that this disk has not applied. */
  async #readDue(name: string, signal: AbortSignal): Promise<PastDeletion[]> {
    const { bucket, trust } = this.#deps;
    signal.throwIfAborted();
    const history = await untilAborted(readDeletionHistory(bucket, name, signal), signal);
    const applied = new Set(this.#appliedTo(name).finished.map(([id]) => id));
    const due = history.filter(
      ({ id, isFinal, inForceUntilMs }) =>
        (isFinal || inForceUntilMs < Infinity) && !applied.has(id),
    );
    if (due.length > 0 && trust !== undefined) await untilAborted(trust.mustBeTrusted(), signal);
    return due;
  }

  async #apply(name: string, due: readonly PastDeletion[], isStarting: boolean): Promise<void> {
    const tenant = this.#deps.tenants.getLive(name);
    const { finished, older_blocks: olderBlocks } = this.#appliedTo(name);
    const deferred = tenant && (await this.#writeTombstones(tenant, due, isStarting));
    const applied = due.filter(({ id }) => !deferred?.has(id));
    if (applied.length > 0 || olderBlocks !== undefined) {
      const sequence = applied.length > 0 ? this.#deps.disk.raise() : 0;
      const added = applied.map(({ id }): [string, number] => [id, sequence]).reverse();
      const all = [...new Map([...finished, ...added])];
      this.#applied.set(name, { tenant: name, finished: all.slice(-APPLIED_MAX) });
      await this.#save();
    }
    if (tenant === undefined) return;
    this.#current.add(tenant);
    for (const { ulid } of tenant.blocks.metas) this.#writtenByMs.delete(ulid);
  }

  /**
   * Resolves to the pending requests whose tombstones do not fit. They are not confirmed, so queries go on hiding their samples,
   * at most until the block expires here. Nothing else hides those of a finished request.
   */
  async #writeTombstones(
    tenant: Tenant,
    due: readonly PastDeletion[],
    isStarting: boolean,
  ): Promise<ReadonlySet<string>> {
    const { name, head, blocks } = tenant;
    const { minTimeMs = Infinity, maxTimeMs = -Infinity } = head.stats;
    // What this process has not read before has finished while it ran.
    const sinceMs = this.#current.has(tenant) ? -Infinity : this.#lastWriteMs;
    const ofHead = due.filter(
      (one) =>
        one.inForceUntilMs >= sinceMs && overlaps(storedRange(one), { minTimeMs, maxTimeMs }),
    );
    // Once pushes are accepted, the head may have samples from after a finished request.
    const isDated = isStarting && this.#appliedTo(name).older_blocks === undefined;
    const unsure = ofHead.filter((one) => one.inForceUntilMs < Infinity && !isDated);
    if (ofHead.length > unsure.length) await this.#cutHead(name);
    if (isStarting) this.#dateBlocks(tenant, this.#lastWriteMs);
    const { older_blocks: olderBlocks } = this.#appliedTo(name);
    const deferred = new Set<string>();
    // The account learns of the new tombstones only later.
    const bytesMax = blocks.memoryBytes + (this.#deps.memory?.roomForSeries(name) ?? Infinity);
    for (const block of blocks.metas) {
      // A request that has finished since the last read came after every block that is older than its end.
      const writtenByMs = this.#current.has(tenant)
        ? ulidTimeMs(block.ulid)
        : this.#writtenByMs.get(block.ulid);
      const isProven = olderBlocks?.includes(block.ulid) !== false || this.#uncheckedMs(block.ulid);
      const [pending, finished]: [PastDeletion[], PastDeletion[]] = [[], []];
      for (const one of due) {
        if (!overlaps(storedRange(one), inclusive(block))) continue;
        const isPending = one.inForceUntilMs === Infinity;
        if (!isPending && one.inForceUntilMs <= (writtenByMs ?? this.#lastWriteMs)) {
          if (this.#current.has(tenant)) unsure.push(one);
          continue;
        }
        if (isPending) pending.push(one);
        else if (isProven && writtenByMs !== undefined) finished.push(one);
        else unsure.push(one);
      }
      await blocks.addTombstones(block.ulid, finished.flatMap(rangesOf));
      const rangesMax = Math.min(LOCAL_RANGES_MAX, (bytesMax - blocks.memoryBytes) / RANGE_BYTES);
      if (await blocks.addTombstones(block.ulid, pending.flatMap(rangesOf), rangesMax)) continue;
      for (const { id } of pending) deferred.add(id);
    }
    if (deferred.size > 0) {
      this.#deps.logger.warn(
        { user: name, deletions: [...deferred], rangesMax: LOCAL_RANGES_MAX },
        "these series deletions need more tombstones than fit the memory or one block, so they stay pending, and hide their samples, until the local blocks expire or the process has more memory",
      );
    }
    if (unsure.length === 0) return deferred;
    this.#deps.logger.error(
      { user: name, deletions: [...new Set(unsure.map(({ id }) => id))] },
      "cannot tell whether samples were written before these series deletions finished, so they stay: repeat the delete_series requests if they should go",
    );
    return deferred;
  }

  #dateBlocks({ blocks }: Tenant, latestMs: number): void {
    for (const { ulid } of blocks.metas) {
      const byMs = Math.min(this.#uncheckedMs(ulid) ?? latestMs, ulidTimeMs(ulid));
      if (!this.#writtenByMs.has(ulid)) this.#writtenByMs.set(ulid, byMs);
    }
  }

  /** Releases up to 0.4.0 noted this time for a block that they cut while the bucket was down. */
  #uncheckedMs(ulid: string): number | undefined {
    return this.#deps.disk.sections.unchecked.value?.[ulid];
  }

  #appliedTo(tenant: string): AppliedDeletions {
    return this.#applied.get(tenant) ?? { tenant, finished: [] };
  }

  async #save(): Promise<void> {
    const { disk } = this.#deps;
    disk.sections.applied.stage({ complete: true, tenants: [...this.#applied.values()] });
    // With an outdated list, a start would apply a request again, to samples written after it.
    await disk.save({ mustBeCurrent: true });
  }
}

/** The IDs of the series deletions that this disk has applied, of all tenants. */
export function appliedDeletions(manifest: Manifest): ReadonlySet<string> {
  const tenants = sectionsOf(manifest).applied.value?.tenants ?? [];
  return new Set(tenants.flatMap(({ finished }) => finished.map(([id]) => id)));
}

/** A request does not reach samples from after it finished. */
function rangesOf({ id, selectors, minTimeMs, ...rest }: PastDeletion): DeletedRange[] {
  const maxTimeMs = Math.min(rest.maxTimeMs, rest.inForceUntilMs);
  if (minTimeMs > maxTimeMs) return [];
  return selectors.map((text) => ({
    id,
    minTimeMs,
    maxTimeMs,
    matchers: visibleMatchers(parseSeriesSelector(text)) ?? NO_SERIES,
  }));
}
