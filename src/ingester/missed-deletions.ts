/**
 * A series deletion stays in force until ingesters have normally uploaded and dropped the samples it names. One that was down, or
 * could not upload, holds them for longer, and would bring them back. It writes tombstones for them instead.
 */
import { dirname } from "node:path";
import type { Clock } from "../base/clock.ts";
import { CorruptionError, OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import { type PastDeletion, readDeletionHistory } from "../blocks/deletions/deletions-store.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { parseSeriesSelector } from "../promql/syntax/series-selector.ts";
import type { IngesterOptions } from "./options.ts";
import type { Tenant } from "./tenants.ts";

/** Deletions stay in force long enough to cover a shorter delay. */
const DELAY_MIN_MS = 3_600_000;
const REQUESTS_MAX = 16;

interface Dependencies {
  readonly files: FileSystem;
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class MissedDeletions {
  readonly #walDirectory: string;
  /** Exists from `noteDowntime` to the end of `applyAfterDowntime`, in case of a crash between them. */
  readonly #marker: string;
  /** Blocks that are still to be checked, with the time their samples were written by. Kept in `#pendingFile`. */
  readonly #pending = new Map<string, number>();
  readonly #pendingFile: string;
  readonly #deps: Dependencies;
  #lastWriteMs: number | undefined;
  #lastAwakeMs = Number.POSITIVE_INFINITY;
  #cutHead: ((tenant: string) => Promise<void>) | undefined;

  constructor({ wal }: Pick<IngesterOptions, "wal">, deps: Dependencies) {
    this.#walDirectory = wal.directory;
    this.#marker = `${wal.directory}.last-write`;
    this.#pendingFile = `${wal.directory}.unchecked-blocks`;
    this.#deps = deps;
  }

  /** Call before the WAL is opened, which changes the times of its files. */
  async noteDowntime(): Promise<void> {
    const { files, clock } = this.#deps;
    const noted = await files.readFile(this.#marker).catch(() => undefined);
    const lastWriteMs = Number(new TextDecoder().decode(noted)) || (await this.#walModifiedMs());
    if (lastWriteMs === 0) return;
    if (noted === undefined && clock.nowMs() - lastWriteMs < DELAY_MIN_MS) return;
    this.#lastWriteMs = lastWriteMs;
    // A full disk must not prevent the start.
    await files
      .writeFileAtomic(this.#marker, new TextEncoder().encode(`${lastWriteMs}`))
      .catch(() => undefined);
  }

  async #walModifiedMs(): Promise<number> {
    const { files } = this.#deps;
    let newestMs = 0;
    for (const name of await files.list(this.#walDirectory).catch(() => [])) {
      const { modifiedMs } = await files.stat(`${this.#walDirectory}/${name}`);
      newestMs = Math.max(newestMs, modifiedMs);
    }
    return newestMs;
  }

  /** Call before the first push: samples written after a deletion has ended must stay. `cutHead` moves a head into blocks. */
  async applyAfterDowntime(
    tenants: readonly Tenant[],
    cutHead: (tenant: string) => Promise<void>,
  ): Promise<void> {
    this.#cutHead = cutHead;
    await this.#loadPending(tenants);
    await this.applyAfterPause(tenants);
  }

  /** Call about every minute. A process that was suspended has missed deletions as one that was down has. */
  noteAwake(): void {
    const nowMs = this.#deps.clock.nowMs();
    if (nowMs - this.#lastAwakeMs >= DELAY_MIN_MS) this.#lastWriteMs ??= this.#lastAwakeMs;
    this.#lastAwakeMs = nowMs;
  }

  /** Call before each round of uploads. */
  async applyAfterPause(tenants: readonly Tenant[]): Promise<void> {
    this.noteAwake();
    const lastWriteMs = this.#lastWriteMs;
    const cutHead = this.#cutHead;
    if (lastWriteMs === undefined || cutHead === undefined) return;
    this.#lastWriteMs = undefined;
    const { bucket, files, logger } = this.#deps;
    const report = (err: unknown, user?: string): void =>
      logger.error(
        { err, user, since: new Date(lastWriteMs).toISOString() },
        "cannot apply the series deletions that ended while this ingester was down: repeat any such delete_series request",
      );
    let isBucketDown = false;
    const readHistory = async (user: string): Promise<readonly PastDeletion[] | undefined> => {
      try {
        return isBucketDown ? undefined : await readDeletionHistory(bucket, user);
      } catch (err) {
        isBucketDown ||= err instanceof OpError && err.code === "object-storage-unavailable";
        logger.warn({ err, user }, "cannot read the series deletions, retrying before each upload");
        return undefined;
      }
    };
    await mapConcurrently(tenants, REQUESTS_MAX, async (tenant) => {
      try {
        const history = await readHistory(tenant.name);
        if (history?.every(({ inForceUntilMs }) => inForceUntilMs <= lastWriteMs)) return;
        await cutHead(tenant.name);
        for (const { ulid } of tenant.blocks.metas) {
          if (history !== undefined) await apply(tenant, ulid, history, lastWriteMs);
          else if (!this.#pending.has(ulid)) this.#pending.set(ulid, lastWriteMs);
        }
      } catch (err) {
        report(err, tenant.name);
      }
    });
    if (this.#pending.size > 0) await this.#savePending().catch(report);
    if (!(await files.stat(this.#marker).catch(() => false))) return;
    await files.remove(this.#marker);
    await files.syncDirectory(dirname(this.#marker));
  }

  /** Checks the blocks that `applyAfterDowntime` could not, because the bucket was unreachable. */
  async applyPending(tenant: Tenant | undefined): Promise<void> {
    if (tenant === undefined || this.#pending.size === 0) return;
    const ulids = tenant.blocks.metas.map(({ ulid }) => ulid).filter((id) => this.#pending.has(id));
    if (ulids.length === 0 || !(await this.#applyTo(tenant, ulids))) return;
    for (const ulid of ulids) this.#pending.delete(ulid);
    // A stale entry is harmless: applying a deletion twice changes nothing.
    if (this.#pending.size === 0) await this.#deps.files.remove(this.#pendingFile);
  }

  async applyBeforeUpload(tenant: Tenant | undefined, ulid: string): Promise<void> {
    if (tenant === undefined || this.#deps.clock.nowMs() - ulidTimeMs(ulid) < DELAY_MIN_MS) return;
    await this.#applyTo(tenant, [ulid]);
  }

  async #applyTo(tenant: Tenant, ulids: readonly string[]): Promise<boolean> {
    const { bucket, logger } = this.#deps;
    try {
      const history = await readDeletionHistory(bucket, tenant.name);
      for (const ulid of ulids) {
        await apply(tenant, ulid, history, this.#pending.get(ulid) ?? Infinity);
      }
      return true;
    } catch (err) {
      // A corrupt list must not keep all other samples out of the bucket.
      if (!(err instanceof CorruptionError)) throw err;
      logger.error(
        { err, user: tenant.name, block: ulids.join() },
        "cannot apply series deletions to a block",
      );
      return false;
    }
  }

  async #loadPending(tenants: readonly Tenant[]): Promise<void> {
    const { files } = this.#deps;
    const bytes = await files.readFile(this.#pendingFile).catch(() => undefined);
    if (bytes === undefined) return;
    const local = new Set(tenants.flatMap(({ blocks }) => blocks.metas.map(({ ulid }) => ulid)));
    for (const line of new TextDecoder().decode(bytes).split("\n")) {
      const [ulid = "", timeMs] = line.split(" ");
      if (local.has(ulid) && Number(timeMs) > 0) this.#pending.set(ulid, Number(timeMs));
    }
    if (this.#pending.size === 0) await files.remove(this.#pendingFile);
  }

  async #savePending(): Promise<void> {
    const text = Array.from(this.#pending, ([ulid, timeMs]) => `${ulid} ${timeMs}\n`).join("");
    await this.#deps.files.writeFileAtomic(this.#pendingFile, new TextEncoder().encode(text));
  }
}

async function apply(
  { blocks }: Tenant,
  ulid: string,
  history: readonly PastDeletion[],
  lastWriteMs: number,
): Promise<void> {
  const writtenByMs = Math.min(lastWriteMs, ulidTimeMs(ulid));
  const deleted = history
    .filter(({ inForceUntilMs }) => inForceUntilMs > writtenByMs)
    .flatMap(({ selectors, minTimeMs, maxTimeMs }) =>
      selectors.map((text) => ({ matchers: parseSeriesSelector(text), minTimeMs, maxTimeMs })),
    );
  await blocks.addTombstones(ulid, deleted);
}
