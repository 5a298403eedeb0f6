/**
 * The WAL of exemplars and metadata (docs/internals/formats/exemplars-metadata.md). It is separate from that of the samples, so it does not
 * depend on heads, and releases that do not know it ignore it.
 */

import { CorruptionError, errorMessage, OpError } from "../../base/errors.ts";
import type { ExemplarPage, ExemplarPageRequest, ExemplarRecord } from "../../rpc/repair.ts";
import type { WalOptions } from "../../tsdb/wal/options.ts";
import type { RecordVisitor, ReplayOptions } from "../../tsdb/wal/replay.ts";
import { Wal, type WalDependencies } from "../../tsdb/wal/wal.ts";
import { BATCH_TYPE, BatchReader, BatchWriter } from "../../wire/exemplar-metadata-batch.ts";
import type { ExemplarBuffer, StoredExemplar } from "./exemplar-buffer.ts";
import type { MetadataSet, StoredMetadata } from "./metadata-set.ts";

export interface TenantEntries {
  readonly name: string;
  /** A deletion requested at or after this time applies to this data; 0: any deletion does. */
  readonly createdAtMs: number;
  readonly exemplars: ExemplarBuffer;
  readonly metadata: MetadataSet;
}

export interface LogRecord {
  readonly tenant: string;
  readonly type: number;
  readonly createdAtMs: number;
  readonly storedAtMs: number;
  readonly batch: BatchReader;
}

const RECORD_BYTES_MAX = 256 * 1024;
/** A frame's header in the WAL. */
const FRAME_BYTES = 16;
/** Of a repair page. */
const PAGE_ITEMS = 2000;

export class ExemplarMetadataLog {
  readonly #wal: Wal;
  /** Since the last checkpoint began. */
  sizeBytes = 0;

  private constructor(wal: Wal) {
    this.#wal = wal;
  }

  static async open(
    options: WalOptions,
    { beforeLoss, run, ...deps }: WalDependencies & Pick<ReplayOptions, "beforeLoss" | "run">,
    replay: (record: LogRecord) => void,
  ): Promise<ExemplarMetadataLog> {
    const log = new ExemplarMetadataLog(await Wal.open(options, deps));
    const visit: RecordVisitor = (tenant, type, payload, { segment, offsetBytes }) => {
      log.sizeBytes += FRAME_BYTES + payload.length;
      const batch = new BatchReader(payload);
      try {
        replay({ tenant, type, createdAtMs: batch.uvarint(), storedAtMs: batch.uvarint(), batch });
      } catch (error) {
        if (!(error instanceof OpError)) throw error;
        const file = `${options.directory} segment ${segment}`;
        throw new CorruptionError(errorMessage(error), { file, offsetBytes });
      }
    };
    await log.#wal.replay(visit, { beforeLoss, run });
    return log;
  }

  /** Whether it may have kept expired items for hours. */
  get isOverdue(): boolean {
    return this.sizeBytes > 0 && this.#wal.isOverdue;
  }

