/**
 * Leaves out a stale marker that another sender's samples have overtaken, as after a target has moved to another scraper. That is
 * decided once for all replicas, because a marker on any of them shows in queries (docs/internals/decisions/0047-overtaken-stale-markers.md).
 */
import type { Limits } from "../model/limits.ts";
import type { Marker, Predecessor } from "../rpc/calls/markers.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { STALE_BITS } from "../wire/histogram.ts";
import { appendWithout } from "./append-without.ts";
import type { Appender } from "./appender.ts";
import type { WriteBatch } from "./batch.ts";
import type { AppenderMetrics } from "./metrics.ts";

export interface SentMarker extends Marker {
  readonly token: number;
}

/** For each marker, what the replicas that know of a later sample say of its predecessor. */
export type FindPredecessors = (
  tenant: string,
  markers: readonly SentMarker[],
  limits: Limits,
) => Promise<readonly (readonly Predecessor[])[]>;

export interface OvertakenMarkersDependencies {
  readonly appender: Appender;
  readonly findPredecessors: FindPredecessors;
  readonly metrics: Pick<AppenderMetrics, "overtakenMarkers">;
}

export class OvertakenMarkersAppender implements Appender {
  readonly #deps: OvertakenMarkersDependencies;

  constructor(deps: OvertakenMarkersDependencies) {
    this.#deps = deps;
  }

  append(batch: WriteBatch, limits: Limits): Promise<readonly RejectedSamples[]> {
    // A rule's series has one writer. After an HA failover, or without a window, heads take no marker that is behind.
    const isExempt = batch.isRuleResult || batch.isFailover || limits.outOfOrderTimeWindowMs === 0;
    const samples = isExempt ? undefined : markersOf(batch.values);
    return samples === undefined
      ? this.#deps.appender.append(batch, limits)
      : this.#appendWithMarkers(batch, limits, samples);
  }

  async #appendWithMarkers(
    batch: WriteBatch,
    limits: Limits,
    samples: readonly number[],
  ): Promise<readonly RejectedSamples[]> {
    const { appender, findPredecessors, metrics } = this.#deps;
    const { tenant, sampleOffsets, timestampsMs, tokens } = batch;
    let row = 0;
    const markers = samples.map((sample) => {
      while ((sampleOffsets[row + 1] as number) <= sample) row++;
      const [timeMs, token] = [Number(timestampsMs[sample]), tokens[row] as number];
      return { id: idOf(batch, row), timeMs, token, sample };
    });
    // In doubt the push is stored as it was sent. If the ingesters are down, it fails by itself.
    const found = await findPredecessors(tenant, markers, limits).catch(() => []);
    let sentTimes: Map<string, number[]> | undefined;
    const overtaken = markers.filter(({ id, timeMs }, at) => {
      const beforeMs = inOrderTimeMs(found[at] ?? []);
      if (beforeMs === undefined || beforeMs === timeMs) return false;
      // A sender that also has the series' last sample, or a later one, was the one to see it end.
      sentTimes ??= timesBySeries(batch, new Set(markers.map(({ token }) => token)));
      return !sentTimes.get(id.join())?.some((sentMs) => sentMs >= beforeMs && sentMs !== timeMs);
    });
    if (overtaken.length === 0) return await appender.append(batch, limits);
    const isLeftOut = new Uint8Array(timestampsMs.length);
    for (const { sample } of overtaken) isLeftOut[sample] = 1;
    const rejected = await appendWithout(appender, batch, limits, isLeftOut);
    metrics.overtakenMarkers.inc(overtaken.length);
    return rejected;
  }
}

/** The indices of the stale markers, or undefined if there is none. A stale histogram has the marker as its sum. */
function markersOf(values: Float64Array): number[] | undefined {
  let markers: number[] | undefined;
  let bits: BigInt64Array | undefined;
  for (let at = 0; at < values.length; at++) {
    if (!Number.isNaN(values[at])) continue;
    bits ??= new BigInt64Array(values.buffer, values.byteOffset, values.length);
    if (bits[at] === STALE_BITS) (markers ??= []).push(at);
  }
  return markers;
}

/** The time of the latest predecessor, unless it came late to every replica that has it. One replica alone may have been slow. */
function inOrderTimeMs(all: readonly Predecessor[]): number | undefined {
  const inOrder = all.filter(({ isLate }) => !isLate);
  return inOrder.find(({ timeMs }) => all.every((other) => other.timeMs <= timeMs))?.timeMs;
}

function idOf({ ids }: WriteBatch, row: number): number[] {
  const view = new DataView(ids.buffer, ids.byteOffset + 16 * row, 16);
  return [0, 4, 8, 12].map((at) => view.getUint32(at, true));
}

/** A series may have several rows: Prometheus sends one for each sample. */
function timesBySeries(batch: WriteBatch, wanted: ReadonlySet<number>): Map<string, number[]> {
  const { tokens, sampleOffsets, timestampsMs } = batch;
  const times = new Map<string, number[]>();
  tokens.forEach((token, row) => {
    if (!wanted.has(token)) return;
    const own = times.getOrInsert(idOf(batch, row).join(), []);
    for (const time of timestampsMs.subarray(sampleOffsets[row], sampleOffsets[row + 1]))
      own.push(Number(time));
  });
  return times;
}
