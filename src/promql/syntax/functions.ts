/**
 * Every PromQL function, with all that the parser, the planner and the query frontend need to know of it. `Call.name` is a key of this
 * table, so a function cannot be left out.
 */

export type ValueType = "scalar" | "vector" | "matrix" | "string";

/** How values at the edges of a range are found: the last sample at or before the edge, or by interpolation. */
export type RangeModifier = "anchored" | "smoothed";

export interface FunctionInfo {
  readonly args: readonly ValueType[];
  /** 0: exactly `args`. n > 0: the last may be missing or stand up to n times. -1: the last may repeat or be missing. */
  readonly variadic: number;
  readonly returns: ValueType;
  /** Must be enabled for the tenant. */
  readonly experimental: boolean;
  /** What becomes of the metric name. "none": the result has no labels of its input. */
  readonly name: "drops" | "keeps" | "rewrites" | "none";
  /** Which labels of its input it looks at. "passes": none, but the result has them. */
  readonly labels: "ignores" | "passes" | "reads";
  /** Each series of the result is made of one input series, and no two can become equal. */
  readonly shardable: boolean;
  /** What the result depends on besides the arguments. "request" functions are replaced by numbers when the query is planned. */
  readonly dependsOn: "arguments" | "step-time" | "request";
  /** Each step's result is independent of the series at other steps, so a range query can be split by time. */
  readonly splittable: boolean;
  /** Keeps all input series in memory. */
  readonly holdsSeries: boolean;
  /** Defines the order of an instant query's result. */
  readonly sorts: boolean;
  /** The argument for which it needs the timestamps of the samples. */
  readonly sampledArg?: number;
  /** Present for functions of range vectors. */
  readonly range?: RangeInfo;
}

export interface RangeInfo {
  /** What it reads of downsampled data (plan/downsampled.ts). */
  readonly downsampled:
    | "raw"
    | "mean"
    | "counter"
    | "presence"
    | "count"
    | "sum"
    | "avg"
    | "min"
    | "max";
  /** What combines its results for slices of the range. Absent: the range cannot be sliced. */
  readonly slices?: "sum" | "avg" | "count" | "min" | "max" | "last" | "group";
  /** Looks at growth and resets, not at values. "named": it also reports metrics that are not named like counters. */
  readonly counter?: "named" | "any";
  readonly modifiers?: readonly RangeModifier[];
}

/** Maps each series by itself. */
const PER_SERIES: FunctionInfo = {
  args: ["vector"],
  variadic: 0,
  returns: "vector",
  experimental: false,
  name: "drops",
  labels: "passes",
  shardable: true,
  dependsOn: "arguments",
  splittable: true,
  holdsSeries: false,
  sorts: false,
};

const ACROSS_SERIES: FunctionInfo = { ...PER_SERIES, shardable: false, labels: "reads" };
const NO_LABELS: FunctionInfo = { ...ACROSS_SERIES, name: "none", labels: "ignores" };
const BUCKETS: FunctionInfo = { ...ACROSS_SERIES, holdsSeries: true };
const RELABEL: FunctionInfo = { ...ACROSS_SERIES, name: "rewrites" };
const DATE: FunctionInfo = { ...PER_SERIES, variadic: 1, dependsOn: "step-time" };
const CLAMP: FunctionInfo = { ...PER_SERIES, args: ["vector", "scalar"] };
const SORT: FunctionInfo = { ...PER_SERIES, name: "keeps", sorts: true };
const SORT_BY_LABEL: FunctionInfo = {
  ...SORT,
  args: ["vector", "string"],
  variadic: -1,
  experimental: true,
  labels: "reads",
  holdsSeries: true,
};
const SCALAR: FunctionInfo = { ...NO_LABELS, args: [], returns: "scalar" };
const REQUEST: FunctionInfo = { ...SCALAR, experimental: true, dependsOn: "request" };
const EXTREME: FunctionInfo = { ...SCALAR, args: ["scalar", "scalar"], experimental: true };

function overRange(range: RangeInfo, others: Partial<FunctionInfo> = {}): FunctionInfo {
  return { ...PER_SERIES, args: ["matrix"], range, ...others };
}

const RAW: RangeInfo = { downsampled: "raw" };
const MEAN: RangeInfo = { downsampled: "mean" };
const RATE = overRange({
  downsampled: "counter",
  counter: "named",
  modifiers: ["anchored", "smoothed"],
});
const EXPERIMENTAL_RAW = overRange(RAW, { experimental: true });

