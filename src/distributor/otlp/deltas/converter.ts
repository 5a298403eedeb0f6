/** Keeps the totals of the delta streams that this distributor owns, and stores each request's new ones. */
import { LRUCache } from "lru-cache";
import type { Registry } from "prom-client";
import type { Clock } from "../../../base/clock.ts";
import { OpError } from "../../../base/errors.ts";
import type { SeriesBatch } from "../../../rpc/ingester.ts";
import type { LastSample } from "../../../rpc/last-samples.ts";
import type { Distributor } from "../../distributor.ts";
import { newDeltaMetrics } from "../../metrics.ts";
import type { PushOutcome } from "../../push-outcome.ts";
import type { OtlpBody } from "../receiver.ts";
import type { Omission } from "../translate.ts";
import { type Probed, probeBody, probedStreams, storedSampleOf } from "./probe.ts";
import type { RequestDeltas, RequestStream } from "./request-deltas.ts";
import { advance, type StreamState, sizeBytesOf } from "./stream.ts";

export interface ConverterDependencies {
  readonly clock: Clock;
  readonly registry: Registry;
  readonly distributor: Pick<Distributor, "rowsOf" | "validTimesOf">;
  /** By row, from a quorum of ingesters. Rejects with an OpError that makes the sender retry. */
  readonly lastSamples: (
    tenant: string,
    batch: SeriesBatch,
  ) => Promise<readonly (LastSample | undefined)[]>;
  /** Lets the event loop turn. */
  readonly pause: () => Promise<void>;
}

/** It says where the series of a request are stored. */
export type Destination = Pick<OtlpBody, "tenant" | "extraLabels">;

export interface Converted {
  readonly outcome: PushOutcome;
  readonly omission?: Omission | undefined;
  /** Some stream's points are all retries, or probably so. */
  readonly hasStoredBefore?: boolean;
}

/** `body` is a remote write request. Of its samples, `repeatedSamples` stand for no point. */
type PushTotals = (body: Buffer, repeatedSamples: number) => Promise<PushOutcome>;

/** Behind earlier requests for the same streams. */
export const WAIT_MAX_MS = 5_000;
const STREAMS_PER_TURN = 1_000;
const UNDECIDABLE =
  "the delta is not newer than the series' stored total, and it is no longer known whether that includes it. This happens to a late retry after a restart, a change of distributors or 10 minutes of later points, or when -distributor.otlp-delta-state-size is too small";

export class DeltaConverter {
  readonly #deps: ConverterDependencies;
  readonly #states: LRUCache<string, StreamState>;
  /** By stream: the end of the last request that has it. */
  readonly #turns = new Map<string, Promise<void>>();

  constructor(stateBytesMax: number, deps: ConverterDependencies) {
    this.#deps = deps;
    const { evictions } = newDeltaMetrics(deps.registry, () => this.#states);
    this.#states = new LRUCache({
      maxSize: stateBytesMax,
      sizeCalculation: sizeBytesOf,
      dispose: (_state, _key, reason) => {
        if (reason === "evict") evictions.inc();
      },
    });
  }

  get stateBytes(): number {
    return this.#states.calculatedSize;
  }

  /** Requests that share a stream run one after the other. */
  async convert(
    { tenant, extraLabels }: Destination,
    deltas: RequestDeltas,
    push: PushTotals,
  ): Promise<Converted> {
    const { clock, distributor } = this.#deps;
    const rows = await distributor.rowsOf(
      tenant,
      probeBody(deltas, validFromMs(distributor, tenant)),
      extraLabels,
    );
    const probed = probedStreams(deltas, rows);
    const keys = probed.streams.map(({ key }) => `${key}${tenant}`);
    const earlier = new Set(keys.flatMap((key) => this.#turns.get(key) ?? []));
    const end = Promise.withResolvers<void>();
    for (const key of keys) this.#turns.set(key, end.promise);
    try {
      const sinceMs = clock.monotonicMs();
      await Promise.all(earlier);
      if (clock.monotonicMs() - sinceMs > WAIT_MAX_MS) {
        const text = `earlier requests for the same delta streams took more than ${WAIT_MAX_MS} ms`;
        throw new OpError("unavailable", text);
      }
      return await this.#convert(tenant, deltas, { ...probed, keys }, push);
    } finally {
      for (const key of keys) if (this.#turns.get(key) === end.promise) this.#turns.delete(key);
      end.resolve();
    }
  }

  async #convert(
    tenant: string,
    deltas: RequestDeltas,
    { batch, streams, keys }: Probed & { readonly keys: readonly string[] },
    push: PushTotals,
  ): Promise<Converted> {
    const last = batch.seriesCount === 0 ? [] : await this.#deps.lastSamples(tenant, batch);
    const writer = deltas.newWriter();
    const states = new Map<string, StreamState>();
    let omission: Omission | undefined;
    let hasStoredBefore = false;
    for (const [at, stream] of streams.entries()) {
      const key = keys[at] as string;
      const stored = storedSampleOf(stream, last);
      const { state, samples, undecidable, isRepeated } = advance(
        this.#states.get(key),
        stored,
        stream,
      );
      states.set(key, state);
      writer.write(stream, samples);
      // What the standby of an HA pair sends is dropped anyway.
      const rejected = stream.isStandby ? 0 : undecidable;
      hasStoredBefore ||= isRepeated || (samples.length === 0 && rejected < stream.points.length);
      if (rejected > 0) {
        omission ??= { points: 0, text: `metric ${shownName(stream)}: ${UNDECIDABLE}` };
        omission.points += rejected;
      }
      if ((at + 1) % STREAMS_PER_TURN === 0) await this.#deps.pause();
    }
    const outcome = await push(writer.body(), writer.repeatedSamples());
    const isUnsent =
      outcome.kind === "rate-limited" || (outcome.kind === "invalid" && !outcome.counts);
    if (isUnsent) return { outcome, omission };
    // A failed push may have reached a replica, so its totals stand, and its retry only repeats them.
    const hasFailed = outcome.status >= 500;
    for (const [key, state] of states) {
      const unconfirmed = outcome.status < 300 ? [] : state.unconfirmed;
      this.#states.set(key, { ...state, unconfirmed, hasFailed });
    }
    return { outcome, omission, hasStoredBefore };
  }
}

/** The earliest time of a probe. It has a margin, since time passes until it is checked. */
export function validFromMs(
  distributor: Pick<Distributor, "validTimesOf">,
  tenant: string,
): number {
  return Math.max(1, distributor.validTimesOf(tenant).minTimeMs + WAIT_MAX_MS);
}

function shownName({ family }: RequestStream): string {
  return JSON.stringify(family.name.slice(0, 200));
}
