import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import { TimeSlices } from "../base/time-slices.ts";
import type { Exemplar, MetricMetadata } from "../model/extras.ts";
import type { Limits } from "../model/limits.ts";
import type { BatchOutcome, SendBatch } from "../replication/push/extras.ts";
import { hashText } from "../ring/hash-text.ts";
import { BATCH_TYPE, BatchWriter } from "../wire/extras-batch.ts";
import { RecentMetadata } from "./extras-recent.ts";
import type { ExtrasOutcome, ExtrasStore, PushedExemplar, PushedExtras } from "./extras-store.ts";
import { checkMetadata, ExemplarValidator, Rejections } from "./extras-validation.ts";
import { type ExtrasWriterMetrics, newExtrasWriterMetrics } from "./metrics.ts";

export interface ExtrasWriterDependencies {
  readonly send: SendBatch;
  readonly clock: Clock;
  readonly registry: Registry;
  /** The ingesters' `metadata_retain_period`; 0: unlimited. */
  readonly metadataRetentionMs: number;
}

/** A batch takes a few milliseconds here and in an ingester. Larger pushes are sent in several. */
const BATCH_ITEMS_MAX = 2000;
const BATCH_BYTES_MAX = 1024 * 1024;
/** Shorter than the minute after which Prometheus sends its metadata again. */
const RECENT_MS_MAX = 30_000;

interface Push {
  readonly tenant: string;
  readonly limits: Limits;
  readonly rejections: Rejections;
}

interface Valid<Item> {
  readonly item: Item;
  readonly token: number;
  readonly sizeBytes: number;
}

export class ExtrasWriter implements ExtrasStore {
  readonly #deps: ExtrasWriterDependencies;
  readonly #recent: RecentMetadata;
  readonly #metrics: ExtrasWriterMetrics;

  constructor(deps: ExtrasWriterDependencies) {
    this.#deps = deps;
    const ttlMs = Math.min(RECENT_MS_MAX, (deps.metadataRetentionMs || Infinity) / 4);
    this.#recent = new RecentMetadata(deps.clock, ttlMs);
    this.#metrics = newExtrasWriterMetrics(deps.registry);
  }

  async store(tenant: string, limits: Limits, extras: PushedExtras): Promise<ExtrasOutcome> {
    const push = { tenant, limits, rejections: new Rejections() };
    const areDisabled = limits.maxGlobalExemplarsPerUser === 0;
    const [exemplarsWritten, metadata] = await Promise.all([
      this.#storeExemplars(push, areDisabled ? [] : extras.exemplars),
      this.#storeMetadata(push, extras.metadata),
    ]);
    const { discarded } = push.rejections;
    if (areDisabled && extras.exemplars.length > 0) {
      const count = extras.exemplars.length;
      discarded.push({ kind: "exemplars", reason: "exemplars_disabled", count });
    }
    if (metadata.unsupported > 0) {
      const count = metadata.unsupported;
      discarded.push({ kind: "metadata", reason: "metadata_not_supported", count });
    }
    const refusals = push.rejections.refusals(limits);
    return { exemplarsWritten, metadataWritten: metadata.written, refusals, discarded };
  }

  async #storeExemplars(push: Push, pushed: readonly PushedExemplar[]): Promise<number> {
    const { limits, rejections } = push;
    const validator = new ExemplarValidator(limits, this.#deps.clock.nowMs(), rejections);
    const check = (one: PushedExemplar): Valid<Exemplar> | undefined => {
      const item = validator.check(one);
      return item && { item, token: one.token, sizeBytes: item.series.length };
    };
    let written = 0;
    await this.#inBatches(pushed, check, async (batch) => {
      const { unsupported } = await this.#send(push, "exemplars", batch, (writer, item) =>
        writer.exemplar(item),
      );
      for (const at of unsupported) rejections.add("exemplars-not-supported", batch[at]!.item);
      written += batch.length - unsupported.size;
    });
    return written;
  }

  async #storeMetadata(
    push: Push,
    pushed: readonly MetricMetadata[],
  ): Promise<{ written: number; unsupported: number }> {
    const { tenant, limits, rejections } = push;
    const check = (
      entry: MetricMetadata,
    ): (Valid<MetricMetadata> & { readonly entry: MetricMetadata }) | undefined => {
      const item = checkMetadata(entry, limits, rejections);
      if (item === undefined) return undefined;
      if (item !== entry) this.#metrics.truncated.inc();
      const sizeBytes = item.metricFamily.length + item.help.length + item.unit.length;
      return { item, entry, token: hashText(item.metricFamily, hashText(tenant)), sizeBytes };
    };
    const counts = { written: 0, unsupported: 0 };
    // The cache is searched in slices too.
    const slices = new TimeSlices(this.#deps.clock);
    for (let from = 0; from < pushed.length; from += BATCH_ITEMS_MAX) {
      if (slices.isOver) await slices.next();
      const entries = pushed.slice(from, from + BATCH_ITEMS_MAX);
      const misses = this.#recent.misses(tenant, entries);
      counts.written += entries.length - misses.length;
      await this.#inBatches(misses, check, async (batch) => {
        const outcome = await this.#send(push, "metadata", batch, (writer, item) =>
          writer.metadata(item),
        );
        for (const [at, { entry }] of batch.entries()) {
          const reason = outcome.rejected.get(at);
          if (reason !== undefined) rejections.add(reason, entry);
          else if (outcome.unsupported.has(at)) counts.unsupported++;
          else {
            this.#recent.add(tenant, entry);
            counts.written++;
          }
        }
      });
    }
    return counts;
  }

  async #inBatches<Pushed, Checked extends Valid<unknown>>(
    pushed: readonly Pushed[],
    check: (one: Pushed) => Checked | undefined,
    store: (batch: readonly Checked[]) => Promise<void>,
  ): Promise<void> {
    const slices = new TimeSlices(this.#deps.clock);
    for (let at = 0; at < pushed.length; ) {
      if (slices.isOver) await slices.next();
      const batch: Checked[] = [];
      const end = Math.min(pushed.length, at + BATCH_ITEMS_MAX);
      for (let sizeBytes = 0; at < end && sizeBytes < BATCH_BYTES_MAX; at++) {
        const checked = check(pushed[at] as Pushed);
        if (checked === undefined) continue;
        batch.push(checked);
        sizeBytes += checked.sizeBytes;
      }
      if (batch.length > 0) await store(batch);
    }
  }

  async #send<Item>(
    { tenant, limits }: Push,
    kind: keyof typeof BATCH_TYPE,
    batch: readonly Valid<Item>[],
    write: (writer: BatchWriter, item: Item) => void,
  ): Promise<BatchOutcome> {
    const outcome = await this.#deps.send({
      tenant,
      shardSize: limits.ingestionTenantShardSize,
      tokens: Uint32Array.from(batch, ({ token }) => token),
      isOptional: kind === "metadata",
      encode: (items) => {
        const writer = new BatchWriter();
        writer.byte(BATCH_TYPE[kind]);
        for (const at of items ?? batch.keys()) write(writer, batch[at]!.item);
        return writer.written;
      },
    });
    if (outcome.skippedCopies > 0) this.#metrics.skipped.inc({ kind }, outcome.skippedCopies);
    return outcome;
  }
}
