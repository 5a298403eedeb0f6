/** Bounded history of query costs: the latest queries, and totals per query text. */
import { Buffer } from "node:buffer";
import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import type { WindowedQuery } from "../query/window.ts";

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
  readonly request: WindowedQuery;
  readonly endedAtMs: number;
  /** Undefined on success. */
  readonly error: string | undefined;
}

export interface KnownQuery extends FinishedQuery {
  readonly isShortened: boolean;
}

/** All queries of a tenant with the same text. */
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

const COSTS = [
  "wallMs",
  "cpuMs",
  "samples",
  "chunkBytes",
  "cachedSteps",
  "askedSteps",
] as const satisfies readonly (keyof QueryCost)[];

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
    const id = shapeId(query);
    this.#shapes.set(id, addedTo(this.#shapes.get(id), id, entry));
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

function addedTo(known: QueryShape | undefined, id: string, last: KnownQuery): QueryShape {
  const sums = Object.fromEntries(COSTS.map((name) => [name, (known?.[name] ?? 0) + last[name]]));
  return {
    id,
    last,
    ...(sums as Record<(typeof COSTS)[number], number>),
    count: (known?.count ?? 0) + 1,
    failedCount: (known?.failedCount ?? 0) + (last.error === undefined ? 0 : 1),
    slowestMs: Math.max(known?.slowestMs ?? 0, last.wallMs),
  };
}

function shapeId({ tenant, request }: FinishedQuery): string {
  return hash("sha256", `${tenant}\n${request.query}`, "base64url").slice(0, 16);
}

/** Copies, because a substring retains its whole parent string. */
function shortened(text: string, charactersMax: number): string {
  const start = text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text;
  return Buffer.from(start).toString();
}

/** Includes a fixed overhead per entry. */
function sizeOf({ request, tenant, error = "" }: KnownQuery): number {
  return 2 * (request.query.length + tenant.length + error.length) + 256;
}
