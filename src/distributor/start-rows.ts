/** An OTLP point is stored as a value and a start, in two rows with one ring token. It counts once. */
import type { RejectedSamples } from "../rpc/ingester.ts";
import type { WriteBatch } from "../write/batch.ts";

interface Push {
  readonly batch: WriteBatch;
  readonly report: { readonly startRows?: Uint8Array | undefined };
}

/** Counts the starts in these rows, or in all. */
export function startSamples({ batch, report: { startRows } }: Push, rows?: Uint32Array): number {
  if (startRows === undefined) return 0;
  const { sampleOffsets } = batch;
  let samples = 0;
  for (const row of rows ?? startRows.keys()) {
    if (startRows[row] === 1)
      samples += (sampleOffsets[row + 1] as number) - (sampleOffsets[row] as number);
  }
  return samples;
}

/** The rejection of a start stays only if its value was not rejected for the same reason. */
export function oncePerPoint(
  { batch, report: { startRows } }: Push,
  rejected: readonly RejectedSamples[],
): readonly RejectedSamples[] {
  if (startRows === undefined) return rejected;
  const keyOf = ({ seriesIndex, reason }: RejectedSamples): string =>
    `${batch.tokens[seriesIndex]} ${reason}`;
  const ofValues = new Set(rejected.filter((one) => startRows[one.seriesIndex] === 0).map(keyOf));
  return rejected.filter((one) => startRows[one.seriesIndex] === 0 || !ofValues.has(keyOf(one)));
}
