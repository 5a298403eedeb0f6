/** Finds the stored labels and the last sample of translated series. Only the decoder knows a series after relabelling, so a probe sample carries each one's number through it. */
import { minOf } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import type { Labels } from "../../model/labels.ts";
import type { SeriesBatch } from "../../rpc/ingester.ts";
import type { LastSample } from "../../rpc/last-samples.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import type { WriteBatch } from "../../write/batch.ts";
import type { Distributor } from "../distributor.ts";
import { labelsOfRows } from "../pending-deletions.ts";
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

/** Looks back to `fromMs`. A series that is dropped or invalid is absent, and all are if the ingesters cannot be read. */
export function storedOf(
  deps: StoredSamplesDependencies,
  to: Destination,
  series: readonly ListedSeries[],
  fromMs: number,
): Promise<Map<ListedSeries, LastSample | undefined>> {
  return probe(deps, to, series, fromMs, (batch) => deps.lastSamples(to.tenant, batch));
}

/** A series that is dropped or invalid is absent. */
export function storedLabelsOf(
  deps: Pick<StoredSamplesDependencies, "distributor">,
  to: Destination,
  series: readonly ListedSeries[],
): Promise<Map<ListedSeries, Labels | undefined>> {
  const timeMs = minOf(series.map((one) => one.timeMs));
  return probe(deps, to, series, timeMs, async (batch) => labelsOfRows(batch));
}

async function probe<Result>(
  { distributor }: Pick<StoredSamplesDependencies, "distributor">,
  { tenant, extraLabels }: Destination,
  series: readonly ListedSeries[],
  fromMs: number,
  byRow: (batch: WriteBatch) => Promise<readonly Result[]>,
): Promise<Map<ListedSeries, Result | undefined>> {
  const timeMs = Math.max(1, fromMs, distributor.validTimesOf(tenant).minTimeMs + MARGIN_MS);
  const probes = bodyOf(series, (out, _, at) =>
    writeSample(out, timeMs, at + PROBE_FRACTION, false),
  );
  const found = new Map<ListedSeries, Result | undefined>();
  try {
    const batch = await distributor.rowsOf(tenant, probes, extraLabels);
    const results = batch.seriesCount === 0 ? [] : await byRow(batch);
    for (let row = 0; row < batch.seriesCount; row++) {
      const one = series[Math.floor(batch.values[batch.sampleOffsets[row] ?? 0] ?? -1)];
      if (one !== undefined) found.set(one, results[row]);
    }
  } catch (error) {
    // The push itself may still succeed.
    if (!(error instanceof OpError)) throw error;
  }
  return found;
}

/** Makes a remote write request, which is no longer than the translation that listed the series. */
function bodyOf(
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
