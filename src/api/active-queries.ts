/** In-flight queries of this process, for the pages to list and cancel. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Random } from "../base/random.ts";
import { newUlid } from "../base/ulid.ts";
import type { QueryCaller } from "../rpc/calls/queries.ts";
import type { Call } from "./api-route.ts";

export interface ActiveQuery {
  /** Random, so that it is unique in a cluster, and another site's form cannot name it. */
  readonly id: string;
  readonly op: string;
  readonly caller: QueryCaller;
  readonly startedAtMs: number;
  /** Live: its stats change while the query runs. */
  readonly call: Call;
}

export class ActiveQueries {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #queries = new Map<
    string,
    { readonly query: ActiveQuery; readonly end: AbortController }
  >();

  constructor({ clock, random }: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = clock;
    this.#random = random;
  }

  /** `end` cancels the query. Call the returned function when it finishes. */
  add(query: Pick<ActiveQuery, "op" | "caller" | "call">, end: AbortController): () => void {
    const startedAtMs = this.#clock.nowMs();
    const id = newUlid(startedAtMs, this.#random);
    this.#queries.set(id, { query: { ...query, id, startedAtMs }, end });
    return () => this.#queries.delete(id);
  }

  /** Oldest first. */
  all(): ActiveQuery[] {
    return Array.from(this.#queries.values(), ({ query }) => query);
  }

  /** False if the query is not running. */
  kill(id: string): boolean {
    const found = this.#queries.get(id);
    found?.end.abort(
      new OpError("query-killed", "the query was canceled by an operator or a user of its tenant"),
    );
    return found !== undefined;
  }
}
