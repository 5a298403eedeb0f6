/** Why a native histogram was rejected. messages.ts adds the series and the id. */
import type { RejectCode } from "../kernel/host/intake-layout.ts";

export type HistogramCode = Exclude<
  Extract<RejectCode, `${string}native-histogram${string}`>,
  "native-histograms-disabled"
>;

/** By the number that kernel/assembly/intake/histograms.ts gives. */
const OTHER_CAUSES = [
  "that is malformed protobuf or too large",
  "with an exponential schema and custom bounds",
  "with custom bounds and negative buckets",
  "with custom bounds and a zero bucket",
  "with a bucket index out of range",
  "whose buckets add up to more than 2^64",
];

/** Each follows "received a native histogram ". */
export const HISTOGRAM_CAUSES: Readonly<
  Record<HistogramCode, (first: number, second: number) => string>
> = {
  "invalid-native-histogram-schema": (schema) =>
    `with the schema ${schema}, which is neither -4 to 52 nor -53 (custom buckets)`,
  "max-native-histogram-buckets": (buckets, limit) =>
    `with ${buckets} buckets, the limit is ${limit}`,
  "not-reducible-native-histogram": (buckets, limit) =>
    `with ${buckets} buckets, which exceeds the limit of ${limit} even at the lowest resolution`,
  "native-histogram-custom-buckets-not-reducible": (buckets, limit) =>
    `with ${buckets} custom buckets, which cannot be merged, the limit is ${limit}`,
  "native-histogram-count-mismatch": (total, count) =>
    `whose buckets hold ${total} observations, but whose count is ${count}`,
  "native-histogram-count-not-big-enough": (total, count) =>
    `whose buckets hold ${total} observations, more than its count of ${count}`,
  "native-histogram-negative-bucket-count": (count) => `with a bucket whose count is ${count}`,
  "native-histogram-span-negative-offset": (span, offset) =>
    `whose span ${span} has the negative offset ${offset}`,
  "native-histogram-spans-buckets-mismatch": (needed, present) =>
    `whose spans need ${needed} buckets, but which has ${present}`,
  "native-histogram-custom-buckets-mismatch": (bounds, buckets) =>
    `whose ${bounds} custom bounds are too few for spans that reach ${buckets} buckets`,
  "native-histogram-custom-buckets-invalid": (previous, bound) =>
    `whose custom bounds do not increase: ${bound} follows ${previous}`,
  "native-histogram-custom-buckets-infinite": () =>
    "whose last custom bound is +Inf, which must be left out",
  "native-histogram-invalid": (cause) => OTHER_CAUSES[cause] ?? "that is invalid",
};
