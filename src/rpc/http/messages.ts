/** What the JSON messages of all calls share: schemas, parsing, and the body of an error. */

import * as z from "zod";
import { OpError } from "../../base/errors.ts";
import { tryParseJson } from "../../base/parse-json.ts";
import { QUERY_SHARDS_MAX } from "../../storage/series-shard.ts";

export const count = z.int().nonnegative();
export const texts = z.array(z.string());
export const base64 = z.string().transform((text) => Buffer.from(text, "base64"));

export const matcher = z.object({
  type: z.enum(["=", "!=", "=~", "!~"]),
  name: z.string(),
  value: z.string(),
});

export const queryShard = z
  .object({ index: count, count: count.min(1).max(QUERY_SHARDS_MAX) })
  .refine((shard) => shard.index < shard.count && Number.isInteger(Math.log2(shard.count)));

const failure = z.object({
  code: z.string().regex(/^[a-z0-9-]{1,64}$/),
  message: z.string(),
  data: z.record(z.string(), z.unknown()).default({}),
});

export type Failure = z.infer<typeof failure>;

/** There may be a million strings, so a plain loop checks them instead of a schema. */
export function stringsOf(value: unknown): string[] {
  if (isStrings(value)) return value;
  throw malformed("response", "an array of strings is expected");
}

/** Data that JSON cannot represent (functions, cycles) is dropped. */
export function encodeFailure({ code, message, data }: Failure): string {
  try {
    return JSON.stringify({ code, message, data }, withoutBigInts);
  } catch {
    return JSON.stringify({ code, message });
  }
}

/** Undefined if the body is not an RPC error, for example a proxy's. */
export function decodeFailure(body: Buffer): Failure | undefined {
  return failure.safeParse(tryParseJson(body.toString("utf8"))).data;
}

function withoutBigInts(_key: string, value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((text) => typeof text === "string");
}

type Side = "request" | "response";

export function parsed<Value>(side: Side, schema: z.ZodType<Value>, body: Buffer): Value {
  const result = schema.safeParse(json(side, body));
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  throw malformed(side, `${issue?.path.join(".")}: ${issue?.message}`);
}

function json(side: Side, body: Buffer): unknown {
  try {
    return JSON.parse(body.toString("utf8"));
  } catch (error) {
    throw malformed(side, `it is not JSON: ${(error as Error).message.slice(0, 200)}`);
  }
}

export function malformed(side: Side, message: string): OpError {
  return side === "request"
    ? new OpError(
        "rpc-malformed-request",
        `the request of the other member is malformed: ${message}`,
      )
    : new OpError("rpc-malformed-answer", `the response is malformed: ${message}`);
}

export const labelPolicy = z.array(z.array(z.array(matcher)));
