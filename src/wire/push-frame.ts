import { crc32c } from "../kernel/host/crc32c.ts";
import {
  CRC_BYTES,
  FLAG_CLAIMS,
  FLAG_FAILOVER,
  FLAG_FIRST_ROWS,
  FLAG_INTERVALS,
  FLAG_JOINED,
  FLAG_ONE_SAMPLE,
  FLAG_REPLICA,
  FLAG_RULE_RESULTS,
  FLAG_STARTS,
  FLAGS_KNOWN,
  HEADER_BYTES,
  JOINED_SERIES_MAX,
  MAGIC,
  VERSION,
  VERSION_HISTOGRAMS,
} from "../kernel/layout/push-frame.ts";
import type { HistogramColumn } from "../model/histogram.ts";

/**
 * Push frames (docs/internals/formats/push-frame.md), which carry samples from distributors to ingesters. On the hot path the kernel of a
 * head decodes them, by the same rules; `decodePushFrame` is for error messages, HA failovers and tests.
 */

/** The shape of rpc/ingester.ts' SeriesBatch. */
export interface PushFrameBatch {
  readonly seriesCount: number;
  readonly ids: Uint8Array;
  readonly sampleOffsets: Uint32Array;
  readonly timestampsMs: BigInt64Array;
  readonly values: Float64Array;
  readonly startAgesMs?: Uint32Array | undefined;
  readonly intervalsMs?: Uint16Array | undefined;
  readonly isRuleResult?: boolean | undefined;
  readonly isClaim?: boolean | undefined;
  readonly histograms?: HistogramColumn | undefined;
  readonly labels?: { readonly bytes: Uint8Array; readonly offsets: Uint32Array } | undefined;
}

export interface PushFrameHeader {
  readonly seriesCount: number;
  readonly sampleCount: number;
  /** Of all canonical label bytes together. */
  readonly labelBytes: number;
}

/** The frame cannot be read; nothing of it counts. */
export interface PushFrameMalformed {
  /** What is wrong, to follow "malformed push frame: ". */
  readonly malformed: string;
  readonly offsetBytes: number;
}

const LABELS_MAX = 65_535;

// --------------------------------------------------------------------------------------------- encode

