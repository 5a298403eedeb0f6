/** A sample's value as `promtool tsdb dump` prints it. */
import { formatShort } from "../../../promql/syntax/go-text.ts";
import { histogramText } from "../../../promql/syntax/histogram-text.ts";
import { histogramAt, type Samples } from "../../../tsdb/block/sample-codec.ts";
import { decodeHistogram } from "../../../wire/histogram.ts";

export function sampleText(samples: Samples, index: number): string {
  const message = histogramAt(samples, index);
  if (message === undefined) return formatShort(samples.values[index] as number);
  return histogramText(decodeHistogram(message).histogram);
}
