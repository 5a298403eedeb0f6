import { OpError } from "../base/errors.ts";
import type { PushResponse, RejectedSamples, SeriesBatch } from "../rpc/ingester.ts";
import type { LastSample } from "../rpc/last-samples.ts";
import { type ByteColumn, subset } from "./rows.ts";

/** Valid samples of one tenant, a row per series. It owns its arrays and never changes, so it may be held across any await. */
export interface WriteBatch extends SeriesBatch {
  readonly tenant: string;
  /** Ring token of each row. */
  readonly tokens: Uint32Array;
  /**
   * The canonical labels of these rows (ascending). `labels` omits those that ingesters probably know, because producing them
   * costs more than the rest of a push. Throws an OpError if the sender has to retry.
   */
  readonly labelsOf: (rows: Uint32Array) => ByteColumn;
  /** After an HA failover: the request that this batch is a part of (later-samples.ts). */
  readonly origin?: SampleOrigin;
  /** It is absent if neither relabelling nor `extra_label` can have merged its series. */
  readonly merges?: MergeCheck | undefined;
  /** Both rows of an OTLP point have its end here, since it may be stored earlier. Other rows have 0. */
  readonly pointEndsMs?: BigInt64Array | undefined;
}

export interface MergeCheck {
  /** Each row has one. A row with 0 is not checked. */
  readonly origins: Uint32Array;
  /** They name what can merge series in this push. */
  readonly rules: readonly string[];
}

export interface SampleOrigin {
  /**
   * An ingester's last samples for the rows of the batch, without any that a later batch of the request has. In
   * place of such a one is the last that is not of the request, if `lookUp` can tell.
   */
  withoutLater(
    batch: SeriesBatch,
    answers: readonly (LastSample | undefined)[],
    lookUp: (rows: SeriesBatch) => Promise<readonly (LastSample | undefined)[]>,
  ): Promise<(LastSample | undefined)[]>;
}

/** `rows` ascend. */
export function selectRows(batch: WriteBatch, rows: Uint32Array): WriteBatch {
  return {
    ...subset(batch, rows),
    tenant: batch.tenant,
    isFailover: batch.isFailover,
    tokens: rows.map((row) => batch.tokens[row] ?? 0),
    merges: mergesOf(batch, rows),
    pointEndsMs: pointEndsOf(batch, rows),
    labelsOf: (wanted) => batch.labelsOf(wanted.map((row) => rows[row] ?? 0)),
  };
}

export function mergesOf({ merges }: WriteBatch, rows: Uint32Array): MergeCheck | undefined {
  return merges && { ...merges, origins: rows.map((row) => merges.origins[row] ?? 0) };
}

export function pointEndsOf(
  { pointEndsMs }: WriteBatch,
  rows: Uint32Array,
): BigInt64Array | undefined {
  return pointEndsMs && BigInt64Array.from(rows, (row) => pointEndsMs[row] ?? 0n);
}

export function withLabels(batch: WriteBatch, rows: Uint32Array): SeriesBatch {
  return { ...subset(batch, rows), isFailover: batch.isFailover, labels: batch.labelsOf(rows) };
}

/** Maps rejections from positions in `rows` (undefined: all rows) to the rows themselves. */
export function renumbered(
  rejected: readonly RejectedSamples[],
  rows: Uint32Array | undefined,
): readonly RejectedSamples[] {
  if (rows === undefined || rejected.length === 0) return rejected;
  return rejected.map((one) => ({
    ...one,
    seriesIndex: rows[one.seriesIndex] ?? 0,
    ...(one.rows && { rows: one.rows.map(([at, ...rest]) => [rows[at] ?? 0, ...rest] as const) }),
  }));
}

/**
 * Completes a push to one ingester, which gave `response` for `rows`: the series that it does not know are sent again with
 * labels. Returns the rejections of both calls.
 */
export async function resendUnknown(
  batch: WriteBatch,
  rows: Uint32Array | undefined,
  { ingester, response }: { readonly ingester: string; readonly response: PushResponse },
  send: (labelled: SeriesBatch) => Promise<PushResponse>,
): Promise<readonly RejectedSamples[]> {
  const unknown = response.unknownSeries.map((at) => rows?.[at] ?? at).sort();
  const { unknownSeries, rejected } = await send(withLabels(batch, unknown));
  if (unknownSeries.length > 0) {
    throw new OpError("unavailable", `${ingester} does not know series that came with labels`, {
      series: unknownSeries.length,
    });
  }
  return [...renumbered(response.rejected, rows), ...renumbered(rejected, unknown)];
}

/** Of all columns of a batch. */
export function sizeBytesOf(rows: SeriesBatch): number {
  const sizeOf = (column: ByteColumn | undefined): number =>
    column === undefined ? 0 : column.bytes.length + column.offsets.byteLength;
  const { seriesCount, values, startAgesMs, histograms, labels } = rows;
  const fixedBytes = 24 * seriesCount + 4 + 16 * values.length + (startAgesMs?.byteLength ?? 0);
  return fixedBytes + sizeOf(histograms) + sizeOf(labels);
}

/** Makes a batch of rows that are views of memory which will be reused. All columns share one allocation. */
export function copyRows(
  rows: Omit<WriteBatch, "tenant" | "labelsOf">,
  tenant: string,
  labelsOf: WriteBatch["labelsOf"],
): WriteBatch {
  const { seriesCount, ids, tokens, sampleOffsets, timestampsMs, values } = rows;
  const { startAgesMs, histograms, labels } = rows;
  const { buffer, byteOffset } = Buffer.allocUnsafe(sizeBytesOf(rows));
  let end = byteOffset;
  // Between arrays of one type `set` copies bits, so a NaN keeps its payload.
  const filled = <Column extends { byteLength: number; set(source: Column): void }>(
    target: Column,
    source: Column,
  ): Column => {
    target.set(source);
    end += source.byteLength;
    return target;
  };
  // Pooled buffers start at a multiple of 8. The widest elements come first, which keeps every column aligned.
  const times = filled<BigInt64Array>(new BigInt64Array(buffer, end, values.length), timestampsMs);
  const floats = filled<Float64Array>(new Float64Array(buffer, end, values.length), values);
  const words = (column: Uint32Array): Uint32Array =>
    filled<Uint32Array>(new Uint32Array(buffer, end, column.length), column);
  const bytes = (column: Uint8Array): Uint8Array =>
    filled<Uint8Array>(new Uint8Array(buffer, end, column.length), column);
  const messageOffsets = histograms && words(histograms.offsets);
  const labelOffsets = labels && words(labels.offsets);
  return {
    tenant,
    seriesCount,
    timestampsMs: times,
    values: floats,
    tokens: words(tokens),
    sampleOffsets: words(sampleOffsets),
    startAgesMs: startAgesMs && words(startAgesMs),
    ids: bytes(ids),
    histograms: messageOffsets && { offsets: messageOffsets, bytes: bytes(histograms.bytes) },
    labels: labelOffsets && { offsets: labelOffsets, bytes: bytes(labels.bytes) },
    labelsOf,
  };
}