/** The frame of these rows, in this order; of all if `rows` is absent. On the hot path, so it uses no BigInt. */
export function encodePushFrame(batch: PushFrameBatch, rows?: Uint32Array): Uint8Array {
  const { sampleOffsets, labels, histograms, startAgesMs, intervalsMs } = batch;
  const seriesCount = rows?.length ?? batch.seriesCount;
  let sampleCount = 0;
  let labelBytes = 0;
  let messageBytes = 0;
  let flags = FLAG_ONE_SAMPLE | (intervalsMs ? FLAG_INTERVALS : 0);
  if (batch.isRuleResult) flags |= FLAG_RULE_RESULTS;
  if (batch.isClaim) flags |= FLAG_CLAIMS;
  for (let index = 0; index < seriesCount; index++) {
    const row = rows === undefined ? index : rows[index]!;
    const from = sampleOffsets[row]!;
    const to = sampleOffsets[row + 1]!;
    sampleCount += to - from;
    if (to - from !== 1) flags &= ~FLAG_ONE_SAMPLE;
    if (labels) labelBytes += labels.offsets[row + 1]! - labels.offsets[row]!;
    if (histograms) messageBytes += histograms.offsets[to]! - histograms.offsets[from]!;
    for (let at = from; startAgesMs && at < to; at++) if (startAgesMs[at]) flags |= FLAG_STARTS;
  }
  const hasCounts = (flags & FLAG_ONE_SAMPLE) === 0;
  const ages = flags & FLAG_STARTS ? startAgesMs : undefined;
  const lengths =
    (hasCounts ? seriesCount : 0) + (labelBytes && seriesCount) + (messageBytes && sampleCount);
  let valuesAt = HEADER_BYTES + 16 * seriesCount;
  let agesAt = valuesAt + 8 * sampleCount;
  const intervalsAt = agesAt + (ages ? 4 * sampleCount : 0);
  let end = intervalsAt + (intervalsMs ? 2 * seriesCount : 0);
  const { buffer, byteOffset, length } = Buffer.allocUnsafe(
    end + 5 * lengths + 10 * sampleCount + labelBytes + messageBytes + CRC_BYTES,
  );
  const frame = new DataView(buffer, byteOffset, length);
  frame.setUint32(0, MAGIC, true);
  frame.setUint16(4, messageBytes > 0 ? VERSION_HISTOGRAMS : VERSION, true);
  frame.setUint16(6, flags, true);
  frame.setUint32(8, seriesCount, true);
  frame.setUint32(12, sampleCount, true);
  frame.setUint32(16, labelBytes, true);
  for (let index = 0; intervalsMs && index < seriesCount; index++) {
    frame.setUint16(intervalsAt + 2 * index, intervalsMs[rows?.[index] ?? index]!, true);
  }
  for (let index = 0; hasCounts && index < seriesCount; index++) {
    const row = rows?.[index] ?? index;
    end = putVarint(frame, end, sampleOffsets[row + 1]! - sampleOffsets[row]!, 0);
  }

  // 64-bit fields are copied as two words, since a number need not keep the bits of a NaN.
  const [ids, values, times] = [
    viewOf(batch.ids),
    viewOf(batch.values),
    viewOf(batch.timestampsMs),
  ];
  let lastLow = 0;
  let lastHigh = 0;
  for (let index = 0; index < seriesCount; index++) {
    const row = rows === undefined ? index : rows[index]!;
    for (let at = 0; at < 16; at += 4) {
      frame.setInt32(HEADER_BYTES + 16 * index + at, ids.getInt32(16 * row + at, true), true);
    }
    for (let at = sampleOffsets[row]!; at < sampleOffsets[row + 1]!; at++, valuesAt += 8) {
      frame.setInt32(valuesAt, values.getInt32(8 * at, true), true);
      frame.setInt32(valuesAt + 4, values.getInt32(8 * at + 4, true), true);
      if (ages) frame.setUint32((agesAt += 4) - 4, ages[at]!, true);
      // The zigzag of the difference to the previous time, modulo 2^64.
      const timeLow = times.getInt32(8 * at, true);
      const timeHigh = times.getInt32(8 * at + 4, true);
      const low = (timeLow - lastLow) | 0;
      const high = (timeHigh - lastHigh - (timeLow >>> 0 < lastLow >>> 0 ? 1 : 0)) | 0;
      const sign = high >> 31;
      end = putVarint(frame, end, (low << 1) ^ sign, ((high << 1) | (low >>> 31)) ^ sign);
      lastLow = timeLow;
      lastHigh = timeHigh;
    }
  }

  const count = seriesCount;
  if (labels && labelBytes > 0) end = putColumn(frame, end, labels, { rows, count });
  if (histograms && messageBytes > 0) {
    end = putColumn(frame, end, histograms, { rows, count, entriesOfRow: sampleOffsets });
  }
  frame.setUint32(end, crc32c(new Uint8Array(buffer, byteOffset, end)), true);
  return new Uint8Array(buffer, byteOffset, end + CRC_BYTES);
}

/** A copy with the failover flag. */
export function asFailoverFrame(frame: Uint8Array, replicaHashes?: Uint16Array): Uint8Array {
  const copy = new Uint8Array(frame.length + (replicaHashes?.byteLength ?? 0));
  copy.set(frame);
  const view = viewOf(copy);
  replicaHashes?.forEach((hash, row) =>
    view.setUint16(frame.length - CRC_BYTES + 2 * row, hash, true),
  );
  return sealed(copy, (frame[6] ?? 0) | FLAG_FAILOVER | (replicaHashes ? FLAG_REPLICA : 0));
}

export function replicaHashesOf(frame: Uint8Array): Uint16Array | undefined {
  if (((frame[6] ?? 0) & FLAG_REPLICA) === 0) return undefined;
  const hashes = frame.subarray(-trailerBytes(frame), -CRC_BYTES - firstRowsBytes(frame));
  return new Uint16Array(new Uint8Array(hashes).buffer);
}

/** A distributor of 0.5.0 sends these bytes until it has seen the upgraded ingester's ring entry. They are skipped. */
function firstRowsBytes(frame: Uint8Array): number {
  const hasFirstRows = (((frame[7] ?? 0) << 8) & FLAG_FIRST_ROWS) !== 0;
  return hasFirstRows ? Math.ceil(viewOf(frame).getUint32(8, true) / 8) : 0;
}

function trailerBytes(frame: Uint8Array): number {
  const hashBytes = (frame[6] ?? 0) & FLAG_REPLICA ? 2 * viewOf(frame).getUint32(8, true) : 0;
  return hashBytes + firstRowsBytes(frame) + CRC_BYTES;
}

