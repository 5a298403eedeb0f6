import type { Clock } from "../../base/clock.ts";
import { isSameMetadata, type MetricMetadata } from "../../model/exemplars-metadata.ts";

const SIZE_MAX_BYTES = 32 * 1024 * 1024;
const ENTRY_OVERHEAD_BYTES = 200;
/** The entries of a metric are searched linearly. */
const PER_METRIC_MAX = 32;

/**
 * Metadata that was stored a moment ago: with remote write 2.0 and OTLP every request repeats it. The whole cache is dropped when it
 * is full or older than its TTL, so a hit needs no bookkeeping.
 */
export class RecentMetadata {
  readonly #clock: Clock;
  readonly #ttlMs: number;
  readonly #tenants = new Map<string, Map<string, MetricMetadata[]>>();
  #sizeBytes = 0;
  #untilMs = 0;

  constructor(clock: Clock, ttlMs: number) {
    this.#clock = clock;
    this.#ttlMs = ttlMs;
  }

  /** The entries that have to be stored. */
  misses(tenant: string, entries: readonly MetricMetadata[]): readonly MetricMetadata[] {
    if (this.#clock.monotonicMs() >= this.#untilMs) this.#clear();
    const known = this.#tenants.get(tenant);
    if (known === undefined) return entries;
    return entries.filter(
      (entry) => known.get(entry.metricFamily)?.some((one) => isSameMetadata(one, entry)) !== true,
    );
  }

  add(tenant: string, { metricFamily, type, help, unit }: MetricMetadata): void {
    if (this.#sizeBytes > SIZE_MAX_BYTES) this.#clear();
    const known = this.#tenants.get(tenant) ?? new Map<string, MetricMetadata[]>();
    this.#tenants.set(tenant, known);
    const entry = { metricFamily, type, help, unit };
    const others = known.get(metricFamily) ?? [];
    if (others.length >= PER_METRIC_MAX || others.some((one) => isSameMetadata(one, entry))) return;
    known.set(metricFamily, others.concat(entry));
    this.#sizeBytes += ENTRY_OVERHEAD_BYTES + metricFamily.length + help.length + unit.length;
  }

  #clear(): void {
    this.#tenants.clear();
    this.#sizeBytes = 0;
    this.#untilMs = this.#clock.monotonicMs() + this.#ttlMs;
  }
}
