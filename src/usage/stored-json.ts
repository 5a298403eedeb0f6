/** Reads and conditionally rewrites the JSON objects of docs/internals/formats/metric-usage.md. */

import { Buffer } from "node:buffer";
import type * as z from "zod";
import { tryParseJson } from "../base/parse-json.ts";
import type { Bucket } from "../objstore/bucket.ts";

export const VERSION = 1;
const OBJECT_BYTES_MAX = 16 << 20;
const ATTEMPTS_MAX = 5;

export type Stored<Value> =
  | { readonly kind: "missing"; readonly etag?: undefined }
  | { readonly kind: "corrupt"; readonly etag: string; readonly modifiedMs: number }
  | {
      readonly kind: "valid";
      readonly etag: string;
      readonly modifiedMs: number;
      readonly value: Value;
    };

/** Rejects for a later version, which must not be overwritten. */
export async function readStored<Value>(
  bucket: Bucket,
  key: string,
  schema: z.ZodType<Value>,
  signal: AbortSignal,
): Promise<Stored<Value>> {
  const attributes = await bucket.attributes(key, signal);
  if (attributes === undefined) return { kind: "missing" };
  if (attributes.sizeBytes > OBJECT_BYTES_MAX) return { kind: "corrupt", ...attributes };
  const bytes = await bucket.get(key, OBJECT_BYTES_MAX, signal);
  if (bytes === undefined) return { kind: "missing" };
  const json = tryParseJson(bytes) as { readonly version?: unknown } | null | undefined;
  const version = Number(json?.version);
  if (version > VERSION) throw new Error(`${key} has version ${version}, from a later release`);
  const { data } = schema.safeParse(json);
  return data === undefined
    ? { kind: "corrupt", ...attributes }
    : { kind: "valid", ...attributes, value: data };
}

/** `change` returns undefined to leave the object as it is. Resolves with whether it was written. */
export async function updateStored<Value>(
  bucket: Bucket,
  key: string,
  schema: z.ZodType<Value>,
  signal: AbortSignal,
  change: (stored: Stored<Value>) => Value | undefined,
): Promise<boolean> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const stored = await readStored(bucket, key, schema, signal);
    const next = change(stored);
    if (next === undefined) return false;
    signal.throwIfAborted();
    if (await bucket.putIf(key, Buffer.from(JSON.stringify(next)), stored.etag)) return true;
  }
  throw new Error(`other members keep changing ${key}`);
}