/** Sets the flags and the checksum in place. */
function sealed(frame: Uint8Array, flags: number): Uint8Array {
  const view = viewOf(frame);
  const end = frame.length - CRC_BYTES;
  view.setUint16(6, flags, true);
  view.setUint32(end, crc32c(frame.subarray(0, end)), true);
  return frame;
}

/** Of a frame whose header was read. */
export function isFailoverFrame(frame: Uint8Array): boolean {
  return ((frame[6] ?? 0) & FLAG_FAILOVER) !== 0;
}

export function isRuleResultFrame(frame: Uint8Array): boolean {
  return ((frame[6] ?? 0) & FLAG_RULE_RESULTS) !== 0;
}

export function isClaimFrame(frame: Uint8Array): boolean {
  return (((frame[7] ?? 0) << 8) & FLAG_CLAIMS) !== 0;
}

export function hasStarts(frame: Uint8Array): boolean {
  return ((frame[6] ?? 0) & FLAG_STARTS) !== 0;
}

export function intervalsOf(frame: Uint8Array, header: PushFrameHeader): Uint16Array | undefined {
  if (((frame[6] ?? 0) & FLAG_INTERVALS) === 0) return undefined;
  const { seriesCount, sampleCount } = header;
  const at = HEADER_BYTES + 16 * seriesCount + (hasStarts(frame) ? 12 : 8) * sampleCount;
  return new Uint16Array(new Uint8Array(frame.subarray(at, at + 2 * seriesCount)).buffer);
}

/** Views of the ids and the f64 values of a lookup of writers (rpc/writers.ts). Undefined for any other frame, or a damaged one. */
export function writersLookupOf(
  frame: Uint8Array,
): { readonly ids: Uint8Array; readonly values: Uint8Array } | undefined {
  const header = readPushFrameHeader(frame);
  if ("malformed" in header || frame[6] !== (FLAG_ONE_SAMPLE | FLAG_FAILOVER | FLAG_STARTS))
    return undefined;
  const end = frame.length - CRC_BYTES;
  if (viewOf(frame).getUint32(end, true) !== crc32c(frame.subarray(0, end))) return undefined;
  const valuesAt = HEADER_BYTES + 16 * header.seriesCount;
  const values = frame.subarray(valuesAt, valuesAt + 8 * header.seriesCount);
  return { ids: frame.subarray(HEADER_BYTES, valuesAt), values };
}

export function hasHistograms(frame: Uint8Array): boolean {
  return frame[4] === VERSION_HISTOGRAMS;
}

interface ChosenRows {
  readonly rows: Uint32Array | undefined;
  readonly count: number;
  /** Offsets of each row's entries in the column. Absent: one entry per row. */
  readonly entriesOfRow?: Uint32Array;
}

/** Writes the lengths of the rows' entries, then their bytes. Returns the end. */
function putColumn(
  frame: DataView,
  start: number,
  { bytes, offsets }: HistogramColumn,
  { rows, count, entriesOfRow }: ChosenRows,
): number {
  const firstEntry = (row: number): number => entriesOfRow?.[row] ?? row;
  let end = start;
  for (let index = 0; index < count; index++) {
    const row = rows?.[index] ?? index;
    for (let at = firstEntry(row); at < firstEntry(row + 1); at++) {
      end = putVarint(frame, end, offsets[at + 1]! - offsets[at]!, 0);
    }
  }
  const out = new Uint8Array(frame.buffer, frame.byteOffset, frame.byteLength);
  const copy = (fromRow: number, toRow: number): void => {
    const part = bytes.subarray(offsets[firstEntry(fromRow)], offsets[firstEntry(toRow)]);
    out.set(part, end);
    end += part.length;
  };
  if (rows === undefined) copy(0, count);
  else for (const row of rows) copy(row, row + 1);
  return end;
}

/** Writes a 64-bit number, given as two words. Returns the end. */
function putVarint(frame: DataView, start: number, lowWord: number, highWord: number): number {
  let at = start;
  let low = lowWord | 0;
  for (let high = highWord | 0; high !== 0 || (low & ~0x7f) !== 0; high >>>= 7) {
    frame.setUint8(at++, (low & 0x7f) | 0x80);
    low = (low >>> 7) | (high << 25);
  }
  frame.setUint8(at, low);
  return at + 1;
}

// --------------------------------------------------------------------------------------------- decode

