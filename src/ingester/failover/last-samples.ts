/** Each series' last sample before a push. An HA failover forwards it to the other replicas, and OTLP tells new series by it. */
import type { OverlapRule } from "../../kernel/host/overlap.ts";
import type { SeriesBatch } from "../../rpc/ingester.ts";
import { decodeLastSamples, encodeLastSamples } from "../../rpc/last-samples.ts";
import type { Tenant } from "../tenants.ts";
import {
  bitsOf,
  idWords,
  overlapsBlocks,
  sampleAt,
  samplesOf,
  seriesAmong,
} from "./pushed-series.ts";
import type { SamplesById } from "./samples-by-id.ts";

/** `intervalsMs`: only after a failover. They are shortened in place where an earlier attempt has stored samples. */
export async function readLastSamples(
  byId: SamplesById,
  rule: OverlapRule,
  tenant: Tenant,
  batch: SeriesBatch,
  intervalsMs: Int32Array | undefined,
): Promise<BigInt64Array> {
  const { seriesCount } = batch;
  const last = decodeLastSamples(tenant.head.lastSamples(batch.ids), seriesCount) ?? [];
  const bits = bitsOf(batch.values);
  const mayBeFlushed = overlapsBlocks(tenant, batch, rule);
  const refs = tenant.head.scan.reader.refsOfIds(idWords(batch));
  const blocksLastMs = tenant.blocks.endMs - 1;
  const series = seriesAmong(batch, (row) => {
    const one = last[row];
    // If the head has the series, its last sample is on disk.
    if (one === undefined) return mayBeFlushed || refs[row] !== -1;
    // Repair copies samples into blocks, not into the head.
    if (mayBeFlushed && one.time < blocksLastMs) return true;
    return samplesOf(batch, row).some(
      (at) => batch.timestampsMs[at] === one.time && bits[at] === one.bits,
    );
  });
  await byId.read(tenant, series, ({ rows, pushed }, samples) => {
    const stored = bitsOf(samples.values);
    const isPushed = Array.from(samples.times, (timeMs, i) =>
      pushed.get(timeMs)?.some((at) => bits[at] === stored[i]),
    );
    // An earlier attempt may have stored zeros before its samples. Forwarded, one would make the push's own samples overlap.
    const isItsZero = (i: number) => isPushed[i + 1] && (isPushed[i - 1] || stored[i] === 0n);
    const at = isPushed.findLastIndex((is, i) => !is && !isItsZero(i));
    for (const row of rows) last[row] = at < 0 ? undefined : sampleAt(samples, at);
    // What an earlier attempt has stored here must not be overlap elsewhere, or it would be acknowledged with one copy.
    const mostMs =
      2 *
      ((samples.times[isPushed.indexOf(true, at + 1)] ?? Infinity) -
        (samples.times[at] ?? -Infinity));
    for (const row of rows)
      if (intervalsMs && mostMs < 2 * rule.skewMaxMs)
        intervalsMs[row] = Math.min(mostMs, Math.abs(intervalsMs[row] || mostMs));
  });
  return encodeLastSamples(last, intervalsMs);
}
