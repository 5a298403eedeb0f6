/** Answers a ruler's question which samples have arrived lately. */
import type { Clock } from "../base/clock.ts";
import { inclusive } from "../base/time-range.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import type { ArrivalsRequest, ArrivalsResponse } from "../rpc/calls/arrivals.ts";
import type { Tenants } from "./tenants.ts";

/** The clock may have been set by this much since a block was cut. */
const CLOCK_MARGIN_MS = 10 * 60_000;

export function arrivalsOf(
  tenants: Pick<Tenants, "arrivals" | "getLive">,
  name: string,
  { withinMs }: ArrivalsRequest,
  clock: Clock,
): ArrivalsResponse {
  const log = tenants.arrivals.of(name, withinMs);
  const tenant = tenants.getLive(name);
  if (tenant === undefined || log.sinceMs <= log.nowMs - withinMs) return { ...log, held: [] };
  // A block that was cut before the time in question has no sample that arrived in it.
  const cutSinceMs = clock.nowMs() - withinMs - CLOCK_MARGIN_MS;
  const held = tenant.blocks.metas
    .filter(({ ulid }) => ulidTimeMs(ulid) >= cutSinceMs)
    .map(inclusive);
  const { minTimeMs, maxTimeMs } = tenant.head.stats;
  if (minTimeMs !== undefined && maxTimeMs !== undefined) held.push({ minTimeMs, maxTimeMs });
  return { ...log, held };
}
