/** Go's values, as far as a template can meet them. */
import type { Histogram } from "../../model/histogram.ts";
import type { Labels } from "../../model/labels.ts";
import { histogramText } from "../../promql/syntax/histogram-text.ts";
import { durationString, MONTHS, timeString, WEEKDAYS } from "./time.ts";

/** A number is a float64, a bigint an int, and undefined is nil or no value. */
export type Value = string | number | bigint | boolean | undefined | GoObject;

type GoObject =
  | Integer
  | GoMap
  | List
  | Struct
  | { readonly kind: "html"; readonly type: string; readonly text: string }
  | { readonly kind: "time"; readonly type: string; readonly ns: bigint };

/** An integer of a type other than int, or a pointer to one. */
interface Integer {
  readonly kind: "integer";
  readonly type: string;
  readonly value: bigint;
}

export interface GoMap {
  readonly kind: "map";
  readonly type: string;
  /** In key order. */
  readonly entries: ReadonlyMap<string, Value>;
  /** The value of a missing key. */
  readonly zero: Value;
  /** Levels of maps inside it. */
  readonly depth: number;
}

export interface List {
  readonly kind: "list";
  readonly type: string;
  readonly items: Value[];
}

export interface Struct {
  readonly kind: "struct";
  readonly type: string;
  readonly fields: ReadonlyMap<string, Value>;
  /** Its String method. */
  readonly text?: () => string;
}

export const SAMPLE = "*template.sample";
export const QUERY_RESULT = "template.queryResult";
export const DURATION = "time.Duration";
export const TIME = "time.Time";
export const BYTES = "[]uint8";
export const ANY = "interface {}";

export function integer(type: string, value: bigint | number): Integer {
  return { kind: "integer", type, value: BigInt(value) };
}

export function byteList(text: string): List {
  const items = Array.from(Buffer.from(text), (byte) => integer("uint8", byte));
  return { kind: "list", type: BYTES, items };
}

export function labelMap(labels: Labels): GoMap {
  const entries = new Map<string, Value>();
  for (const { name, value } of labels) entries.set(name, value);
  return { kind: "map", type: "map[string]string", entries, zero: "", depth: 0 };
}

export function sampleValue(value: number | Histogram): Value {
  if (typeof value === "number") return value;
  const numbers = (items: readonly number[]): List => ({
    kind: "list",
    type: "[]float64",
    items: [...items],
  });
  const fields = new Map<string, Value>([
    ["Schema", integer("int32", value.schema)],
    ["ZeroThreshold", value.zeroThreshold],
    ["ZeroCount", value.zeroCount],
    ["Count", value.count],
    ["Sum", value.sum],
    ["PositiveBuckets", numbers(value.positiveBuckets)],
    ["NegativeBuckets", numbers(value.negativeBuckets)],
    ["CustomValues", numbers(value.customValues)],
  ]);
  let text: string | undefined;
  const type = "*histogram.FloatHistogram";
  return {
    kind: "struct",
    type,
    fields,
    text: () => (text ??= histogramText({ ...value, isFloat: true })),
  };
}

export function typeName(value: Value): string {
  switch (typeof value) {
    case "string":
      return "string";
    case "number":
      return "float64";
    case "bigint":
      return "int";
    case "boolean":
      return "bool";
    case "undefined":
      return "<nil>";
    default:
      return value.type;
  }
}

/** A string, float, integer or boolean without its named type; otherwise undefined. */
export function basicOf(value: Value): string | number | bigint | boolean | undefined {
  if (typeof value !== "object") return value;
  if (value.kind === "html") return value.text;
  return value.kind === "integer" && !value.type.startsWith("*") ? value.value : undefined;
}

/** What the value's String method returns, if it has one. */
export function stringerText(value: Value): string | undefined {
  if (typeof value !== "object") return undefined;
  if (value.kind === "time") return timeString(value.ns);
  if (value.kind === "struct") return value.text?.();
  if (value.kind !== "integer") return undefined;
  if (value.type.endsWith(DURATION)) return durationString(value.value);
  if (value.type === "time.Month") return MONTHS[Number(value.value) - 1];
  return value.type === "time.Weekday" ? WEEKDAYS[Number(value.value)] : undefined;
}

export function isTrue(value: Value): boolean {
  if (typeof value === "number") return value !== 0;
  if (typeof value !== "object") return Boolean(value);
  if (value.kind === "map") return value.entries.size > 0;
  if (value.kind === "list") return value.items.length > 0;
  return Boolean(basicOf(value) ?? true);
}
