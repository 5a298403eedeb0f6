import type { Work } from "../base/work.ts";
import type { HeadGauges } from "./metrics.ts";
import type { Tenant } from "./tenants.ts";

/** All heads together. Times are undefined while they are empty. */
export function* headGauges(tenants: Iterable<Pick<Tenant, "head">>): Work<HeadGauges> {
  const sum = { series: 0, symbolTableBytes: 0, headMemoryBytes: 0, pendingChunkBytes: 0 };
  let minTimeMs: number | undefined;
  let maxTimeMs: number | undefined;
  for (const { head } of tenants) {
    yield;
    const { stats } = head;
    sum.series += stats.countedSeries;
    sum.symbolTableBytes += stats.symbolTableBytes;
    sum.headMemoryBytes += stats.memoryBytes;
    sum.pendingChunkBytes += head.files.pendingBytes;
    if (stats.minTimeMs !== undefined) {
      minTimeMs = Math.min(minTimeMs ?? stats.minTimeMs, stats.minTimeMs);
    }
    if (stats.maxTimeMs !== undefined) {
      maxTimeMs = Math.max(maxTimeMs ?? stats.maxTimeMs, stats.maxTimeMs);
    }
  }
  return { ...sum, minTimeMs, maxTimeMs };
}