  /** Until a checkpoint, a quarantine would excuse records that go missing later. */
  async hasQuarantine(): Promise<boolean> {
    return (await this.#wal.quarantinedSegments()).length > 0;
  }

  /** Throws if the disk is full or too slow. Call it before memory is changed. */
  admit(batchBytes: number): void {
    const refusal = this.#wal.admit(batchBytes + FRAME_BYTES);
    if (refusal !== undefined) throw refusal;
  }

  append(
    tenant: TenantEntries,
    type: number,
    storedAtMs: number,
    batch: Uint8Array,
  ): Promise<void> {
    const header = new BatchWriter(32);
    header.uvarint(tenant.createdAtMs);
    header.uvarint(storedAtMs);
    this.sizeBytes += FRAME_BYTES + header.length + batch.length;
    return this.#wal.append(tenant.name, type, Buffer.concat([header.written, batch]));
  }

  /** Logs all that is in memory again, between pushes, and then deletes the older segments. */
  async checkpoint(tenants: ReadonlyMap<string, TenantEntries>): Promise<void> {
    const first = await this.#wal.cutSegment();
    const oldBytes = this.sizeBytes;
    let writes: Promise<void>[] = [];
    let waitedAtBytes = oldBytes;
    for (const tenant of [...tenants.values()]) {
      for (const { type, timeMs, batch } of snapshot(tenant)) {
        // Deleted meanwhile.
        if (tenants.get(tenant.name) !== tenant) break;
        writes.push(this.append(tenant, type, timeMs, batch));
        if (this.sizeBytes - waitedAtBytes < RECORD_BYTES_MAX) continue;
        // Waiting for the write also lets other work run.
        await Promise.all(writes);
        writes = [];
        waitedAtBytes = this.sizeBytes;
      }
    }
    await Promise.all(writes);
    await this.#wal.sync();
    await this.#wal.deleteSegmentsBefore(first);
    this.sizeBytes -= oldBytes;
  }

  sync(): Promise<void> {
    return this.#wal.sync();
  }

  async close(): Promise<void> {
    await this.#wal.close();
  }
}

function snapshot({ exemplars, metadata }: TenantEntries): Generator<ExemplarRecord, void> {
  const metrics = metadata.metrics().values();
  return recordsOf(
    exemplars.all(),
    metrics.flatMap((metric) => metadata.of(metric)),
  );
}

export function* recordsOf(
  exemplars: Iterable<StoredExemplar>,
  metadata: Iterable<StoredMetadata>,
): Generator<ExemplarRecord, void> {
  yield* slicesOf(BATCH_TYPE.exemplars, exemplars, {
    timeOf: ({ storedAtMs }) => storedAtMs,
    write: (batch, exemplar) => batch.exemplar(exemplar),
  });
  yield* slicesOf(BATCH_TYPE.metadata, metadata, {
    timeOf: ({ seenAtMs }) => seenAtMs,
    write: (batch, entry) => batch.metadata(entry),
  });
}

/** A page ends between two arrival times or two metrics, so that either can be the cursor. */
export function repairPageOf(
  { createdAtMs, exemplars, metadata }: TenantEntries,
  { afterMs, afterMetric }: ExemplarPageRequest,
): ExemplarPage {
  if (afterMetric === undefined) {
    const later = exemplars.all().filter(({ storedAtMs }) => storedAtMs > afterMs);
    later.sort((left, right) => left.storedAtMs - right.storedAtMs);
    const lastMs = later[PAGE_ITEMS]?.storedAtMs;
    const items = later.filter(({ storedAtMs }) => storedAtMs <= (lastMs ?? Infinity));
    const next = lastMs === undefined ? { afterMs, afterMetric: "" } : { afterMs: lastMs };
    return { createdAtMs, records: [...recordsOf(items, [])], next };
  }
  const later = metadata.metrics().filter((metric) => metric > afterMetric);
  const metrics = later.sort().slice(0, PAGE_ITEMS);
  const entries = metrics.flatMap((metric) => metadata.of(metric));
  const next = later.length > PAGE_ITEMS ? { afterMs, afterMetric: metrics.at(-1) } : undefined;
  return { createdAtMs, records: [...recordsOf([], entries)], next };
}

/** Consecutive items with the same time share a record. */
function* slicesOf<Item>(
  type: number,
  items: Iterable<Item>,
  how: { timeOf(item: Item): number; write(batch: BatchWriter, item: Item): void },
): Generator<ExemplarRecord, void> {
  let batch = new BatchWriter();
  let timeMs = 0;
  for (const item of items) {
    if (batch.length > 0 && (how.timeOf(item) !== timeMs || batch.length >= RECORD_BYTES_MAX)) {
      yield { type, timeMs, batch: batch.written };
      batch = new BatchWriter();
    }
    timeMs = how.timeOf(item);
    how.write(batch, item);
  }
  if (batch.length > 0) yield { type, timeMs, batch: batch.written };
}
