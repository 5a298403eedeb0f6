/**
 * The blocks that an ingester has removed from its disk. It publishes this before each removal, so queriers need not infer it from clocks,
 * settings or the bucket, which may all have changed since.
 */
import { maxOf } from "../base/arrays.ts";
import { mayHoldTenant, tenantFilter } from "./tenant-filter.ts";

/** A false positive costs only reads from the bucket. */
const FILTER_BYTES = 32;
/** Only the last group grows, so the first one expires and no filter fills up over time. */
const GROUPS_MAX = 2;

interface Group {
  readonly untilMs: number;
  readonly tenantFilter: string;
}

export interface Dropped {
  /** Samples before this may be gone, of any tenant. */
  readonly untilMs: number;
  /** Later times for deleted tenants. */
  readonly groups: readonly Group[];
}

export function droppedBy(untilMs: number, tenant?: string): Dropped {
  const timeMs = Math.min(Math.max(0, Math.ceil(untilMs)), Number.MAX_SAFE_INTEGER);
  if (tenant === undefined) return { untilMs: timeMs, groups: [] };
  const filter = tenantFilter(new Set([tenant]), FILTER_BYTES, FILTER_BYTES);
  return { untilMs: 0, groups: [{ untilMs: timeMs, tenantFilter: filter }] };
}

/** Without a tenant: the time that holds for all. */
export function droppedUntilMs(dropped: Dropped, tenant?: string): number {
  return Math.max(dropped.untilMs, tenant === undefined ? 0 : deletedUntilMs(dropped, tenant));
}

export function deletedUntilMs({ groups }: Dropped, tenant: string): number {
  const own = groups.filter((group) => mayHoldTenant(group.tenantFilter, tenant));
  return maxOf(own.map(({ untilMs }) => untilMs));
}

export function mergeDropped(all: readonly (Dropped | undefined)[]): Dropped {
  const known = all.filter((one) => one !== undefined);
  const untilMs = Math.max(0, maxOf(known.map((one) => one.untilMs)));
  const live = known.flatMap((one) => one.groups).filter((group) => group.untilMs > untilMs);
  const groups = [...new Map(live.map((group) => [groupText(group), group])).values()];
  const rest = groups.splice(GROUPS_MAX - 1);
  return { untilMs, groups: rest.length === 0 ? groups : [...groups, rest.reduce(joined)] };
}

function joined(left: Group, right: Group): Group {
  const other = Buffer.from(right.tenantFilter, "base64url");
  const bytes = Buffer.from(left.tenantFilter, "base64url");
  for (const [at, byte] of bytes.entries()) bytes[at] = byte | (other[at] ?? 0);
  return {
    untilMs: Math.max(left.untilMs, right.untilMs),
    tenantFilter: bytes.toString("base64url"),
  };
}

function groupText({ untilMs, tenantFilter }: Group): string {
  return `${untilMs} ${tenantFilter}`;
}

/** "UNTIL,UNTIL FILTER,UNTIL FILTER" */
export function droppedText({ untilMs, groups }: Dropped): string {
  return [untilMs, ...groups.map(groupText)].join();
}

export function parseDropped(text: string): Dropped | undefined {
  if (!/^\d{1,16}(,\d{1,16} [\w-]{43})*$/.test(text)) return undefined;
  const [first, ...rest] = text.split(",");
  const groups = rest.map((part) => {
    const [time, filter = ""] = part.split(" ");
    return { untilMs: Number(time), tenantFilter: filter };
  });
  return { untilMs: Number(first), groups };
}
