/** Asks the ingesters about the series of a request's HA rows, and sorts the rows by their fates. */
import type { Writers, WritersQuery, WritersSource } from "../../rpc/writers.ts";
import type { WriteBatch } from "../../write/batch.ts";
import { idsOf } from "../../write/rows.ts";
import {
  FATE,
  type Fate,
  fateOf,
  intervalMs,
  isSettled,
  type RowTimes,
  type Sender,
  SILENT_SPACINGS,
  silentSinceMs,
} from "./row-fates.ts";

export interface RowGroup {
  /** Ascending; undefined: all rows. */
  readonly kept: Uint32Array | undefined;
  /** Of rows that are sent with the failover flag. Its columns are for all rows of the request. */
  readonly flagged?: Pick<WriteBatch, "replicaHashes" | "intervalsMs">;
}

export interface HaRows {
  readonly batch: WriteBatch;
  /** Of each row's pair. */
  readonly numbers: Uint32Array;
  /** By number. Rows of other numbers keep the fate that they have. */
  readonly senders: readonly (Sender | undefined)[];
  readonly fates: Uint8Array;
  /** Told the writer of each stored series that a standby sends, once the row has a fate. */
  readonly onWriter: (number: number, writer: number, row: number) => void;
  /** Between the lookups of a large request. */
  readonly pause: () => Promise<void>;
}

export const LOOKUP_ROWS_MAX = 16_384;
/** As an interval: no sample overlaps. */
const SAME_REPLICA_MS = 1;

/** Sets `fates`, and returns the duplicates that are newer than their series. Rejects with an OpError if the sender has to retry. */
export async function judgeRows(request: HaRows, source: WritersSource): Promise<Uint32Array> {
  const { numbers, senders, fates } = request;
  const timesOf = rowTimes(request.batch);
  const all = rowsWhere(numbers.length, (row) => {
    const sender = senders[numbers[row] ?? 0];
    if (sender === undefined) return false;
    const followsElection = timesOf(row).firstMs <= sender.overlapEndMs;
    if (followsElection) fates[row] = FATE.overlapping;
    return !followsElection;
  });
  const storedMs = new Float64Array(numbers.length);
  for (let from = 0; from < all.length; from += LOOKUP_ROWS_MAX) {
    if (from > 0) await request.pause();
    const rows = all.subarray(from, from + LOOKUP_ROWS_MAX);
    const ofOne = await source.ofOne(queryOf(request, rows));
    const open =
      ofOne === undefined ? rows : judge(request, rows, ofOne, { storedMs, isQuorum: false });
    if (open.length > 0)
      judge(request, open, await source.ofQuorum(queryOf(request, open)), {
        storedMs,
        isQuorum: true,
      });
  }
  keepSeriesWhole(request);
  flagBacklogs(request, all, storedMs);
  return rowsWhere(
    fates.length,
    (row) => fates[row] === FATE.duplicate && timesOf(row).lastMs > (storedMs[row] ?? 0),
  );
}

/**
 * Whether a replica that has been silent for `overdueMs` is merely between two scrapes of these rows' series. Electing the other one
 * would then store both.
 */
export async function isBetweenScrapes(
  batch: WriteBatch,
  rows: Uint32Array,
  { overdueMs, hasFailedOver }: { readonly overdueMs: number; readonly hasFailedOver: boolean },
  source: WritersSource,
): Promise<boolean> {
  const writers = await source.ofOne(lookupOf(batch, rows, () => Infinity));
  if (writers === undefined) return false;
  const timesOf = rowTimes(batch);
  let isBetween = false;
  for (const [at, row] of rows.entries()) {
    // After a failover, a single spacing may only be the distance between the two replicas' scrapes.
    const dueMs = SILENT_SPACINGS * intervalMs(writers, at, hasFailedOver ? undefined : 0);
    const silentMs = timesOf(row).lastMs - writers.timeMs(at);
    if (dueMs === 0 || silentMs <= 0) continue;
    if (silentMs >= Math.max(dueMs, overdueMs)) return false;
    isBetween ||= Math.max(silentMs, overdueMs) < dueMs;
  }
  return isBetween;
}

