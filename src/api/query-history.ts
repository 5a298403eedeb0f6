/** Bounded history of query costs: the latest queries, and totals per query text. */
import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import { tenantsOf } from "../query/tenants.ts";
import type { WindowedQuery } from "../query/window.ts";
import type { QueryCaller } from "../rpc/calls/queries.ts";
import { shortened } from "./query-caller.ts";

export interface QueryCost {
  readonly wallMs: number;
  /** CPU time of the worker threads. */
  readonly cpuMs: number;
  readonly samples: number;
  readonly chunkBytes: number;
  /** Results cache hits and misses, in steps. */
  readonly cachedSteps: number;
  readonly askedSteps: number;
}

export interface FinishedQuery extends QueryCost {
  readonly tenant: string;
  readonly caller: QueryCaller;
  readonly request: WindowedQuery;
  readonly endedAtMs: number;
  /** Undefined on success. */
  readonly error?: string | undefined;
}

export interface KnownQuery extends FinishedQuery {
  readonly isShortened: boolean;
}

/** All queries of a tenant with the same text and label policy. */
export interface QueryShape extends QueryCost {
  readonly id: string;
  readonly count: number;
  readonly failedCount: number;
  readonly slowestMs: number;
  readonly last: KnownQuery;
}

export interface QueryHistoryOptions {
  readonly recentMax: number;
  readonly shapesMax: number;
  /** Longer queries are truncated. */
  readonly textMaxCharacters: number;
  /** For each of the two lists. */
  readonly textsMaxBytes: number;
}

export const QUERY_HISTORY_DEFAULTS: QueryHistoryOptions = {
  recentMax: 1000,
  shapesMax: 1000,
  textMaxCharacters: 4096,
  textsMaxBytes: 2 * 1024 * 1024,
};

const ERROR_MAX_CHARACTERS = 500;

type Totals = { -readonly [Key in keyof QueryShape]: QueryShape[Key] };

export class QueryHistory {
  readonly #options: QueryHistoryOptions;
  /** The oldest comes first. */
  #recent: KnownQuery[] = [];
  #recentBytes = 0;
  readonly #shapes: LRUCache<string, Totals>;

  constructor(options: Partial<QueryHistoryOptions> = {}) {
    this.#options = { ...QUERY_HISTORY_DEFAULTS, ...options };
    const { shapesMax, textsMaxBytes: maxSize } = this.#options;
    this.#shapes = new LRUCache({
      max: shapesMax,
      maxSize,
      sizeCalculation: ({ last }) => sizeOf(last),
    });
  }

  add(query: FinishedQuery): void {
    const { tenant, caller, request, wallMs, cpuMs, samples, chunkBytes } = query;
    const { cachedSteps, askedSteps } = query;
    const { textMaxCharacters } = this.#options;
    const isShortened = request.query.length > textMaxCharacters;
    // The policies are part of it, so that a restricted team's totals say nothing of another's series.
    // Joining copies the text: a slice of a request would keep the whole request in memory.
    const whole = [tenant, caller.policies.join(), request.query].join("\n");
    const key = isShortened ? idOf(whole) : whole;
    const known = this.#shapes.get(key);
    const text =
      known?.last.request.query ??
      (isShortened
        ? shortened(request.query, textMaxCharacters)
        : whole.slice(whole.length - request.query.length));
    const { startMs, endMs, stepMs } = request;
    const last: KnownQuery = {
      tenant,
      caller,
      request: { query: text, startMs, endMs, stepMs },
      endedAtMs: query.endedAtMs,
      wallMs,
      cpuMs,
      samples,
      chunkBytes,
      cachedSteps,
      askedSteps,
      error: query.error && shortened(query.error, ERROR_MAX_CHARACTERS),
      isShortened,
    };
    this.#addRecent(last);
    if (known === undefined) {
      this.#shapes.set(key, shapeOf(isShortened ? key : idOf(whole), last));
      return;
    }
    const isResized = known.last.error !== last.error;
    addTo(known, shapeOf(known.id, last));
    known.last = last;
    // The cache measures only a value that is new to it.
    if (isResized) this.#shapes.set(key, { ...known });
  }

  #addRecent(query: KnownQuery): void {
    const { recentMax, textsMaxBytes } = this.#options;
    const recent = this.#recent;
    recent.push(query);
    this.#recentBytes += sizeOf(query);
    while (recent.length > recentMax || this.#recentBytes > textsMaxBytes)
      this.#recentBytes -= sizeOf(recent.shift()!);
  }

  /** Drops every query that read such a tenant, also beside others. */
  forget(isErased: (tenant: string) => boolean): void {
    const isOfErased = ({ tenant }: KnownQuery): boolean => tenantsOf(tenant).some(isErased);
    this.#recent = this.#recent.filter((query) => !isOfErased(query));
    this.#recentBytes = this.#recent.reduce((sum, query) => sum + sizeOf(query), 0);
    for (const [key, { last }] of [...this.#shapes.entries()])
      if (isOfErased(last)) this.#shapes.delete(key);
  }

  /** Newest first. */
  recent(): KnownQuery[] {
    return this.#recent.toReversed();
  }

  /** Most recently run first. */
  shapes(): QueryShape[] {
    return Array.from(this.#shapes.values(), (shape) => ({ ...shape }));
  }
}

/** Adds up the shapes of several members. Most recently run first. */
export function mergedShapes(shapes: readonly QueryShape[]): QueryShape[] {
  const newestFirst = shapes.toSorted((a, b) => b.last.endedAtMs - a.last.endedAtMs);
  return Array.from(Map.groupBy(newestFirst, ({ id }) => id).values(), (group) =>
    group.reduce((newer, older) => addTo({ ...newer }, older)),
  );
}

function shapeOf(id: string, last: KnownQuery): QueryShape {
  const { wallMs, cpuMs, samples, chunkBytes, cachedSteps, askedSteps } = last;
  return {
    id,
    last,
    wallMs,
    cpuMs,
    samples,
    chunkBytes,
    cachedSteps,
    askedSteps,
    count: 1,
    failedCount: last.error === undefined ? 0 : 1,
    slowestMs: wallMs,
  };
}

function addTo(totals: Totals, more: QueryShape): QueryShape {
  totals.count += more.count;
  totals.failedCount += more.failedCount;
  totals.wallMs += more.wallMs;
  totals.cpuMs += more.cpuMs;
  totals.samples += more.samples;
  totals.chunkBytes += more.chunkBytes;
  totals.cachedSteps += more.cachedSteps;
  totals.askedSteps += more.askedSteps;
  totals.slowestMs = Math.max(totals.slowestMs, more.slowestMs);
  return totals;
}

function idOf(text: string): string {
  return hash("sha256", text, "base64url").slice(0, 16);
}

/** Includes a fixed overhead per entry, which covers the caller's usual size. */
function sizeOf({ request, tenant, error = "" }: KnownQuery): number {
  return 2 * (request.query.length + tenant.length + error.length) + 512;
}
