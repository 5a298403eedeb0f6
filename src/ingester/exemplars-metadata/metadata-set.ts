import { isSameMetadata, type MetricMetadata } from "../../model/exemplars-metadata.ts";
import type { MetadataLimit } from "../../rpc/exemplars-metadata.ts";

export interface StoredMetadata extends MetricMetadata {
  /** When it was last pushed. */
  seenAtMs: number;
  /** The time of its last WAL record. */
  loggedAtMs: number;
}

/** Infinity: unlimited. */
export interface MetadataRoom {
  readonly metricsMax: number;
  readonly perMetricMax: number;
  readonly sizeMaxBytes: number;
}

/** Heap used by an entry apart from its text. */
const OVERHEAD_BYTES = 250;

function sizeOf({ metricFamily, type, help, unit }: MetricMetadata): number {
  return OVERHEAD_BYTES + metricFamily.length + type.length + help.length + unit.length;
}

/** The metadata of one tenant. */
export class MetadataSet {
  /** The lists are replaced, never changed, so that readers can pause. */
  readonly #byMetric = new Map<string, readonly StoredMetadata[]>();
  count = 0;
  sizeBytes = 0;

  metrics(): string[] {
    return [...this.#byMetric.keys()];
  }

  of(metric: string): readonly StoredMetadata[] {
    return this.#byMetric.get(metric) ?? [];
  }

  /** The entry, new or known, or the limit that leaves no room for it. */
  add(
    metadata: MetricMetadata,
    seenAtMs: number,
    room: MetadataRoom,
  ): StoredMetadata | MetadataLimit {
    const { metricFamily, type, help, unit } = metadata;
    const entries = this.of(metricFamily);
    const known = entries.find((one) => isSameMetadata(one, metadata));
    if (known !== undefined) {
      known.seenAtMs = Math.max(known.seenAtMs, seenAtMs);
      return known;
    }
    if (entries.length === 0 && this.#byMetric.size >= room.metricsMax) {
      return "max-metadata-per-user";
    }
    if (entries.length >= room.perMetricMax) return "max-metadata-per-metric";
    if (this.sizeBytes + sizeOf(metadata) > room.sizeMaxBytes) return "ingester-max-metadata-size";
    const entry = { metricFamily, type, help, unit, seenAtMs, loggedAtMs: -Infinity };
    this.#byMetric.set(metricFamily, entries.concat(entry));
    this.count++;
    this.sizeBytes += sizeOf(entry);
    return entry;
  }

  expire(metric: string, seenBeforeMs: number): void {
    const entries = this.of(metric);
    const expired = entries.filter(({ seenAtMs }) => seenAtMs < seenBeforeMs);
    if (expired.length === 0) return;
    this.count -= expired.length;
    for (const entry of expired) this.sizeBytes -= sizeOf(entry);
    const kept = entries.filter(({ seenAtMs }) => seenAtMs >= seenBeforeMs);
    if (kept.length === 0) this.#byMetric.delete(metric);
    else this.#byMetric.set(metric, kept);
  }
}
