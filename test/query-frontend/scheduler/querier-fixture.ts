/** Queriers of a ring without processes: each answers when the test says so. */
import { defaultConfig } from "../../../src/config/defaults.ts";
import type { Watch } from "../../../src/gossip/kv/watchers.ts";
import type { Limits } from "../../../src/model/limits.ts";
import type { QueryRequest, QueryResult } from "../../../src/query/service.ts";
import { QuerierPool } from "../../../src/query-frontend/scheduler/querier-pool.ts";
import type { Member, RingView } from "../../../src/ring/ring-view.ts";
import type { QuerierClient } from "../../../src/rpc/querier/client.ts";
import { instance, viewOf } from "../../ring/fixture.ts";
import { TestClock } from "../../testkit/test-clock.ts";

export interface HeldQuery {
  readonly querier: string;
  readonly tenant: string;
  readonly query: string;
  readonly request: QueryRequest;
  readonly signal: AbortSignal;
  answer(): void;
  fail(error: Error): void;
}

export class FakeQueriers {
  readonly clock = new TestClock();
  readonly pool: QuerierPool;
  /** In the order in which they began. */
  readonly held: HeldQuery[] = [];
  readonly closed: string[] = [];
  limits: Partial<Limits> = {};
  readonly #ring: { view: RingView; readonly onChange: (listener: () => void) => Watch };
  #onRing = (): void => {};

  constructor(ids: readonly string[], places = 2) {
    this.#ring = {
      view: viewOf(
        ids.map((id) => querier(id, { places })),
        { replicationFactor: 1 },
      ),
      onChange: (listener) => {
        this.#onRing = listener;
        return { cancel: () => {} };
      },
    };
    this.pool = new QuerierPool({
      ring: this.#ring,
      clientFor: ({ instanceId }) => this.#client(instanceId),
      limits: { forTenant: () => ({ ...defaultConfig().limits, ...this.limits }), version: 1 },
      clock: this.clock,
    });
  }

  setRing(members: readonly Member[]): void {
    this.#ring.view = viewOf(members, { replicationFactor: 1 });
    this.#onRing();
  }

  #client(id: string): QuerierClient {
    const other = (): never => {
      throw new Error("only queries are asked here");
    };
    return {
      query: (tenant, request, signal) => this.#hold(id, tenant, request, signal),
      ...{ read: other, labelNames: other, labelValues: other, series: other },
      abandon: (error) => {
        for (const held of this.held) if (held.querier === id) held.fail(error);
      },
      close: async () => void this.closed.push(id),
    };
  }

  #hold(
    id: string,
    tenant: string,
    request: QueryRequest,
    signal: AbortSignal,
  ): Promise<QueryResult> {
    return new Promise((resolve, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason as Error));
      this.held.push({
        ...{ querier: id, tenant, query: request.query, request, signal, fail: reject },
        answer: () => resolve({ body: new TextEncoder().encode(id), warnings: [], infos: [] }),
      });
    });
  }
}

export function querier(
  id: string,
  { places = 2, isAlive = true, ...changes }: Partial<Member["instance"]> & QuerierFacts = {},
): Member {
  const metadata = { query_places: String(places) };
  const tokens = Uint32Array.of(id.charCodeAt(id.length - 1));
  return { instance: instance(id, { metadata, tokens, ...changes }), isAlive };
}

interface QuerierFacts {
  readonly places?: number;
  readonly isAlive?: boolean;
}

export function question(query: string): QueryRequest {
  const window = { startMs: 0, endMs: 0, stepMs: 0 };
  return { ...window, query, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
}
