/**
 * The samples in histogram-data.json.gz: the WAL and head-chunk files (path to base64) of an ingester that took the first push,
 * closed idle chunks, wrote a checkpoint and took the second. Neither file may change: later releases must read these bytes.
 */
import { CUSTOM_BUCKETS_SCHEMA, RESET_HINT } from "../../../src/model/histogram.ts";
import { histogram } from "../../testkit/histograms.ts";
import type { MixedSeries } from "../histogram-fixture.ts";

const counts = (...positiveBuckets: number[]) => histogram({ positiveBuckets, sum: 1.5 });
const gauge = (count: number) => ({ ...counts(count), isFloat: true, resetHint: RESET_HINT.gauge });

export const BEFORE_CHECKPOINT = {
  counter: [
    [570_000, counts(5)],
    [580_000, counts(1)],
    [590_000, counts(1, 2)],
    [585_000, counts(1, 1)],
  ],
  gauge: [
    [580_000, 3],
    [590_000, gauge(0.5)],
  ],
  idle: [[1000, { ...counts(1, 0, 2), schema: CUSTOM_BUCKETS_SCHEMA, customValues: [0.1, 1] }]],
  wide: [
    [
      1000,
      histogram({
        isFloat: true,
        schema: 8,
        negativeBuckets: Array.from({ length: 9000 }, () => 1),
      }),
    ],
  ],
} as const satisfies MixedSeries;

export const AFTER_CHECKPOINT = {
  counter: [
    [600_000, counts(2, 2, 1)],
    [575_000, counts(6)],
    [610_000, Number.NaN],
  ],
  gauge: [[600_000, gauge(0.25)]],
} as const satisfies MixedSeries;
