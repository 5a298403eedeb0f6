/** Answers about the series of now take a look at all of them, so they may be those of a moment ago, where the tenant allows for it. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { Counter } from "prom-client";
import { SharedWork } from "../base/shared-work.ts";
import type { Cache } from "../cache/cache.ts";
import { lengthOf } from "../http/long-body.ts";
import type { Call } from "./api-route.ts";
import type { JsonParts } from "./json.ts";

/** Where they are kept. */
export interface AnswerStore {
  readonly cache: Cache;
  readonly metrics: {
    readonly requests: Counter<"request_type">;
    readonly hits: Counter<"request_type">;
  };
}

export interface RecentAnswer {
  readonly json: JsonParts;
  /** What may be missing. */
  readonly warnings: readonly string[];
}

/** Longer ones are not worth their place. */
const ANSWER_MAX_BYTES = 2 ** 19;
const REQUEST = { request_type: "cardinality" } as const;

export class RecentAnswers {
  /** undefined: nothing is kept. */
  readonly #store: AnswerStore | undefined;
  readonly #underWay = new SharedWork<RecentAnswer>();

  constructor(store: AnswerStore | undefined) {
    this.#store = store;
  }

  /** Who asks while the same is being found out gets the same. `about`: what is asked for, beside the parameters. */
  async get(
    call: Call,
    about: string,
    ttlMs: number,
    find: (call: Call) => Promise<RecentAnswer>,
  ): Promise<JsonParts> {
    if (call.noStore) return (await find(call)).json;
    const store = ttlMs > 0 ? this.#store : undefined;
    const key = keyOf(call, about);
    store?.metrics.requests.inc(REQUEST);
    const [kept] = (await store?.cache.get([key])) ?? [];
    if (kept !== undefined) {
      store?.metrics.hits.inc(REQUEST);
      return [kept];
    }
    const { json } = await this.#underWay.get(key, call.client, async (client) => {
      const answer = await find({ ...call, client });
      const isKept = answer.warnings.length === 0 && lengthOf(answer.json) <= ANSWER_MAX_BYTES;
      if (isKept) store?.cache.set(key, Buffer.concat(answer.json), ttlMs);
      return answer;
    });
    return json;
  }
}

function keyOf(call: Call, about: string): string {
  const parameters = new URLSearchParams(call.parameters);
  parameters.sort();
  const question = JSON.stringify([about, parameters.toString()]);
  return `cardinality:${call.tenant}:${createHash("sha256").update(question).digest("base64url")}`;
}
