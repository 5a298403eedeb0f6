/** Wraps encoded JSON in the Prometheus API envelope without parsing it again. */
import { Buffer } from "node:buffer";
import type { Work } from "../base/work.ts";

const HEAD = Buffer.from('{"status":"success","data":');
const TAIL = Buffer.from("}");

export interface ResponseAnnotations {
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
}

export const NO_ANNOTATIONS: ResponseAnnotations = { warnings: [], infos: [] };
export const TRUNCATED = "results truncated due to limit";

/** Consecutive fragments of JSON, so that wrapping a large result does not copy it. */
export type JsonParts = readonly Uint8Array[];

export function success(
  data: JsonParts | string,
  { warnings, infos }: ResponseAnnotations,
): JsonParts {
  const parts = [HEAD, ...(typeof data === "string" ? [Buffer.from(data)] : data)];
  if (warnings.length > 0) parts.push(Buffer.from(`,"warnings":${JSON.stringify(warnings)}`));
  if (infos.length > 0) parts.push(Buffer.from(`,"infos":${JSON.stringify(infos)}`));
  parts.push(TAIL);
  return parts;
}

/** Appends a member to a JSON object. */
export function withMember(object: JsonParts, name: string, value: unknown): JsonParts {
  const member = `,${JSON.stringify(name)}:${JSON.stringify(value)}}`;
  const last = object.at(-1)!;
  return [...object.slice(0, -1), last.subarray(0, last.length - 1), Buffer.from(member)];
}

const LIST_START = Buffer.from('"result":[{');
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN = 0x7b;
const CLOSE = 0x7d;
const LIST_END = 0x5d;
const STEP_BYTES = 128 * 1024;

/** The first `limit` series of a vector or matrix; undefined if nothing would be cut. */
export function* firstSeries(data: Uint8Array, limit: number): Work<JsonParts | undefined> {
  const listStart = Buffer.from(data.buffer, data.byteOffset, data.byteLength).indexOf(LIST_START);
  if (listStart < 0) return undefined;
  let depth = 0;
  let complete = 0;
  let inString = false;
  let stepEnd = STEP_BYTES;
  for (let i = listStart + LIST_START.length - 1; i < data.length; i++) {
    if (i >= stepEnd) {
      stepEnd += STEP_BYTES;
      yield;
    }
    const byte = data[i];
    if (byte === QUOTE) inString = !inString;
    if (inString) {
      if (byte === BACKSLASH) i++;
    } else if (byte === OPEN) {
      if (complete === limit) return cutBefore(data, i);
      depth++;
    } else if (byte === CLOSE) {
      if (--depth === 0) complete++;
    } else if (byte === LIST_END && depth === 0) {
      return undefined;
    }
  }
  return undefined;
}

/** `at`: the first byte of the first dropped series, after a comma. */
function cutBefore(data: Uint8Array, at: number): JsonParts {
  return [data.subarray(0, at - 1), Buffer.from("]}")];
}

/** Extra fields for a JSON response that has no envelope for warnings. */
export function estimateMark(warnings: readonly string[]): object {
  return warnings.length === 0 ? {} : { estimated: true, warnings };
}
