/** OTLP's KeyValue and AnyValue, and the text that Prometheus makes of a value. */
import { compareText } from "../../base/text-order.ts";
import {
  BYTES,
  FIXED64,
  fieldSet,
  NO_BYTES,
  type ProtoReader,
  type Span,
  VARINT,
} from "./proto-reader.ts";

export interface Attribute {
  readonly key: Span;
  /** The value as text is source[start .. end]. A string is not copied. */
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Arrays and maps within each other. */
export const VALUE_DEPTH_MAX = 32;

/** Attributes, exemplars and quantiles of one resource, scope or data point. Each is an object, however few bytes it has. */
export const PARTS_MAX = 16_384;

export function checkParts(reader: ProtoReader, count: number): void {
  if (count <= PARTS_MAX) return;
  throw reader.malformed(
    `a resource, scope or data point has more than ${PARTS_MAX} attributes, exemplars and quantiles`,
  );
}

const KEY_VALUE_FIELDS = fieldSet(1, 2);
const ANY_VALUE_FIELDS = fieldSet(1, 2, 3, 4, 5, 6, 7);
const STRING_TAG = (1 << 3) | BYTES;

/** The reader stands behind the tag of a KeyValue. */
export function readAttribute(reader: ProtoReader): Attribute {
  const outerEnd = reader.descend();
  let key = NO_BYTES;
  let start = 0;
  let end = 0;
  let source: Uint8Array = reader.bytes;
  while (reader.hasMore) {
    const tag = reader.int32();
    if (tag === ((1 << 3) | BYTES)) key = reader.span();
    else if (tag === ((2 << 3) | BYTES)) {
      const value = reader.span();
      const shortLength = value.end - value.start - 2;
      source = reader.bytes;
      // Nearly every value is a short string and nothing else.
      const isShort = shortLength >= 0 && shortLength < 128;
      if (
        isShort &&
        source[value.start] === STRING_TAG &&
        source[value.start + 1] === shortLength
      ) {
        start = value.start + 2;
        end = value.end;
      } else {
        source = valueText(reader, value);
        start = 0;
        end = source.length;
      }
    } else reader.skip(tag, KEY_VALUE_FIELDS);
  }
  reader.end = outerEnd;
  return { key, source, start, end };
}

export function valueOf({ source, start, end }: Attribute): Uint8Array {
  return source.subarray(start, end);
}

type Value =
  | { readonly type: "string"; readonly bytes: Buffer }
  | { readonly type: "plain" | "json" | "empty"; readonly text: string };

function valueText(reader: ProtoReader, span: Span): Uint8Array {
  const value = readValue(reader, span, 0);
  return value.type === "string" ? value.bytes : Buffer.from(value.text);
}

/** Leaves the reader behind `span`, with the end that it had. */
function readValue(reader: ProtoReader, span: Span, depth: number): Value {
  const outerEnd = reader.end;
  if (depth > VALUE_DEPTH_MAX) {
    throw reader.malformed(`an attribute value is nested more than ${VALUE_DEPTH_MAX} deep`);
  }
  let value: Value = { type: "empty", text: "" };
  for (reader.enter(span); reader.hasMore;) {
    const tag = reader.int32();
    switch (tag) {
      case STRING_TAG:
        value = { type: "string", bytes: reader.slice(reader.span()) };
        break;
      case (2 << 3) | VARINT:
        value = { type: "json", text: String(reader.uint64() !== 0) };
        break;
      case (3 << 3) | VARINT:
        value = { type: "json", text: String(reader.int64()) };
        break;
      case (4 << 3) | FIXED64:
        value = doubleValue(reader.double());
        break;
      case (5 << 3) | BYTES:
        value = { type: "json", text: arrayJson(reader, depth + 1) };
        break;
      case (6 << 3) | BYTES:
        value = { type: "json", text: mapJson(reader, depth + 1) };
        break;
      case (7 << 3) | BYTES:
        value = { type: "plain", text: reader.slice(reader.span()).toString("base64") };
        break;
      default:
        reader.skip(tag, ANY_VALUE_FIELDS);
    }
  }
  reader.end = outerEnd;
  return value;
}

function doubleValue(value: number): Value {
  const text = Object.is(value, -0) ? "-0" : String(value);
  return { type: Number.isFinite(value) ? "json" : "plain", text };
}

function arrayJson(reader: ProtoReader, depth: number): string {
  const items: string[] = [];
  forEachItem(reader, () => items.push(jsonOf(readValue(reader, reader.span(), depth))));
  return `[${items.join(",")}]`;
}

function mapJson(reader: ProtoReader, depth: number): string {
  const entries = new Map<string, string>();
  forEachItem(reader, () => {
    const outerEnd = reader.descend();
    let key = "";
    let json = "null";
    while (reader.hasMore) {
      const tag = reader.int32();
      if (tag === ((1 << 3) | BYTES)) key = reader.text(reader.span());
      else if (tag === ((2 << 3) | BYTES)) json = jsonOf(readValue(reader, reader.span(), depth));
      else reader.skip(tag, KEY_VALUE_FIELDS);
    }
    reader.end = outerEnd;
    entries.set(key, json);
  });
  const sorted = [...entries].sort(([a], [b]) => compareText(a, b));
  return `{${sorted.map(([key, json]) => `${quoted(key)}:${json}`).join(",")}}`;
}

/** ArrayValue and KeyValueList have one repeated field. */
function forEachItem(reader: ProtoReader, read: () => void): void {
  const outerEnd = reader.descend();
  while (reader.hasMore) {
    const tag = reader.int32();
    if (tag === ((1 << 3) | BYTES)) read();
    else reader.skip(tag, fieldSet(1));
  }
  reader.end = outerEnd;
}

function jsonOf(value: Value): string {
  if (value.type === "string") return quoted(value.bytes.toString());
  if (value.type === "empty") return "null";
  return value.type === "json" ? value.text : quoted(value.text);
}

/** As Go's encoding/json, which also escapes what is special in HTML. */
function quoted(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029]/g,
    (special) => `\\u${special.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