/** Looks at the first bytes only. What it answers is no more than a frame of this length can hold. */
export function readPushFrameHeader(bytes: Uint8Array): PushFrameHeader | PushFrameMalformed {
  if (bytes.length < HEADER_BYTES + CRC_BYTES) {
    return fault(`${bytes.length} bytes are too few`, 0);
  }
  const view = viewOf(bytes);
  if (view.getUint32(0, true) !== MAGIC) return fault('it does not begin with "MNPF"', 0);
  const version = view.getUint16(4, true);
  if (version !== VERSION && version !== VERSION_HISTOGRAMS) {
    return fault(`version ${version} is unknown, only ${VERSION} and ${VERSION_HISTOGRAMS} are`, 4);
  }
  const flags = view.getUint16(6, true);
  if ((flags & ~FLAGS_KNOWN) !== 0) return fault(`unknown flags ${flags}`, 6);
  const seriesCount = view.getUint32(8, true);
  const sampleCount = view.getUint32(12, true);
  const labelBytes = view.getUint32(16, true);
  const oneSampleEach = (flags & FLAG_ONE_SAMPLE) !== 0;
  if (oneSampleEach && sampleCount !== seriesCount) {
    return fault(`one sample each, but ${seriesCount} series and ${sampleCount} samples`, 8);
  }
  const mayBeJoined = oneSampleEach && version === VERSION && seriesCount <= JOINED_SERIES_MAX;
  if ((flags & FLAG_JOINED) !== 0 && !mayBeJoined) {
    return fault(`a joined frame has up to ${JOINED_SERIES_MAX} series of one float each`, 6);
  }
  const perSeries =
    (flags & FLAG_INTERVALS ? 18 : 16) + (oneSampleEach ? 0 : 1) + (labelBytes > 0 ? 1 : 0);
  const perSample = (version === VERSION ? 9 : 10) + (hasStarts(bytes) ? 4 : 0);
  const least =
    HEADER_BYTES +
    perSeries * seriesCount +
    perSample * sampleCount +
    labelBytes +
    trailerBytes(bytes);
  if (least > bytes.length) {
    const claim = `${seriesCount} series, ${sampleCount} samples and ${labelBytes} label bytes`;
    return fault(`${claim} do not fit into ${bytes.length} bytes`, 8);
  }
  return { seriesCount, sampleCount, labelBytes };
}

export function decodePushFrame(bytes: Uint8Array): PushFrameBatch | PushFrameMalformed {
  const header = readPushFrameHeader(bytes);
  if ("malformed" in header) return header;
  const { seriesCount, sampleCount, labelBytes } = header;
  const end = bytes.length - CRC_BYTES;
  const view = viewOf(bytes);
  if (view.getUint32(end, true) !== crc32c(bytes.subarray(0, end))) {
    return fault("the checksum does not match", end);
  }
  const valuesAt = HEADER_BYTES + 16 * seriesCount;
  const ids = bytes.slice(HEADER_BYTES, valuesAt);
  const values = new Float64Array(sampleCount);
  const bits = viewOf(values);
  for (let at = 0; at < 8 * sampleCount; at += 8) {
    bits.setBigUint64(at, view.getBigUint64(valuesAt + at, true), true);
  }

  const agesAt = valuesAt + 8 * sampleCount;
  const startAgesMs = hasStarts(bytes)
    ? Uint32Array.from({ length: sampleCount }, (_, i) => view.getUint32(agesAt + 4 * i, true))
    : undefined;

  const intervalsMs = intervalsOf(bytes, header);
  const countsAt = agesAt + (startAgesMs?.byteLength ?? 0) + (intervalsMs?.byteLength ?? 0);
  const cursor: Cursor = { bytes, at: countsAt, end: bytes.length - trailerBytes(bytes) };
  const oneSampleEach = (view.getUint16(6, true) & FLAG_ONE_SAMPLE) !== 0;
  const sampleOffsets = oneSampleEach
    ? Uint32Array.from({ length: seriesCount + 1 }, (_, i) => i)
    : readOffsets(cursor, seriesCount, sampleCount);
  if (!sampleOffsets) return fault("the sample counts do not match the header", cursor.at);
  const timestampsMs = readTimes(cursor, sampleCount);
  if (!timestampsMs) return fault("a timestamp is truncated or too long", cursor.at);
  const labels = labelBytes === 0 ? undefined : readLabels(cursor, seriesCount, labelBytes);
  if (labels && "malformed" in labels) return labels;
  const histograms = hasHistograms(bytes) ? readHistograms(cursor, sampleCount) : undefined;
  if (histograms && "malformed" in histograms) return histograms;
  if (cursor.at !== cursor.end) return fault("bytes are left over", cursor.at);
  const batch = {
    seriesCount,
    ids,
    sampleOffsets,
    timestampsMs,
    values,
    ...(startAgesMs && { startAgesMs }),
    ...(intervalsMs && { intervalsMs }),
    ...(isRuleResultFrame(bytes) && { isRuleResult: true }),
  };
  return { ...batch, ...(labels && { labels }), ...(histograms && { histograms }) };
}

