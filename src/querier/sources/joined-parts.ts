/**
 * Hides the hidden labels and applies revisions. Only `select` returns OTLP parts, which src/promql/points joins. A read that finds a
 * hidden label is repeated in the form that joining needs, and the metric is remembered so that its next read has that form.
 */
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { sparseLru } from "../../base/sparse-lru.ts";
import { compareText } from "../../base/text-order.ts";
import { perform, type Work } from "../../base/work.ts";
import { HIDDEN_LABELS, isHiddenLabel } from "../../model/hidden-labels.ts";
import type { LabelPolicy } from "../../model/label-policy.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import { visibleMatchers, visibleRequest } from "../../model/visible-matchers.ts";
import type { DirectRequest, DirectSelection, DirectSource } from "../../storage/direct-source.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../../storage/encoded-series.ts";
import { hasLabelOf, withoutLabels } from "../../storage/hidden-parts.ts";
import { distinctSeries } from "../../storage/merge.ts";
import { withEveryLabel } from "../../storage/merge-answers.ts";
import {
  AGGREGATES,
  type LabelsRequest,
  type MatchRequest,
  type Queryable,
  type SelectRequest,
  type SeriesRequest,
} from "../../storage/queryable.ts";
import { checkSelectLimits } from "../../storage/select-limits.ts";
import { joinParts } from "../../tsdb/block/join-parts.ts";

const METRICS_MAX = 20_000;
/** Metrics that share a key only cost each other time. */
const KEY_LENGTH_MAX = 256;
const REMEMBERED_MS = 10 * 60_000;
/** Sources count parts, so their limit on series is this many times the query's. */
const PARTS_PER_SERIES_MAX = 16;

/** A select of one shard rejects with this, because the parts of a series hash to different shards. */
export const PARTS_IN_OTHER_SHARDS = new Error("the query cannot be sharded");

export class JoinedParts implements Queryable {
  readonly #source: Queryable;
  readonly #clock: Clock;
  /** This says when a read of a tenant's metric last returned a hidden label. */
  readonly #seenMs = sparseLru<number>(METRICS_MAX);

  constructor(source: Queryable, clock: Clock) {
    this.#source = source;
    this.#clock = clock;
  }

