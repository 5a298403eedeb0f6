import type { Registry } from "prom-client";
import { pushAll } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { overlaps } from "../../base/time-range.ts";
import { TimeSlicer } from "../../base/time-slicer.ts";
import { inSteps, type RequestBudget, type Work } from "../../base/work.ts";
import { DeletedIntervals } from "../../blocks/deletions/deleted-intervals.ts";
import type { Exemplar, MetricMetadata } from "../../model/exemplars-metadata.ts";
import type { Limits } from "../../model/limits.ts";
import type { BatchOutcome, SendBatch } from "../../replication/push/exemplars-metadata.ts";
import { hashText } from "../../ring/hash-text.ts";
import { BATCH_TYPE, BatchWriter } from "../../wire/exemplar-metadata-batch.ts";
import type { DeletionLists } from "../deletion-lists.ts";
import {
  type ExemplarMetadataWriterMetrics,
  newExemplarMetadataWriterMetrics,
} from "../metrics.ts";
import { RecentMetadata } from "./recent.ts";
import type {
  ExemplarMetadataOutcome,
  ExemplarMetadataSink,
  PushedExemplar,
  PushedExemplarsAndMetadata,
} from "./sink.ts";
import { checkMetadata, ExemplarValidator, Rejections } from "./validation.ts";

export interface ExemplarMetadataWriterDependencies {
  readonly send: SendBatch;
  readonly clock: Clock;
  readonly registry: Registry;
  readonly slicer?: TimeSlicer | undefined;
  /** Pending and finished ones, since both hide exemplars. */
  readonly deletions: DeletionLists;
  /** The ingesters' `metadata_retain_period`; 0: unlimited. */
  readonly metadataRetentionMs: number;
}

/** A batch takes a few milliseconds here and in an ingester. Larger pushes are sent in several. */
const BATCH_ITEMS_MAX = 2000;
const BATCH_BYTES_MAX = 1024 * 1024;
/** Items that are looked up or validated in one step of `Work`. */
const STEP_ITEMS = 128;
/** Shorter than the minute after which Prometheus sends its metadata again. */
const RECENT_MS_MAX = 30_000;

interface Push {
  readonly tenant: string;
  readonly limits: Limits;
  readonly rejections: Rejections;
  readonly budget: RequestBudget;
}

interface Valid<Item> {
  readonly item: Item;
  readonly token: number;
  readonly sizeBytes: number;
}

export class ExemplarMetadataWriter implements ExemplarMetadataSink {
  readonly #deps: ExemplarMetadataWriterDependencies;
  readonly #recent: RecentMetadata;
  readonly #metrics: ExemplarMetadataWriterMetrics;
  readonly #slicer: TimeSlicer;

  constructor(deps: ExemplarMetadataWriterDependencies) {
    this.#deps = deps;
    this.#slicer = deps.slicer ?? new TimeSlicer(deps.clock);
    const ttlMs = Math.min(RECENT_MS_MAX, (deps.metadataRetentionMs || Infinity) / 4);
    this.#recent = new RecentMetadata(deps.clock, ttlMs);
    this.#metrics = newExemplarMetadataWriterMetrics(deps.registry);
  }

  async store(
    tenant: string,
    limits: Limits,
    exemplarsAndMetadata: PushedExemplarsAndMetadata,
  ): Promise<ExemplarMetadataOutcome> {
    const budget = this.#slicer.budgetFor(tenant, undefined);
    const push = { tenant, limits, rejections: new Rejections(), budget };
    const areDisabled = limits.maxGlobalExemplarsPerUser === 0;
    const [exemplarsWritten, metadataWritten] = await Promise.all([
      this.#storeExemplars(push, areDisabled ? [] : exemplarsAndMetadata.exemplars),
      this.#storeMetadata(push, exemplarsAndMetadata.metadata),
    ]);
    const { discarded } = push.rejections;
    if (areDisabled && exemplarsAndMetadata.exemplars.length > 0) {
      const count = exemplarsAndMetadata.exemplars.length;
      discarded.push({ kind: "exemplars", reason: "exemplars_disabled", count });
    }
    const refusals = push.rejections.refusals(limits);
    return { exemplarsWritten, metadataWritten, refusals, discarded };
  }