function readLabels(
  cursor: Cursor,
  seriesCount: number,
  labelBytes: number,
): NonNullable<PushFrameBatch["labels"]> | PushFrameMalformed {
  const offsets = readOffsets(cursor, seriesCount, labelBytes);
  if (!offsets) return fault("the label lengths do not match the header", cursor.at);
  const left = cursor.end - cursor.at;
  if (hasHistograms(cursor.bytes) ? left < labelBytes : left !== labelBytes) {
    return fault("the size of the labels does not match the header", cursor.at);
  }
  const bytes = cursor.bytes.slice(cursor.at, cursor.at + labelBytes);
  for (let i = 0; i < seriesCount; i++) {
    const [from, to] = [offsets[i] ?? 0, offsets[i + 1] ?? 0];
    if (areLabels(bytes.subarray(from, to))) continue;
    return fault(`the labels of series ${i} are truncated or too many`, cursor.at + from);
  }
  cursor.at += labelBytes;
  return { bytes, offsets };
}

/** Does not look into the messages. */
function readHistograms(cursor: Cursor, sampleCount: number): HistogramColumn | PushFrameMalformed {
  const offsets = new Uint32Array(sampleCount + 1);
  let sum = 0;
  for (let i = 1; i <= sampleCount; i++) {
    const length = readVarint(cursor);
    if (length === undefined || length > cursor.end - cursor.at - sum) {
      return fault("the histogram lengths exceed the frame", cursor.at);
    }
    sum += Number(length);
    offsets[i] = sum;
  }
  cursor.at += sum;
  return { offsets, bytes: cursor.bytes.slice(cursor.at - sum, cursor.at) };
}

interface Cursor {
  readonly bytes: Uint8Array;
  at: number;
  readonly end: number;
}

/** Counts as offsets; undefined if they do not add up to the total. */
function readOffsets(cursor: Cursor, count: number, total: number): Uint32Array | undefined {
  const offsets = new Uint32Array(count + 1);
  let sum = 0;
  for (let i = 1; i <= count; i++) {
    const value = readVarint(cursor);
    if (value === undefined || value > total - sum) return undefined;
    sum += Number(value);
    offsets[i] = sum;
  }
  return sum === total ? offsets : undefined;
}

function readTimes(cursor: Cursor, count: number): BigInt64Array | undefined {
  const times = new BigInt64Array(count);
  let time = 0n;
  for (let i = 0; i < count; i++) {
    const value = readVarint(cursor);
    if (value === undefined) return undefined;
    // The array keeps the low 64 bits.
    times[i] = time + ((value >> 1n) ^ -(value & 1n));
    time = times[i] ?? 0n;
  }
  return times;
}

/** undefined, and the cursor stays, if it is cut off or takes more than 64 bits. */
function readVarint(cursor: Cursor): bigint | undefined {
  let value = 0n;
  for (let i = 0; i < 10 && cursor.at + i < cursor.end; i++) {
    const byte = cursor.bytes[cursor.at + i] ?? 0;
    value |= BigInt(byte & 0x7f) << BigInt(7 * i);
    if (byte >= 0x80) continue;
    if (value >= 2n ** 64n) return undefined;
    cursor.at += i + 1;
    return value;
  }
  return undefined;
}

/** Canonical label bytes: pairs of byte strings with their lengths. */
function areLabels(bytes: Uint8Array): boolean {
  const cursor: Cursor = { bytes, at: 0, end: bytes.length };
  let count = 0;
  for (; cursor.at < cursor.end; count++) {
    if (!skipBytes(cursor) || !skipBytes(cursor)) return false;
  }
  return count <= LABELS_MAX;
}

function skipBytes(cursor: Cursor): boolean {
  const length = readVarint(cursor);
  if (length === undefined || length > cursor.end - cursor.at) return false;
  cursor.at += Number(length);
  return true;
}

function fault(malformed: string, offsetBytes: number): PushFrameMalformed {
  return { malformed, offsetBytes };
}

function viewOf({ buffer, byteOffset, byteLength }: ArrayBufferView): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}
