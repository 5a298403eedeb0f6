/** Reads the records of a range of days into one row for each tenant and day, and sums those by month. */
import { maxOf } from "../base/arrays.ts";
import { OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { daysBetween, monthOf } from "./calendar.ts";
import { samplesOf } from "./count-day.ts";
import {
  type DayState,
  METERING_FOLDER,
  parseKey,
  type Rejections,
  readRecord,
  TENANT_MONTH,
  TRAFFIC_DAY,
} from "./records.ts";

/** Two months of 3,000 tenants. */
const ROWS_MAX = 200_000;
const REQUESTS_MAX = 8;

export interface UsageQuery {
  /** Days; both are included. */
  readonly start: string;
  readonly end: string;
  readonly isWanted: (tenant: string) => boolean;
}

/** As in the JSON. null: not known. */
export interface UsageFigures {
  tenant: string;
  state: DayState;
  samples: number | null;
  series: number | null;
  bucket_bytes: number | null;
  queries: number;
  query_cpu_seconds: number;
  query_samples: number;
  query_bytes: number;
  rejected_samples: number;
}

export interface UsageDay extends UsageFigures {
  day: string;
  final_since: string | null;
  rejections: readonly Rejections[];
}

export interface UsageMonth extends UsageFigures {
  month: string;
}

/** Sorted by day and tenant. Rejects if the bucket does, or if a record is corrupt. */
export async function readUsage(
  bucket: Bucket,
  { start, end, isWanted }: UsageQuery,
  signal: AbortSignal,
): Promise<UsageDay[]> {
  const rows = new Map<string, UsageDay>();
  const isAsked = (day: string): boolean => day >= start && day <= end;
  const rowOf = (day: string, tenant: string): UsageDay => {
    const row = rows.getOrInsertComputed(`${day} ${tenant}`, () => emptyDay(day, tenant));
    if (rows.size <= ROWS_MAX) return row;
    const message = `the report has over ${ROWS_MAX} rows: choose one tenant, or fewer days with start and end`;
    throw new OpError("bad-request", message);
  };
  /** By tenant. */
  const lastFinal = new Map<string, string>();
  const read = async (key: string): Promise<void> => {
    const { day, tenant } = parseKey(key) ?? {};
    if (day !== undefined && isAsked(day)) {
      for (const one of (await readRecord(bucket, key, TRAFFIC_DAY, signal))?.tenants ?? []) {
        if (!isWanted(one.tenant)) continue;
        Object.assign(rowOf(day, one.tenant), {
          queries: one.queries,
          query_cpu_seconds: one.cpu_ms / 1000,
          query_samples: one.samples,
          query_bytes: one.chunk_bytes,
          rejected_samples: one.rejections.reduce((sum, { samples }) => sum + samples, 0),
          rejections: one.rejections.toSorted((a, b) => (a.reason < b.reason ? -1 : 1)),
        });
      }
    } else if (tenant !== undefined && isWanted(tenant)) {
      const { days = {} } = (await readRecord(bucket, key, TENANT_MONTH, signal)) ?? {};
      for (const [name, one] of Object.entries(days)) {
        const isFinal = one.state === "final";
        if (isFinal && name > (lastFinal.get(tenant) ?? "")) lastFinal.set(tenant, name);
        if (!isAsked(name)) continue;
        Object.assign(rowOf(name, tenant), {
          state: one.state,
          final_since: isFinal ? new Date(one.since_ms ?? 0).toISOString() : null,
          samples: samplesOf(one),
          series: one.series,
          bucket_bytes: one.bytes ?? null,
        });
      }
    }
  };
  for (const month of new Set(daysBetween(start, end).map(monthOf))) {
    const listing = bucket.list(`${METERING_FOLDER}${month}/`, { signal });
    await mapConcurrently(await Array.fromAsync(listing, ({ key }) => key), REQUESTS_MAX, read);
  }
  return [...rows.keys()].sort().map((key) => {
    const row = rows.get(key) as UsageDay;
    // A compactor has counted a later day to its end, and found no block for this one.
    const isEmpty = row.samples === null && row.day < (lastFinal.get(row.tenant) ?? "");
    return isEmpty ? { ...row, state: "final", samples: 0, series: 0 } : row;
  });
}

/** Series are those of the busiest day, and bytes the mean of the days that have them. Newest month first. */
export function monthsOf(days: readonly UsageDay[]): UsageMonth[] {
  const groups = Map.groupBy(days, ({ day, tenant }) => `${monthOf(day)} ${tenant}`);
  const months = [...groups.keys()].sort().map((key): UsageMonth => {
    const rows = groups.get(key) ?? [];
    const known = (name: Exclude<keyof UsageFigures, "tenant" | "state">): number[] =>
      rows.flatMap((row) => row[name] ?? []);
    const sum = (name: Parameters<typeof known>[0]): number =>
      known(name).reduce((total, one) => total + one, 0);
    const has = (state: DayState): boolean => rows.some((row) => row.state === state);
    const [isCounted, sizes] = [known("samples").length > 0, known("bucket_bytes").length];
    return {
      month: monthOf(key),
      tenant: key.slice("2026-03 ".length),
      state: has("open") ? "open" : has("estimate") ? "estimate" : "final",
      samples: isCounted ? sum("samples") : null,
      series: isCounted ? maxOf(known("series")) : null,
      bucket_bytes: sizes > 0 ? Math.round(sum("bucket_bytes") / sizes) : null,
      queries: sum("queries"),
      query_cpu_seconds: Math.round(sum("query_cpu_seconds") * 1000) / 1000,
      query_samples: sum("query_samples"),
      query_bytes: sum("query_bytes"),
      rejected_samples: sum("rejected_samples"),
    };
  });
  return months.sort((a, b) => b.month.localeCompare(a.month));
}

function emptyDay(day: string, tenant: string): UsageDay {
  return {
    day,
    tenant,
    state: "open",
    final_since: null,
    samples: null,
    series: null,
    bucket_bytes: null,
    queries: 0,
    query_cpu_seconds: 0,
    query_samples: 0,
    query_bytes: 0,
    rejected_samples: 0,
    rejections: [],
  };
}
