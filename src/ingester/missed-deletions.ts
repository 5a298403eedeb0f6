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
import { parseSeriesSelector } from "../promql/series-selector.ts";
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
  readonly #deps: Dependencies;
  #lastWriteMs: number | undefined;

  constructor({ wal }: Pick<IngesterOptions, "wal">, deps: Dependencies) {
    this.#walDirectory = wal.directory;
    this.#marker = `${wal.directory}.last-write`;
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
    const lastWriteMs = this.#lastWriteMs;
    if (lastWriteMs === undefined) return;
    const { bucket, files, logger } = this.#deps;
    let outage: Error | undefined;
    await mapConcurrently(tenants, REQUESTS_MAX, async (tenant) => {
      try {
        if (outage !== undefined) throw outage;
        const history = await readDeletionHistory(bucket, tenant.name);
        if (!history.some(({ inForceUntilMs }) => inForceUntilMs > lastWriteMs)) return;
        await cutHead(tenant.name);
        for (const { ulid } of tenant.blocks.metas) await apply(tenant, ulid, history, lastWriteMs);
      } catch (err) {
        if (err instanceof OpError && err.code === "object-storage-unavailable") outage = err;
        logger.error(
          { err, user: tenant.name, since: new Date(lastWriteMs).toISOString() },
          "cannot apply the series deletions that ended while this ingester was down: repeat any such delete_series request",
        );
      }
    });
    if (!(await files.stat(this.#marker).catch(() => false))) return;
    await files.remove(this.#marker);
    await files.syncDirectory(dirname(this.#marker));
  }

  async applyBeforeUpload(tenant: Tenant | undefined, ulid: string): Promise<void> {
    const { bucket, clock, logger } = this.#deps;
    if (tenant === undefined || clock.nowMs() - ulidTimeMs(ulid) < DELAY_MIN_MS) return;
    try {
      await apply(tenant, ulid, await readDeletionHistory(bucket, tenant.name), Infinity);
    } catch (err) {
      // A corrupt list must not keep all other samples out of the bucket.
      if (!(err instanceof CorruptionError)) throw err;
      logger.error(
        { err, user: tenant.name, block: ulid },
        "cannot apply series deletions to a block",
      );
    }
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
