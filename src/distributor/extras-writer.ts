import type { Registry } from "prom-client";
import { pushAll } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { Turns } from "../base/turns.ts";
import { inSteps, type Share, type Work } from "../base/work.ts";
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
  readonly turns?: Turns | undefined;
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
  readonly share: Share;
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
  readonly #turns: Turns;

  constructor(deps: ExtrasWriterDependencies) {
    this.#deps = deps;
    this.#turns = deps.turns ?? new Turns(deps.clock);
    const ttlMs = Math.min(RECENT_MS_MAX, (deps.metadataRetentionMs || Infinity) / 4);
    this.#recent = new RecentMetadata(deps.clock, ttlMs);
    this.#metrics = newExtrasWriterMetrics(deps.registry);
  }

  async store(tenant: string, limits: Limits, extras: PushedExtras): Promise<ExtrasOutcome> {
    const share = this.#turns.shareOf(tenant, undefined);
    const push = { tenant, limits, rejections: new Rejections(), share };
    const areDisabled = limits.maxGlobalExemplarsPerUser === 0;
    const [exemplarsWritten, metadataWritten] = await Promise.all([
      this.#storeExemplars(push, areDisabled ? [] : extras.exemplars),
      this.#storeMetadata(push, extras.metadata),
    ]);
    const { discarded } = push.rejections;
    if (areDisabled && extras.exemplars.length > 0) {
      const count = extras.exemplars.length;
      discarded.push({ kind: "exemplars", reason: "exemplars_disabled", count });
    }
    const refusals = push.rejections.refusals(limits);
    return { exemplarsWritten, metadataWritten, refusals, discarded };
  }

  async #storeExemplars(push: Push, pushed: readonly PushedExemplar[]): Promise<number> {
    const { limits, rejections } = push;
    const validator = new ExemplarValidator(limits, this.#deps.clock.nowMs(), rejections);
    const check = (one: PushedExemplar): Valid<Exemplar> | undefined => {
      const item = validator.check(one);
      return item && { item, token: one.token, sizeBytes: item.series.length };
    };
    let written = 0;
    await inBatches(push.share, pushed, check, async (batch) => {
      await this.#send(push, "exemplars", batch, (writer, item) => writer.exemplar(item));
      written += batch.length;
    });
    return written;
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
      const misses = await push.share.run(this.#misses(tenant, entries));
      written += entries.length - misses.length;
      await inBatches(push.share, misses, check, async (batch) => {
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
  share: Share,
  pushed: readonly Pushed[],
  check: (one: Pushed) => Checked | undefined,
  store: (batch: readonly Checked[]) => Promise<void>,
): Promise<void> {
  let at = 0;
  function* nextBatch(): Work<Checked[]> {
    const batch: Checked[] = [];
    const end = Math.min(pushed.length, at + BATCH_ITEMS_MAX);
    for (let sizeBytes = 0; at < end && sizeBytes < BATCH_BYTES_MAX; ) {
      const checked = check(pushed[at++] as Pushed);
      if (checked !== undefined) batch.push(checked);
      sizeBytes += checked?.sizeBytes ?? 0;
      if (at % STEP_ITEMS === 0) yield;
    }
    return batch;
  }
  while (at < pushed.length) {
    const batch = await share.run(nextBatch());
    if (batch.length > 0) await store(batch);
  }
}