const FUNCTIONS = {
  abs: PER_SERIES,
  absent: NO_LABELS,
  absent_over_time: { ...NO_LABELS, args: ["matrix"], range: { downsampled: "presence" } },
  acos: PER_SERIES,
  acosh: PER_SERIES,
  asin: PER_SERIES,
  asinh: PER_SERIES,
  atan: PER_SERIES,
  atanh: PER_SERIES,
  avg_over_time: overRange({ downsampled: "avg", slices: "avg" }),
  ceil: PER_SERIES,
  changes: overRange({ ...RAW, modifiers: ["anchored"] }),
  clamp: { ...PER_SERIES, args: ["vector", "scalar", "scalar"] },
  clamp_max: CLAMP,
  clamp_min: CLAMP,
  cos: PER_SERIES,
  cosh: PER_SERIES,
  count_over_time: overRange({ downsampled: "count", slices: "count" }),
  day_of_month: DATE,
  day_of_week: DATE,
  day_of_year: DATE,
  days_in_month: DATE,
  deg: PER_SERIES,
  delta: overRange({ ...MEAN, modifiers: ["anchored", "smoothed"] }),
  deriv: overRange(MEAN),
  double_exponential_smoothing: { ...EXPERIMENTAL_RAW, args: ["matrix", "scalar", "scalar"] },
  end: REQUEST,
  exp: PER_SERIES,
  first_over_time: overRange(MEAN, { name: "keeps" }),
  floor: PER_SERIES,
  histogram_avg: PER_SERIES,
  histogram_count: PER_SERIES,
  histogram_fraction: { ...BUCKETS, args: ["scalar", "scalar", "vector"] },
  histogram_quantile: { ...BUCKETS, args: ["scalar", "vector"] },
  histogram_quantiles: {
    ...BUCKETS,
    args: ["vector", "string", "scalar", "scalar"],
    variadic: 9,
    experimental: true,
    // The label for the quantile may be `__name__`.
    name: "rewrites",
  },
  histogram_stddev: PER_SERIES,
  histogram_stdvar: PER_SERIES,
  histogram_sum: PER_SERIES,
  hour: DATE,
  idelta: overRange(RAW),
  increase: RATE,
  info: {
    ...ACROSS_SERIES,
    args: ["vector", "vector"],
    variadic: 1,
    experimental: true,
    name: "keeps",
    // It looks up labels by the series of the whole query.
    splittable: false,
    holdsSeries: true,
    sampledArg: 1,
  },
  irate: overRange({ downsampled: "counter", counter: "any" }),
  label_join: { ...RELABEL, args: ["vector", "string", "string", "string"], variadic: -1 },
  label_replace: { ...RELABEL, args: ["vector", "string", "string", "string", "string"] },
  last_over_time: overRange({ ...MEAN, slices: "last" }, { name: "keeps" }),
  ln: PER_SERIES,
  log10: PER_SERIES,
  log2: PER_SERIES,
  mad_over_time: EXPERIMENTAL_RAW,
  max_of: EXTREME,
  max_over_time: overRange({ downsampled: "max", slices: "max" }),
  min_of: EXTREME,
  min_over_time: overRange({ downsampled: "min", slices: "min" }),
  minute: DATE,
  month: DATE,
  pi: SCALAR,
  predict_linear: overRange(MEAN, { args: ["matrix", "scalar"], dependsOn: "step-time" }),
  present_over_time: overRange({ downsampled: "presence", slices: "group" }),
  quantile_over_time: overRange(RAW, { args: ["scalar", "matrix"] }),
  rad: PER_SERIES,
  range: REQUEST,
  rate: RATE,
  resets: overRange({ ...RAW, counter: "any", modifiers: ["anchored"] }),
  round: { ...PER_SERIES, args: ["vector", "scalar"], variadic: 1 },
  scalar: { ...SCALAR, args: ["vector"] },
  sgn: PER_SERIES,
  sin: PER_SERIES,
  sinh: PER_SERIES,
  sort: SORT,
  sort_by_label: SORT_BY_LABEL,
  sort_by_label_desc: SORT_BY_LABEL,
  sort_desc: SORT,
  sqrt: PER_SERIES,
  start: REQUEST,
  stddev_over_time: overRange(RAW),
  stdvar_over_time: overRange(RAW),
  step: REQUEST,
  sum_over_time: overRange({ downsampled: "sum", slices: "sum" }),
  tan: PER_SERIES,
  tanh: PER_SERIES,
  time: { ...SCALAR, dependsOn: "step-time" },
  timestamp: { ...PER_SERIES, dependsOn: "step-time", sampledArg: 0 },
  ts_of_first_over_time: EXPERIMENTAL_RAW,
  ts_of_last_over_time: EXPERIMENTAL_RAW,
  ts_of_max_over_time: EXPERIMENTAL_RAW,
  ts_of_min_over_time: EXPERIMENTAL_RAW,
  vector: { ...NO_LABELS, args: ["scalar"] },
  year: DATE,
} satisfies Record<string, FunctionInfo>;

export type FunctionName = keyof typeof FUNCTIONS;

export function isFunctionName(name: string): name is FunctionName {
  return Object.hasOwn(FUNCTIONS, name);
}

/** Sorted. */
export const FUNCTION_NAMES: readonly FunctionName[] =
  Object.keys(FUNCTIONS).filter(isFunctionName);

export function functionInfo(name: FunctionName): FunctionInfo {
  return FUNCTIONS[name];
}
