/** Generated queries over the series of exposition.ts, and what it means for two responses to agree. */
import * as fc from "fast-check";
import { comparableNotes, referenceLacks } from "../harness/later-fixes.ts";
import { labelKey, parseValue } from "../harness/query.ts";

const one = <Value>(...values: Value[]) => fc.constantFrom(...values);

/** A template whose holes are generated. */
function shape(texts: TemplateStringsArray, ...holes: fc.Arbitrary<string>[]) {
  return fc.tuple(...holes).map((values) => String.raw(texts, ...values));
}

const selector = one(
  "app_latency",
  'app_latency{pod="a"}',
  'app_latency{pod=~"b|c"}',
  "app_weighted",
  "app_queue",
  "app_custom",
  "app_changing",
  '{"app.requests"}',
);
const offset = one("", "", " offset 1s");
const duration = one("1s", "3s", "10s");
const overTime = one(
  ..."rate rate increase delta irate idelta resets changes deriv".split(" "),
  ..."sum avg last count min present".split(" ").map((name) => `${name}_over_time`),
);
const leaf = fc.oneof(
  shape`${selector}${offset}`,
  shape`${overTime}(${selector}[${duration}]${offset})`,
  shape`${overTime}(${selector}[${duration}:700ms])`,
);
const aggregation = one("sum", "avg", "count", "max", "group", "stddev");
const aggregated = fc.oneof(
  leaf,
  shape`${aggregation} ${one("", "by (pod)", "without (pod)")} (${leaf})`,
);
const vector = fc.oneof(
  aggregated,
  shape`${aggregated} ${one("* 2", "/ 4", "+ 1", "> 3")}`,
  shape`-${aggregated}`,
  shape`${leaf} ${one("+", "*", "or", "unless")} on (pod) ${leaf}`,
  shape`${selector} ${one("-", "==", "!=", "== bool")} ${selector}${offset}`,
);

const ALL_QUERIES = fc.oneof(
  vector,
  shape`histogram_${one("count", "sum", "avg", "stddev", "stdvar")}(${vector})`,
  shape`histogram_quantile(${one("0", "0.31", "0.77", "0.993", "1")}, ${vector})`,
  shape`histogram_fraction(${one("-Inf", "-1", "0", "0.2")}, ${one("0.7", "3", "+Inf")}, ${vector})`,
  shape`${one("abs", "timestamp", "absent")}(${leaf})`,
);

/** promql-histograms.e2e.ts compares those that meet a later fix, on fixed samples and point by point. */
export const QUERIES = ALL_QUERIES.filter((query) => !meetsLaterFix(query));

function meetsLaterFix(query: string): boolean {
  if (
    /\b(rate|increase)\(app_/.test(query) &&
    referenceLacks("histogram rates stop at a count of zero")
  )
    return true;
  if (!query.includes("app_custom")) return false;
  if (
    query.includes("histogram_fraction") &&
    referenceLacks("histogram_fraction takes in a bucket without a lower bound")
  )
    return true;
  const combines = /\b(sum|avg|irate|i?delta|resets)|\+ on| - /.test(query);
  return combines && referenceLacks("custom bounds are reconciled");
}

/** A sum may be taken in another order. */
const TOLERANCE = 1e-9;

interface Response {
  readonly status: string;
  readonly errorType?: string;
  readonly warnings?: readonly string[];
  readonly infos?: readonly string[];
  readonly data?: { readonly result: readonly { readonly metric: Record<string, string> }[] };
}

/** Where two responses differ, with both values; undefined if they agree. */
export function responseDifference(
  query: string,
  ours: Response,
  theirs: Response,
): string | undefined {
  const [own, others] = comparableNotes(query, ours, theirs);
  return difference(comparable(ours, own), comparable(theirs, others), "");
}

function comparable({ status, errorType, data }: Response, annotations: ReadonlySet<string>) {
  const series = data?.result.map(({ metric, ...points }) => [labelKey(metric), points]) ?? [];
  const notes = [...annotations].sort().join("\n");
  return { status, errorType, notes, series: Object.fromEntries(series) as object };
}

function difference(ours: unknown, theirs: unknown, path: string): string | undefined {
  if (ours === theirs) return undefined;
  if (typeof ours === "string" && typeof theirs === "string") {
    const [a, b] = [parseValue(ours), parseValue(theirs)];
    const isNumber = ours !== "" && theirs !== "" && Number.isFinite(a - b);
    if (isNumber && Math.abs(a - b) <= TOLERANCE * Math.max(1, Math.abs(b))) return undefined;
  }
  if (!(ours instanceof Object && theirs instanceof Object)) {
    const short = (value: unknown) => JSON.stringify(value)?.slice(0, 600);
    return `${path}: ${short(ours)}, but Prometheus has ${short(theirs)}`;
  }
  for (const key of new Set([...Object.keys(ours), ...Object.keys(theirs)])) {
    const found = difference(Reflect.get(ours, key), Reflect.get(theirs, key), `${path}/${key}`);
    if (found !== undefined) return found;
  }
  return undefined;
}
