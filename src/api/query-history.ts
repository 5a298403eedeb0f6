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

const SUMS = [
  "count",
  "failedCount",
  "wallMs",
  "cpuMs",
  "samples",
  "chunkBytes",
  "cachedSteps",
  "askedSteps",
] as const satisfies readonly (keyof QueryShape)[];

export class QueryHistory {
  readonly #options: QueryHistoryOptions;
  readonly #recent: LRUCache<number, KnownQuery>;
  readonly #shapes: LRUCache<string, QueryShape>;
  #count = 0;

  constructor(options: Partial<QueryHistoryOptions> = {}) {
    this.#options = { ...QUERY_HISTORY_DEFAULTS, ...options };
    const { recentMax, shapesMax, textsMaxBytes: maxSize } = this.#options;
    this.#recent = new LRUCache({ max: recentMax, maxSize, sizeCalculation: sizeOf });
    this.#shapes = new LRUCache({
      max: shapesMax,
      maxSize,
      sizeCalculation: ({ last }) => sizeOf(last),
    });
  }

  add(query: FinishedQuery): void {
    const { request } = query;
    const text = shortened(request.query, this.#options.textMaxCharacters);
    const { startMs, endMs, stepMs } = request;
    const error = query.error && shortened(query.error, ERROR_MAX_CHARACTERS);
    const isShortened = text !== request.query;
    const entry = {
      ...query,
      isShortened,
      error,
      request: { query: text, startMs, endMs, stepMs },
    };
    this.#recent.set(this.#count++, entry);
    const shape = shapeOf(shapeId(query), entry);
    const known = this.#shapes.get(shape.id);
    this.#shapes.set(shape.id, known === undefined ? shape : sumOf(shape, known));
  }

  /** Drops every query that read such a tenant, also beside others. */
  forget(isErased: (tenant: string) => boolean): void {
    const isOfErased = ({ tenant }: KnownQuery): boolean => tenantsOf(tenant).some(isErased);
    for (const [key, query] of [...this.#recent.entries()])
      if (isOfErased(query)) this.#recent.delete(key);
    for (const { id, last } of this.shapes()) if (isOfErased(last)) this.#shapes.delete(id);
  }

  /** Newest first. */
  recent(): KnownQuery[] {
    return [...this.#recent.values()];
  }

  /** Most recently run first. */
  shapes(): QueryShape[] {
    return [...this.#shapes.values()];
  }
}

/** Adds up the shapes of several members. Most recently run first. */
export function mergedShapes(shapes: readonly QueryShape[]): QueryShape[] {
  const newestFirst = shapes.toSorted((a, b) => b.last.endedAtMs - a.last.endedAtMs);
  return Array.from(Map.groupBy(newestFirst, ({ id }) => id).values(), (group) =>
    group.reduce(sumOf),
  );
}

function shapeOf(id: string, last: KnownQuery): QueryShape {
  const { wallMs, cpuMs, samples, chunkBytes, cachedSteps, askedSteps } = last;
  const cost = { wallMs, cpuMs, samples, chunkBytes, cachedSteps, askedSteps };
  return {
    id,
    last,
    ...cost,
    count: 1,
    failedCount: last.error === undefined ? 0 : 1,
    slowestMs: wallMs,
  };
}

function sumOf(newer: QueryShape, older: QueryShape): QueryShape {
  const sum = { ...newer, slowestMs: Math.max(newer.slowestMs, older.slowestMs) };
  for (const name of SUMS) sum[name] += older[name];
  return sum;
}

/** With the policies, so that a restricted team's totals say nothing of another's series. */
function shapeId({ tenant, caller, request }: FinishedQuery): string {
  const text = `${tenant}\n${caller.policies.join()}\n${request.query}`;
  return hash("sha256", text, "base64url").slice(0, 16);
}

/** Includes a fixed overhead per entry, which covers the caller's usual size. */
function sizeOf({ request, tenant, error = "" }: KnownQuery): number {
  return 2 * (request.query.length + tenant.length + error.length) + 512;
}
