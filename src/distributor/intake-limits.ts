import type { HaLabels } from "../kernel/host/ha-pairs.ts";
import type { HistogramLimits, IntakeLimits } from "../kernel/host/intake.ts";
import type { IntakeFormat } from "../kernel/host/intake-layout.ts";
import type { Limits } from "../model/limits.ts";
import type { Relabel } from "../model/relabel.ts";
import { clustersMax } from "./ha-tracker/ha-tracker.ts";

const UNLIMITED = 0xffff_ffff;
/** Beyond this a millisecond is no integer any more: no such timestamp is accepted, whatever the limits say. */
const TIME_MS_MAX = 2 ** 53;
/** Replicas of a cluster, on average: more than two come up where their names change. */
const REPLICAS_MAX = 16;
/** Of one tenant, which leaves room in the kernel for the others. */
const HA_PAIRS_MAX = 30_000;

/** A tenant's limits as the kernel takes them, for a request that arrives at `nowMs`. */
export function intakeLimits(
  limits: Limits,
  request: Pick<IntakeLimits, "extraLabels" | "hasOtlpParts"> & {
    readonly nowMs: number;
    readonly decodedBytesMax: number;
    /** The process follows pairs at all. */
    readonly hasHaTracker: boolean;
    readonly relabel: Relabel | undefined;
    readonly format?: IntakeFormat;
  },
): IntakeLimits {
  const { nowMs, decodedBytesMax, hasHaTracker, relabel, format = "1.0" } = request;
  const { minTimeMs, maxTimeMs } = validTimes(limits, nowMs);
  return {
    decodedBytesMax,
    utf8Names: limits.nameValidationScheme === "utf8",
    labelsMax: asUint32(limits.maxLabelNamesPerSeries),
    infoLabelsMax: asUint32(limits.maxLabelNamesPerInfoSeries),
    nameBytesMax: asUint32(limits.maxLabelNameLength),
    valueBytesMax: asUint32(limits.maxLabelValueLength),
    maxTimeMs,
    minTimeMs,
    format,
    histograms: {
      mode: histogramMode(limits, format),
      bucketsMax: asUint32(limits.maxNativeHistogramBuckets),
      reduces: limits.reduceNativeHistogramOverMaxBuckets,
    },
    // A translated body has created timestamps only if its own protocol's option asks for them.
    wantsZeros: format !== "2.0" || limits.createdTimestampZeroIngestionEnabled,
    minute: Math.floor(nowMs / 60_000) % 2 ** 16,
    ha: hasHaTracker && limits.acceptHaSamples ? haLabels(limits) : undefined,
    relabel,
    extraLabels: request.extraLabels,
    hasOtlpParts: request.hasOtlpParts,
  };
}

export type ValidTimes = Pick<IntakeLimits, "minTimeMs" | "maxTimeMs">;

/** A series with a sample outside these is rejected whole. */
export function validTimes(limits: Limits, nowMs: number): ValidTimes {
  const { pastGracePeriodMs, outOfOrderTimeWindowMs, creationGracePeriodMs } = limits;
  return {
    maxTimeMs: Math.min(TIME_MS_MAX, nowMs + creationGracePeriodMs),
    minTimeMs:
      pastGracePeriodMs > 0
        ? Math.max(-TIME_MS_MAX, nowMs - pastGracePeriodMs - outOfOrderTimeWindowMs)
        : -TIME_MS_MAX,
  };
}

function histogramMode(limits: Limits, format: IntakeFormat): HistogramLimits["mode"] {
  // Mimir drops them with a 200, which remote write 2.0 forbids.
  if (!limits.nativeHistogramsIngestionEnabled) {
    return format === "2.0" ? "native-histograms-disabled" : "ignore";
  }
  return "accept";
}

/** The limits on which the table of known series depends, as one text to compare. */
export function seriesRules(limits: Limits): string {
  const request = { nowMs: 0, decodedBytesMax: 0, hasHaTracker: true, relabel: undefined };
  const { dropLabels, metricRelabelConfigs, metricRelabelingEnabled } = limits;
  const ofLabels = { ...intakeLimits(limits, request), minTimeMs: 0, maxTimeMs: 0, histograms: 0 };
  return JSON.stringify([ofLabels, dropLabels, metricRelabelConfigs, metricRelabelingEnabled]);
}

function haLabels(limits: Limits): HaLabels {
  return {
    clusterLabel: limits.haClusterLabel,
    replicaLabel: limits.haReplicaLabel,
    pairsMax: haPairsMax(limits),
    keepsExcess: limits.haMaxClusters === 0,
  };
}

export function haPairsMax(limits: Limits): number {
  return Math.min(HA_PAIRS_MAX, REPLICAS_MAX * clustersMax(limits));
}

/** 0 is no limit, and 2^32 must not wrap around to a small one. */
function asUint32(limit: number): number {
  return Math.min(limit || UNLIMITED, UNLIMITED);
}