function queryOf({ batch, numbers, senders }: HaRows, rows: Uint32Array): WritersQuery {
  return lookupOf(batch, rows, (times, row) =>
    silentSinceMs(senders[numbers[row] ?? 0] as Sender, times),
  );
}

export function lookupOf(
  batch: WriteBatch,
  rows: Uint32Array,
  sinceMsOf: (times: RowTimes, row: number) => number,
): WritersQuery {
  const silent = new Float64Array(rows.length);
  const timesOf = rowTimes(batch);
  for (let at = 0; at < rows.length; at++) {
    const row = rows[at] ?? 0;
    silent[at] = sinceMsOf(timesOf(row), row);
  }
  const isAll = rows.length === batch.seriesCount;
  return {
    tenant: batch.tenant,
    ids: isAll ? batch.ids : idsOf(batch.ids, rows),
    tokens: isAll ? batch.tokens : rows.map((row) => batch.tokens[row] ?? 0),
    silentSinceMs: silent,
  };
}

/** Returns the rows that need a quorum. */
function judge(
  request: HaRows,
  rows: Uint32Array,
  writers: Writers,
  { storedMs, isQuorum }: { readonly storedMs: Float64Array; readonly isQuorum: boolean },
): Uint32Array {
  const { numbers, senders, fates } = request;
  const timesOf = rowTimes(request.batch);
  const open: number[] = [];
  for (let at = 0; at < rows.length; at++) {
    const row = rows[at] ?? 0;
    const number = numbers[row] ?? 0;
    const sender = senders[number] as Sender;
    const fate = fateOf(sender, timesOf(row), writers, at);
    fates[row] = fate;
    storedMs[row] = writers.timeMs(at);
    if (!sender.isElected && writers.timeMs(at) > -Infinity)
      request.onWriter(number, writers.writer(at), row);
    if (!isQuorum && !isSettled(sender, fate, writers, at)) open.push(row);
  }
  return Uint32Array.from(open);
}

/**
 * The rows of a series were all judged by what was stored before the request. Of several replicas that would continue it, only
 * one may: the elected one, or else the first. That one's earlier rows are stored too, so that no gap is left.
 */
function keepSeriesWhole({ batch, numbers, senders, fates }: HaRows): void {
  const senderOf = (row: number): Sender | undefined => senders[numbers[row] ?? 0];
  if (!senders.some((sender) => sender?.isElected === false)) return;
  const isMixed = senders.filter(Boolean).length > 1;
  const hasBoth = fates.includes(FATE.overlapping) && fates.includes(FATE.duplicate);
  if (!isMixed && !hasBoth) return;
  const ids = Buffer.from(batch.ids.buffer, batch.ids.byteOffset, batch.ids.length);
  const idOf = (row: number): string => ids.toString("latin1", 16 * row, 16 * row + 16);
  // Making keys is slow, and mostly few rows are taken over.
  const firstWords = new Set<number>();
  fates.forEach((fate, row) => {
    if (fate <= FATE.continuing && senderOf(row)?.isElected === false)
      firstWords.add(ids.readInt32LE(16 * row));
  });
  if (firstWords.size === 0) return;
  const rows = rowsWhere(
    fates.length,
    (row) => senderOf(row) !== undefined && firstWords.has(ids.readInt32LE(16 * row)),
  );
  for (const own of Map.groupBy(rows, idOf).values()) {
    const stored = own.filter((row) => fates[row] !== FATE.duplicate);
    const first = stored.find((row) => senderOf(row)?.isElected) ?? stored[0];
    if (first === undefined) continue;
    for (const row of own) {
      if (senderOf(row) !== senderOf(first)) fates[row] = FATE.duplicate;
      else if (fates[row] === FATE.duplicate) fates[row] = FATE.overlapping;
    }
  }
}