  async select(tenant: string, original: SelectRequest): Promise<EncodedSeriesSet> {
    if (original.keepsRevisions) return await this.#source.select(tenant, original);
    const matchers = visibleMatchers(original.matchers);
    if (matchers === undefined) return emptySeriesSet();
    const request = { ...original, matchers };
    const key = keyOf(tenant, matchers);
    if (this.#clock.monotonicMs() - (this.#seenMs.get(key) ?? -Infinity) > REMEMBERED_MS) {
      const plain = await this.#unlessParts(
        tenant,
        { ...request, matcherSets: [matchers] },
        this.#source.select(tenant, showingHiddenLabels(request)),
      );
      if (plain !== undefined) return plain;
    }
    const stored = await this.#ofParts(request.limits.seriesMax, (seriesMax) =>
      this.#source.select(tenant, forJoining(request, seriesMax)),
    );
    let set = stored;
    if (hasLabelOf(stored)) {
      this.#seenMs.set(key, this.#clock.monotonicMs());
      if (request.shard !== undefined) throw PARTS_IN_OTHER_SHARDS;
      set = await perform(joinParts(stored), request.budget);
    }
    checkSelectLimits({ series: set.visibleSeriesCount ?? set.seriesCount }, request.limits);
    return set;
  }

  /** A part that appears later is a new series to the selection, which is then made again and declined here. */
  direct(tenant: string, minTimeMs: number, policy?: LabelPolicy): DirectSource | undefined {
    const source = this.#source.direct?.(tenant, minTimeMs, policy);
    return source && { head: source.head, select: (request) => withoutParts(source, request) };
  }

  async labelNames(tenant: string, original: LabelsRequest): Promise<string[]> {
    const request = visibleRequest(original);
    if (request === undefined) return [];
    const { limit } = request;
    const wanted = limit > 0 ? { ...request, limit: limit + HIDDEN_LABELS.length } : request;
    const names = await this.#source.labelNames(tenant, wanted);
    return names.filter((name) => !isHiddenLabel(name)).slice(0, limit || undefined);
  }

  async labelValues(tenant: string, name: string, original: LabelsRequest): Promise<string[]> {
    const request = visibleRequest(original);
    if (request === undefined || isHiddenLabel(name)) return [];
    return await this.#source.labelValues(tenant, name, request);
  }

  async series(tenant: string, original: SeriesRequest): Promise<EncodedSeriesSet> {
    const request = visibleRequest(original);
    if (request === undefined) return emptySeriesSet();
    const plain = await this.#unlessParts(tenant, request, this.#source.series(tenant, request));
    if (plain !== undefined) return plain;
    const { seriesMax, limit = 0, budget } = request;
    // The first parts in the order of labels may belong to fewer series than are wanted.
    for (let partsLimit = 2 * limit; ; partsLimit *= 2) {
      const stored = await this.#ofParts(seriesMax, (partsMax) =>
        this.#source.series(tenant, {
          ...request,
          seriesMax: partsMax,
          limit: partsLimit,
          warn: undefined,
        }),
      );
      const set = await perform(
        distinctSeries(await perform(withoutLabels(stored), budget)),
        budget,
      );
      const series = limit > 0 ? Math.min(limit, set.seriesCount) : set.seriesCount;
      checkSelectLimits({ series }, { seriesMax, chunksMax: 0, chunkBytesMax: 0 });
      if (set.seriesCount >= limit || stored.seriesCount < partsLimit) return set;
    }
  }

  /** Returns undefined if the read has found hidden labels, or may have passed the limit on series only by them. */
  async #unlessParts(
    tenant: string,
    request: MatchRequest,
    read: Promise<EncodedSeriesSet>,
  ): Promise<EncodedSeriesSet | undefined> {
    try {
      const set = await read;
      return hasLabelOf(set) ? undefined : set;
    } catch (error) {
      if (!isTooManySeries(error)) throw error;
      const names = await this.#source.labelNames(tenant, { ...request, limit: 0 });
      if (names.some(isHiddenLabel)) return undefined;
      throw error;
    }
  }

  /** A refusal names the query's own limit. */
  async #ofParts(
    seriesMax: number,
    read: (partsMax: number) => Promise<EncodedSeriesSet>,
  ): Promise<EncodedSeriesSet> {
    try {
      return await read(PARTS_PER_SERIES_MAX * seriesMax);
    } catch (error) {
      const limits = { seriesMax, chunksMax: 0, chunkBytesMax: 0 };
      if (isTooManySeries(error)) checkSelectLimits({ series: Infinity }, limits);
      throw error;
    }
  }
}

function isTooManySeries(error: unknown): boolean {
  return error instanceof OpError && error.code === "max-series-per-query";
}

function keyOf(tenant: string, matchers: readonly Matcher[]): string {
  const named = matchers.find(({ name }) => name === METRIC_NAME) ?? matchers[0];
  return `${named?.value.slice(0, KEY_LENGTH_MAX / 2)} ${tenant}`.slice(0, KEY_LENGTH_MAX);
}

function* withoutParts(
  source: DirectSource,
  request: DirectRequest,
): Work<DirectSelection | undefined> {
  if (request.matchers.some(({ name }) => isHiddenLabel(name))) return undefined;
  const found = yield* source.select(showingHiddenLabels(request));
  return found === undefined || hasLabelOf(found.labels) ? undefined : found;
}

function showingHiddenLabels<Request extends SelectRequest | DirectRequest>(
  request: Request,
): Request {
  const { labelsWanted } = request;
  if (labelsWanted === undefined) return request;
  const shown = [...new Set([...labelsWanted, ...HIDDEN_LABELS])].sort(compareText);
  return { ...request, labelsWanted: shown };
}

/** Parts are grouped by all their labels. The newest OTLP point may be that of another writer. */
function forJoining(request: SelectRequest, seriesMax: number): SelectRequest {
  const { hints, limits } = request;
  // The rate of deltas is made from their sum.
  const aggregates = AGGREGATES.filter(
    (one) => hints?.aggregates.includes(one) || one === "count" || one === "sum",
  );
  return {
    ...withEveryLabel(request),
    limits: { ...limits, seriesMax },
    ...(hints && { hints: { ...hints, aggregates, newestOnly: undefined } }),
  };
}
