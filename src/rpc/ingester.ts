import type { HistogramColumn } from "../model/histogram.ts";
import type {
  LabelStatistics,
  LabelStatisticsRequest,
  UserStats,
} from "../storage/label-statistics.ts";
import type { LateSamples } from "../storage/late-samples.ts";
import type { Queryable } from "../storage/queryable.ts";

/** The calls that queriers make. */
export interface IngesterReads extends Queryable {
  /** The hours that received samples after results for them became cacheable. */
  lateSamples(tenant: string, signal?: AbortSignal): Promise<LateSamples>;
}

/**
 * An ingester as distributors and queriers use it: in-process with -target=all, otherwise over
 * HTTP. Known series are sent as their 128-bit SeriesId, without labels.
 */
export interface IngesterClient extends IngesterReads {
  /**
   * Stores the rows of a push frame (docs/internals/formats/push-frame.md). The frame must not change until
   * the promise settles. `isNeeded`: the quorum depends on this replica, so try it even after recent failures.
   */
  pushFrame(tenant: string, frame: Uint8Array, isNeeded?: boolean): Promise<PushResponse>;
  /**
   * For each row of a push frame: the series' last sample that is not one of the frame's, which an earlier attempt
   * may have stored. If the frame has starts: the time of the last sample before the row's. With the failover flag, also
   * the series' intervals. With both, see writers.ts. Stores nothing. See last-samples.ts.
   */
  lastSamples(tenant: string, frame: Uint8Array, signal?: AbortSignal): Promise<BigInt64Array>;
  /** Statistics of the tenant's head. */
  labelStatistics(tenant: string, request: LabelStatisticsRequest): Promise<LabelStatistics>;
  /** One entry per tenant with a head. */
  allUserStats(signal?: AbortSignal): Promise<readonly UserStats[]>;
}

/** An in-process ingester also takes rows without a frame. */
export interface LocalIngester extends IngesterClient {
  push(tenant: string, batch: SeriesBatch): Promise<PushResponse>;
}

/**
 * Samples of several series of one tenant, struct of arrays. The caller must not change the arrays after a push.
 *
 *     series i: id bytes ids[16*i .. 16*i+16], samples sampleOffsets[i] .. sampleOffsets[i+1]
 *     labels, if sent: canonical label bytes labels.bytes[labels.offsets[i] .. labels.offsets[i+1]], empty where not sent
 *
 * Canonical label bytes: for each label in byte order of its name: varint length, name, varint length, value.
 * SeriesId = MurmurHash3-x64-128 (seed 0) of the canonical label bytes, h1 then h2, each little-endian.
 */
export interface SeriesBatch {
  readonly seriesCount: number;
  readonly ids: Uint8Array;
  readonly sampleOffsets: Uint32Array;
  readonly timestampsMs: BigInt64Array;
  readonly values: Float64Array;
  /** Of each sample, its time minus its start timestamp; 0 or absent: none. The head may store a zero at the start. */
  readonly startAgesMs?: Uint32Array | undefined;
  /** Absent: all samples are floats. */
  readonly histograms?: HistogramColumn | undefined;
  readonly labels?: { readonly bytes: Uint8Array; readonly offsets: Uint32Array } | undefined;
  /** From an HA replica that has just taken over: samples that the other replica has covered are duplicates, other late ones out of order. */
  readonly isFailover?: boolean | undefined;
  /** With `isFailover`: 1 to 65,535 for each row's replica, whose samples cannot overlap its own. */
  readonly replicaHashes?: Uint16Array | undefined;
  /** With `isFailover`: the scrape interval of each row's series, or 0 if it is not known. Absent: the ingester finds it. */
  readonly intervalsMs?: Uint16Array | undefined;
  /** Written by a ruler: these samples make no others too old. */
  readonly isRuleResult?: boolean | undefined;
  /** Each row has one sample, which is stored only if its timestamp is free. The response lists the other rows (write/claims.ts). */
  readonly isClaim?: boolean | undefined;
}

/**
 * Once the push resolves, every sample that is not listed here is in the WAL. After a rejection
 * (OpError) the caller must retry the whole batch.
 */
export interface PushResponse {
  /** Indices of series whose id the ingester does not know, from the first one without labels on: send them again with labels. */
  readonly unknownSeries: Uint32Array;
  /** Samples that were not stored, by reason; empty in the ordinary case. */
  readonly rejected: readonly RejectedSamples[];
}

export const ALL_STORED: PushResponse = { unknownSeries: new Uint32Array(0), rejected: [] };

export interface RejectedSamples {
  readonly reason: RejectReason;
  readonly count: number;
  /** How many of them are native histograms; absent: none. */
  readonly histograms?: number;
  /** The first rejected sample, for the error message. */
  readonly seriesIndex: number;
  readonly timestampMs: number;
  /** Of lost claims, and of samples in gaps after an HA failover: all their rows. Absent: any row. */
  readonly rows?: readonly RowGap[] | undefined;
  /** The exceeded limit, if the reason has one (series per user; out-of-order window in ms). */
  readonly limit?: number;
  /** Of "memory-full": the ingester's explanation, and whether a retry is in vain. */
  readonly memory?: { readonly text: string; readonly isFinal: boolean } | undefined;
  /** Of "sample-in-deleted-range": which request, and when it ends. Of "series-merged": the rules. */
  readonly cause?: string;
  /** Set by the distributor: they were sent with the failover flag. */
  readonly isFailover?: boolean;
}

export type RowGap = readonly [row: number, count: number, histograms: number, firstMs: number];

export type RejectReason =
  | "sample-out-of-order"
  | "sample-timestamp-too-old"
  | "sample-duplicate-timestamp"
  | "max-series-per-user"
  | "max-series-per-metric"
  /** Only from distributors. */
  | "sample-in-deleted-range"
  | "series-merged"
  | "ingester-max-series"
  | "memory-full";

/** The ingester has no room for these series, whatever the tenant's limits allow. */
export function lacksRoom({ reason }: RejectedSamples): boolean {
  return reason === "ingester-max-series" || reason === "memory-full";
}

/** The sender is to send the push again. */
export function mayGetRoom(rejected: RejectedSamples): boolean {
  return lacksRoom(rejected) && rejected.memory?.isFinal !== true;
}
