/** Start timestamps: a zero is stored only if the series has no sample between its start and the pushed sample. */
import { maxOf, minOf } from "../../base/arrays.ts";
import type { SeriesBatch } from "../../rpc/ingester.ts";
import type { Tenant } from "../tenants.ts";
import { idWords } from "./pushed-series.ts";
import type { SamplesById } from "./samples-by-id.ts";

/** For each row, the time of the last sample before the row's own. It is exact only if it is after the row's start. */
export async function previousTimes(
  byId: SamplesById,
  tenant: Tenant,
  batch: SeriesBatch,
): Promise<Float64Array> {
  const { seriesCount, sampleOffsets, timestampsMs, startAgesMs } = batch;
  const timesMs = new Float64Array(seriesCount).map((_, row) =>
    Number(timestampsMs[sampleOffsets[row] ?? 0] ?? 0),
  );
  const previousMs = tenant.head.scan.reader.timesBefore(batch.ids, timesMs);
  const blocksEndMs = tenant.blocks.endMs;
  const unknown: { row: number; startMs: number; timeMs: number }[] = [];
  timesMs.forEach((timeMs, row) => {
    const startMs = timeMs - (startAgesMs?.[sampleOffsets[row] ?? 0] ?? 0);
    const isKnown = startMs >= blocksEndMs && !Number.isNaN(previousMs[row]);
    if (!isKnown) unknown.push({ row, startMs, timeMs });
  });
  const ids = idWords(batch);
  const idOf = (row = 0): Uint32Array => ids.subarray(4 * row, 4 * row + 4);
  const lookups = Array.from(
    Map.groupBy(unknown, ({ row }) => idOf(row).join()).values(),
    (own) => ({
      id: idOf(own[0]?.row),
      minTimeMs: minOf(own.map(({ startMs }) => startMs)),
      maxTimeMs: maxOf(own.map(({ timeMs }) => timeMs)),
      own,
    }),
  );
  await byId.read(tenant, lookups, ({ own }, { times }) => {
    for (const { row, timeMs } of own) {
      previousMs[row] = times.findLast((stored) => stored < timeMs) ?? -Infinity;
    }
  });
  return previousMs;
}