  async #storeExemplars(push: Push, pushed: readonly PushedExemplar[]): Promise<number> {
    const { limits, rejections } = push;
    if (pushed.length === 0) return 0;
    const deleted = await this.#deletedOf(push, pushed);
    const validator = new ExemplarValidator(limits, this.#deps.clock.nowMs(), deleted, rejections);
    const check = (one: PushedExemplar): Valid<Exemplar> | undefined => {
      const item = validator.check(one);
      return item && { item, token: one.token, sizeBytes: item.series.length };
    };
    let written = 0;
    await inBatches(push.budget, pushed, check, async (batch) => {
      await this.#send(push, "exemplars", batch, (writer, item) => writer.exemplar(item));
      written += batch.length;
    });
    return written;
  }

  async #deletedOf(
    { tenant, limits }: Push,
    pushed: readonly PushedExemplar[],
  ): Promise<DeletedIntervals> {
    const { deletions } = this.#deps;
    const minTimeMs = pushed.reduce((min, one) => Math.min(min, one.timestampMs), Infinity);
    const all = minTimeMs <= deletions.lateMs(tenant) ? await deletions.of(tenant, limits) : [];
    return new DeletedIntervals(
      all.filter((one) => overlaps(one, { minTimeMs, maxTimeMs: Infinity })),
    );
  }

  async #storeMetadata(push: Push, pushed: readonly MetricMetadata[]): Promise<number> {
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
    let written = 0;
    for (let from = 0; from < pushed.length; from += BATCH_ITEMS_MAX) {
      const entries = pushed.slice(from, from + BATCH_ITEMS_MAX);
      const misses = await push.budget.run(this.#misses(tenant, entries));
      written += entries.length - misses.length;
      await inBatches(push.budget, misses, check, async (batch) => {
        const outcome = await this.#send(push, "metadata", batch, (writer, item) =>
          writer.metadata(item),
        );
        for (const [at, { entry }] of batch.entries()) {
          const reason = outcome.get(at);
          if (reason !== undefined) rejections.add(reason, entry);
          else {
            this.#recent.add(tenant, entry);
            written++;
          }
        }
      });
    }
    return written;
  }

  *#misses(tenant: string, entries: readonly MetricMetadata[]): Work<MetricMetadata[]> {
    const misses: MetricMetadata[] = [];
    yield* inSteps(entries.length, STEP_ITEMS, (from, to) => {
      pushAll(misses, this.#recent.misses(tenant, entries.slice(from, to)));
    });
    return misses;
  }

  async #send<Item>(
    { tenant, limits }: Push,
    kind: keyof typeof BATCH_TYPE,
    batch: readonly Valid<Item>[],
    write: (writer: BatchWriter, item: Item) => void,
  ): Promise<BatchOutcome> {
    return await this.#deps.send({
      tenant,
      shardSize: limits.ingestionTenantShardSize,
      tokens: Uint32Array.from(batch, ({ token }) => token),
      encode: (items) => {
        const writer = new BatchWriter();
        writer.byte(BATCH_TYPE[kind]);
        for (const at of items ?? batch.keys()) write(writer, batch[at]!.item);
        return writer.written;
      },
    });
  }
}

async function inBatches<Pushed, Checked extends Valid<unknown>>(
  budget: RequestBudget,
  pushed: readonly Pushed[],
  check: (one: Pushed) => Checked | undefined,
  store: (batch: readonly Checked[]) => Promise<void>,
): Promise<void> {
  let at = 0;
  function* nextBatch(): Work<Checked[]> {
    const batch: Checked[] = [];
    const end = Math.min(pushed.length, at + BATCH_ITEMS_MAX);
    for (let sizeBytes = 0; at < end && sizeBytes < BATCH_BYTES_MAX;) {
      const checked = check(pushed[at++] as Pushed);
      if (checked !== undefined) batch.push(checked);
      sizeBytes += checked?.sizeBytes ?? 0;
      if (at % STEP_ITEMS === 0) yield;
    }
    return batch;
  }
  while (at < pushed.length) {
    const batch = await budget.run(nextBatch());
    if (batch.length > 0) await store(batch);
  }
}
