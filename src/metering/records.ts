/** The objects of docs/internals/formats/metering.md. */
import * as z from "zod";
import { OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { readStored, type Stored, updateStored } from "../usage/stored-json.ts";
import { monthOf } from "./calendar.ts";

export const METERING_FOLDER = "__mimir_cluster/muninn-metering/";
const KEY = /^(\d{4}-\d\d)\/(?:(\d\d)|tenants\/([^/]+))\.json$/;

export function tenantMonthKey(tenant: string, month: string): string {
  return `${METERING_FOLDER}${month}/tenants/${tenant}.json`;
}

export function trafficDayKey(day: string): string {
  return `${METERING_FOLDER}${monthOf(day)}/${day.slice(8)}.json`;
}

/** Undefined for an object that is not ours. */
export function parseKey(key: string): { day?: string; tenant?: string } | undefined {
  const [, month, day, tenant] = KEY.exec(key.slice(METERING_FOLDER.length)) ?? [];
  if (day !== undefined) return { day: `${month}-${day}` };
  return tenant === undefined ? undefined : { tenant };
}

/** A stretch of a day, and the samples that one block, or the shards of one, had in it. */
export interface Span {
  /** A digest of the external labels; "" without any. */
  readonly stream: string;
  readonly from_ms: number;
  readonly until_ms: number;
  readonly samples: number;
  /** One of the block's `compaction.sources`, by which its successors are recognized. */
  readonly source: string;
}

export type DayState = "open" | "final" | "estimate";

export interface StoredDay {
  readonly state: DayState;
  /** When it became final or, while it is open, since when it only waits for that. */
  readonly since_ms?: number | undefined;
  readonly series: number;
  readonly bytes?: number | undefined;
  readonly spans: readonly Span[];
}

export interface TenantMonth {
  readonly version: 1;
  readonly days: Readonly<Record<string, StoredDay>>;
}

export interface Rejections {
  reason: string;
  pushes: number;
  samples: number;
}

export interface TenantTraffic {
  tenant: string;
  queries: number;
  cpu_ms: number;
  samples: number;
  chunk_bytes: number;
  rejections: Rejections[];
}

export interface TrafficDay {
  readonly version: 1;
  /** The last batch that each run of a process has added. */
  readonly batches: readonly (readonly [run: string, sequence: number])[];
  readonly tenants: readonly TenantTraffic[];
}

const amount = z.number();

export const TENANT_MONTH: z.ZodType<TenantMonth> = z.object({
  version: z.literal(1),
  days: z.record(
    z.iso.date(),
    z.object({
      state: z.enum(["open", "final", "estimate"]),
      since_ms: amount.optional(),
      series: amount,
      bytes: amount.optional(),
      spans: z.array(
        z.object({
          stream: z.string(),
          from_ms: amount,
          until_ms: amount,
          samples: amount,
          source: z.string(),
        }),
      ),
    }),
  ),
});

export const TENANT_TRAFFIC: z.ZodType<TenantTraffic> = z.object({
  tenant: z.string(),
  queries: amount,
  cpu_ms: amount,
  samples: amount,
  chunk_bytes: amount,
  rejections: z.array(z.object({ reason: z.string(), pushes: amount, samples: amount })),
});

export const TRAFFIC_DAY: z.ZodType<TrafficDay> = z.object({
  version: z.literal(1),
  batches: z.array(z.tuple([z.string(), amount])),
  tenants: z.array(TENANT_TRAFFIC),
});

export async function readRecord<Value>(
  bucket: Bucket,
  key: string,
  schema: z.ZodType<Value>,
  signal: AbortSignal,
): Promise<Value | undefined> {
  return intact(key, await readStored(bucket, key, schema, signal));
}

/** `change` may be called again, and returns undefined to leave the object as it is. */
export async function updateRecord<Value>(
  bucket: Bucket,
  key: string,
  schema: z.ZodType<Value>,
  signal: AbortSignal,
  change: (old: Value | undefined) => Value | undefined,
): Promise<void> {
  await updateStored(bucket, key, schema, signal, (stored) => change(intact(key, stored)));
}

/** A corrupt record is not replaced, because its successor would show too little without saying so. */
function intact<Value>(key: string, stored: Stored<Value>): Value | undefined {
  if (stored.kind !== "corrupt") return stored.kind === "valid" ? stored.value : undefined;
  throw new OpError(
    "corruption",
    `the usage record ${key} is corrupt: restore it from a backup, or delete it and lose its figures`,
  );
}
