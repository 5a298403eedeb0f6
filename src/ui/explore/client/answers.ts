/** Answers of the Prometheus API, as far as the page reads them. */
import type { Labels } from "./labels.ts";
import type { Statistics } from "./statistics.ts";

export type Sample = readonly [timeS: number, value: string];

/** The rule says which bounds are included: 0 the upper, 1 the lower, 2 neither, 3 both. */
export type Bucket = readonly [rule: number, lower: string, upper: string, count: string];

export interface HistogramValue {
  readonly count: string;
  readonly sum: string;
  readonly buckets?: readonly Bucket[];
}

export type HistogramSample = readonly [timeS: number, value: HistogramValue];

export interface VectorSeries {
  readonly metric: Labels;
  readonly value?: Sample;
  readonly histogram?: HistogramSample;
}

export interface MatrixSeries {
  readonly metric: Labels;
  readonly values?: readonly Sample[];
  readonly histograms?: readonly HistogramSample[];
}

export type QueryResult =
  | { readonly resultType: "vector"; readonly result: readonly VectorSeries[] }
  | { readonly resultType: "matrix"; readonly result: readonly MatrixSeries[] }
  | { readonly resultType: "scalar" | "string"; readonly result: Sample };

export type QueryAnswer = QueryResult & { readonly stats?: Statistics };

export interface Notes {
  readonly warnings?: readonly string[];
  readonly infos?: readonly string[];
}

export interface Answered<Data> extends Notes {
  readonly data: Data;
}

export interface Result extends Answered<QueryAnswer> {
  /** There are more series than the page asks for. */
  readonly isCut: boolean;
}

export interface SeriesExemplars {
  readonly seriesLabels: Labels;
  readonly exemplars: readonly Exemplar[];
}

export interface Exemplar {
  readonly labels: Labels;
  readonly value: string;
  /** Seconds. */
  readonly timestamp: number;
}
