/** What a Prometheus would send: float and histogram series that grow by a sample each round, and the series of an HA pair. */
import { histogram, histogramMessage } from "../testkit/histograms.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";

export const TENANT = "sim";
const SERIES = 24;
const SERIES_PER_PUSH = 6;
/** Every sixth series has native histograms, whose sum is the value. */
const HISTOGRAM_EVERY = 6;
/** Both replicas send it. */
const HA_SERIES = SERIES + 1;

export interface Push {
  readonly body: Uint8Array;
  readonly samples: readonly { readonly series: number; readonly timeMs: number }[];
}

export function pushOf(round: number, timeMs: number): Push {
  const samples = Array.from({ length: SERIES_PER_PUSH }, (_, index) => ({
    series: (round * SERIES_PER_PUSH + index) % SERIES,
    timeMs,
  }));
  const body = writeBody(
    ...samples.map(({ series }) => {
      const [name, labels] = [nameOf(series), { job: jobOf(series) }];
      const value = valueOf(labelKey(series), timeMs);
      if (series % HISTOGRAM_EVERY !== 0) return namedSeries(name, labels, [[timeMs, value]]);
      const one = histogram({ positiveBuckets: [1, 1 + (round % 7)], sum: value });
      return { ...namedSeries(name, labels, []), histograms: [histogramMessage(one, timeMs)] };
    }),
  );
  return { body, samples };
}

export function haPushOf(replica: string, timeMs: number): Push {
  const labels = { __replica__: replica, cluster: "pair", job: jobOf(HA_SERIES) };
  const value = valueOf(labelKey(HA_SERIES), timeMs);
  const body = writeBody(namedSeries(nameOf(HA_SERIES), labels, [[timeMs, value]]));
  return { body, samples: [{ series: HA_SERIES, timeMs }] };
}

/** As read-series-set.ts prints labels. */
export function labelKey(series: number): string {
  const cluster = series === HA_SERIES ? "cluster=pair," : "";
  return `__name__=${nameOf(series)},${cluster}job=${jobOf(series)}`;
}

/** A value that nobody can have by accident. */
export function valueOf(key: string, timeMs: number): number {
  // A counter: after a failover, a lower value near the last sample counts as overlap.
  if (key === labelKey(HA_SERIES)) return timeMs / 8;
  let hash = 7;
  for (let at = 0; at < key.length; at++) hash = (hash * 31 + key.charCodeAt(at)) | 0;
  return ((hash ^ (timeMs % 1_000_003)) >>> 0) / 8;
}

function nameOf(series: number): string {
  return `m_${series}`;
}

function jobOf(series: number): string {
  return `job-${series % 3}`;
}
