/** Finds the last stored sample of translated series. Only the decoder knows a series after relabelling, so a probe sample carries each one's number through it. */
import { OpError } from "../../base/errors.ts";
import type { SeriesBatch } from "../../rpc/ingester.ts";
import type { LastSample } from "../../rpc/last-samples.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import type { Distributor } from "../distributor.ts";
import type { OtlpBody } from "./receiver.ts";
import { type ListedSeries, writeSample } from "./series.ts";

export interface StoredSamplesDependencies {
  readonly distributor: Pick<Distributor, "rowsOf" | "validTimesOf">;
  /** This asks a quorum of ingesters for the last sample of each row. */
  readonly lastSamples: (
    tenant: string,
    batch: SeriesBatch,
  ) => Promise<readonly (LastSample | undefined)[]>;
}

/** It says where the series of a request are stored. */
export type Destination = Pick<OtlpBody, "tenant" | "extraLabels">;

/** Ingesters skip a stored sample that equals the probe's, so its value is one that no counter has. */
const PROBE_FRACTION = 1 / Math.PI;
/** Time passes until the probe is validated. */
const MARGIN_MS = 5_000;

export interface Stored {
  readonly id: string;
  readonly last: LastSample | undefined;
}

/** Looks back to `fromMs`. A series that is dropped or invalid is absent, and all are if the ingesters cannot be read. */
export async function storedOf(
  { distributor, lastSamples }: StoredSamplesDependencies,
  { tenant, extraLabels }: Destination,
  series: readonly ListedSeries[],
  fromMs: number,
): Promise<Map<ListedSeries, Stored>> {
  const timeMs = Math.max(1, fromMs, distributor.validTimesOf(tenant).minTimeMs + MARGIN_MS);
  const probes = bodyOf(series, (out, _, at) =>
    writeSample(out, timeMs, at + PROBE_FRACTION, false),
  );
  const found = new Map<ListedSeries, Stored>();
  try {
    const batch = await distributor.rowsOf(tenant, probes, extraLabels);
    const last = batch.seriesCount === 0 ? [] : await lastSamples(tenant, batch);
    for (let row = 0; row < batch.seriesCount; row++) {
      const one = series[Math.floor(batch.values[batch.sampleOffsets[row] ?? 0] ?? -1)];
      const id = batch.ids.subarray(16 * row, 16 * (row + 1)).toHex();
      if (one !== undefined) found.set(one, { id, last: last[row] });
    }
  } catch (error) {
    // The push itself may still succeed.
    if (!(error instanceof OpError)) throw error;
  }
  return found;
}

/** Makes a remote write request, which is no longer than the translation that listed the series. */
export function bodyOf(
  series: readonly ListedSeries[],
  writeSamples: (out: ProtoWriter, one: ListedSeries, at: number) => void,
): Buffer {
  const out = new ProtoWriter(1024, Infinity, () => new RangeError("unreachable"));
  for (const [at, one] of series.entries()) {
    const opened = out.open(1);
    out.raw(one.labels);
    writeSamples(out, one, at);
    out.close(opened);
  }
  return out.written;
}
