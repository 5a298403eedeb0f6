/** Finds the samples around stale markers that have not been stored yet. */
import { maxOf, minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import type { TimeSlicer } from "../base/time-slicer.ts";
import type { MarkerLookup, Predecessor } from "../rpc/calls/markers.ts";
import { SamplesById } from "./failover/samples-by-id.ts";
import type { Tenant } from "./tenants.ts";

/** Only a flush, an early cut or repair puts samples this recent into a block. */
const RECENT_MS = 3_600_000;

export class MarkerReads {
  readonly #samples: SamplesById;

  constructor(clock: Clock, slicer: TimeSlicer) {
    this.#samples = new SamplesById(clock, slicer);
  }

  dropIdle(): void {
    this.#samples.dropIdle();
  }

  /** See MarkerReader. A marker that follows all of its series' samples, as most do, costs no read of chunks. */
  async predecessors(
    tenant: Tenant | undefined,
    { markers, lookbackMs }: MarkerLookup,
  ): Promise<(Predecessor | null)[]> {
    const found = markers.map((): Predecessor | null => null);
    if (tenant === undefined) return found;
    const { head, blocks } = tenant;
    const lateMs = head.scan.reader.lateTimesBefore(
      new Uint8Array(Uint32Array.from(markers.flatMap(({ id }) => id)).buffer),
      Float64Array.from(markers, ({ timeMs }) => timeMs),
    );
    const { endMs } = blocks;
    const recentMs = Math.max(endMs, head.maxTimeMs ?? -Infinity) - RECENT_MS;
    const open = markers
      .map((marker, at) => ({ ...marker, at, isRecent: marker.timeMs > recentMs }))
      .filter(
        ({ timeMs, at, isRecent }) => !Number.isNaN(lateMs[at]) || (isRecent && timeMs < endMs),
      );
    // A lookup in a block indexes all of its series first, which is too much for each marker of a backlog.
    for (const [readsBlocks, some] of Map.groupBy(open, ({ isRecent }) => isRecent)) {
      const lookups = Array.from(Map.groupBy(some, ({ id }) => id.join()).values(), (own) => ({
        id: own[0]?.id ?? [],
        minTimeMs: minOf(own.map(({ timeMs }) => timeMs)) - lookbackMs,
        maxTimeMs: maxOf(own.map(({ timeMs }) => timeMs)) + lookbackMs,
        own,
      }));
      await this.#samples.read(
        tenant,
        lookups,
        ({ own }, { times }) => {
          for (const { timeMs, at } of own) {
            const next = times.findIndex((one) => one > timeMs);
            const [beforeMs = -Infinity, afterMs = Infinity] = [times[next - 1], times[next]];
            if (afterMs - beforeMs > lookbackMs) continue;
            found[at] = { timeMs: beforeMs, isLate: (lateMs[at] as number) >= beforeMs };
          }
        },
        readsBlocks,
      );
    }
    return found;
  }
}
