/** Caches cardinality results, which scan all series, for the tenant's TTL. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { Counter } from "prom-client";
import { SharedWork } from "../base/shared-work.ts";
import type { Cache } from "../cache/cache.ts";
import { lengthOf } from "../http/long-body.ts";
import { policyKey } from "../model/label-policy.ts";
import type { Call } from "./api-route.ts";
import type { JsonParts } from "./json.ts";

export interface CardinalityStore {
  readonly cache: Cache;
  readonly metrics: {
    readonly requests: Counter<"request_type">;
    readonly hits: Counter<"request_type">;
  };
}

export interface CardinalityResult {
  readonly body: JsonParts;
  readonly warnings: readonly string[];
}

/** Larger results are not cached. */
const RESULT_MAX_BYTES = 2 ** 19;
const REQUEST = { request_type: "cardinality" } as const;

export class CardinalityCache {
  /** Undefined: caching is off. */
  readonly #store: CardinalityStore | undefined;
  readonly #inFlight = new SharedWork<CardinalityResult>();

  constructor(store: CardinalityStore | undefined) {
    this.#store = store;
  }

  /** Identical concurrent requests are coalesced. `about` names the endpoint and the state of the deletions. */
  async get(
    call: Call,
    about: string,
    ttlMs: number,
    compute: (call: Call) => Promise<CardinalityResult>,
  ): Promise<JsonParts> {
    if (call.noStore) return (await compute(call)).body;
    const store = ttlMs > 0 ? this.#store : undefined;
    const key = keyOf(call, about);
    store?.metrics.requests.inc(REQUEST);
    const [cached] = (await store?.cache.get([key])) ?? [];
    if (cached !== undefined) {
      store?.metrics.hits.inc(REQUEST);
      return [cached];
    }
    const { body } = await this.#inFlight.get(key, call.signal, async (signal) => {
      const result = await compute({ ...call, signal });
      const isCacheable = result.warnings.length === 0 && lengthOf(result.body) <= RESULT_MAX_BYTES;
      if (isCacheable) store?.cache.set(key, Buffer.concat(result.body), ttlMs);
      return result;
    });
    return body;
  }
}

function keyOf(call: Call, about: string): string {
  const parameters = new URLSearchParams(call.parameters);
  parameters.sort();
  const request = JSON.stringify([about, parameters.toString()]) + policyKey(call.policy);
  return `cardinality:${call.tenant}:${createHash("sha256").update(request).digest("base64url")}`;
}