/**
 * A standby may be taking a series over while the elected replica delivers its backlog. With the flag, the ingester keeps them from
 * interleaving. That is for all rows or none, since a first part could make the second too old, and only if all are in order.
 */
function flagBacklogs(
  { batch, numbers, senders, fates }: HaRows,
  judged: Uint32Array,
  storedMs: Float64Array,
): void {
  const timesOf = rowTimes(batch);
  const isSilent = (row: number): boolean =>
    fates[row] === FATE.plain &&
    timesOf(row).lastMs - (storedMs[row] ?? 0) >=
      (senders[numbers[row] ?? 0] as Sender).failoverTimeoutMs;
  if (!judged.some(isSilent)) return;
  const ids = Buffer.from(batch.ids.buffer, batch.ids.byteOffset, batch.ids.length);
  const plain = rowsWhere(fates.length, (row) => fates[row] === FATE.plain);
  /** By the first word of the id. A collision can only keep the rows as they are, or flag them needlessly. */
  const reachedMs = new Map<number, number>();
  let hasBacklog = false;
  for (const row of plain) {
    const key = ids.readInt32LE(16 * row);
    const { firstMs, lastMs } = timesOf(row);
    const beforeMs = reachedMs.get(key);
    const isNext = firstMs > Math.max(beforeMs ?? -Infinity, storedMs[row] ?? 0);
    if (senders[numbers[row] ?? 0] === undefined || !isNext || !ascends(batch, row)) return;
    hasBacklog ||= beforeMs !== undefined || lastMs > firstMs;
    reachedMs.set(key, lastMs);
  }
  if (hasBacklog) for (const row of plain) fates[row] = FATE.continuing;
}

function ascends({ sampleOffsets, timestampsMs }: WriteBatch, row: number): boolean {
  for (let at = (sampleOffsets[row] ?? 0) + 1; at < (sampleOffsets[row + 1] ?? 0); at++) {
    if ((timestampsMs[at] ?? 0n) <= (timestampsMs[at - 1] ?? 0n)) return false;
  }
  return true;
}

/** In the order in which they are stored. */
export function rowGroups({ numbers, senders, fates }: HaRows): RowGroup[] {
  const hashes = (): Uint16Array =>
    Uint16Array.from(numbers, (number) => senders[number]?.hash ?? 0);
  const groupOf = (fate: Fate): RowGroup => {
    const rows = rowsWhere(fates.length, (row) => fates[row] === fate);
    const kept = rows.length === fates.length ? undefined : rows;
    if (fate === FATE.plain) return { kept };
    const intervalsMs =
      fate === FATE.continuing ? new Uint16Array(fates.length).fill(SAME_REPLICA_MS) : undefined;
    return { kept, flagged: { replicaHashes: hashes(), intervalsMs } };
  };
  return [FATE.overlapping, FATE.continuing, FATE.plain]
    .filter((fate) => fates.includes(fate))
    .map(groupOf);
}

export function rowsWhere(count: number, isWanted: (row: number) => boolean): Uint32Array {
  const rows = new Uint32Array(count);
  let found = 0;
  for (let row = 0; row < count; row++) if (isWanted(row)) rows[found++] = row;
  return rows.subarray(0, found);
}

/** The result is valid until the next call. A BigInt for each row would cost more than the rest of the lookup. */
export function rowTimes({ sampleOffsets, timestampsMs }: WriteBatch): (row: number) => RowTimes {
  const view = new DataView(timestampsMs.buffer, timestampsMs.byteOffset, timestampsMs.byteLength);
  const timeAt = (at: number): number =>
    view.getInt32(8 * at + 4, true) * 2 ** 32 + view.getUint32(8 * at, true);
  const times = { firstMs: 0, lastMs: 0 };
  return (row) => {
    const [from, to] = [sampleOffsets[row] ?? 0, sampleOffsets[row + 1] ?? 0];
    // Replicas send each series in order.
    times.firstMs = from < to ? timeAt(from) : Infinity;
    times.lastMs = from < to ? timeAt(to - 1) : -Infinity;
    return times;
  };
}
