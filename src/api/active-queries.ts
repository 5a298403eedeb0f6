/** What clients of this process have asked and not been answered yet, for people who want to see it, or to end it. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Random } from "../base/random.ts";
import { newUlid } from "../base/ulid.ts";
import type { Call } from "./api-route.ts";

export interface ActiveQuery extends Caller {
  /** Also unlike those of other processes: whoever ends a query must not end another one there. */
  readonly id: string;
  readonly startedAtMs: number;
  /** Goes on while it is looked at. */
  readonly call: Call;
}

export interface Caller {
  readonly op: string;
  readonly clientAddress: string;
  readonly userAgent: string;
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

  /** `end` ends the query. Call the returned function when it is over. */
  add(call: Call, caller: Caller, end: AbortController): () => void {
    const startedAtMs = this.#clock.nowMs();
    const id = newUlid(startedAtMs, this.#random);
    this.#queries.set(id, { query: { ...caller, id, startedAtMs, call }, end });
    return () => this.#queries.delete(id);
  }

  /** The oldest first. */
  all(): ActiveQuery[] {
    return Array.from(this.#queries.values(), ({ query }) => query);
  }

  /** False: there is no such query, or not any more. */
  kill(id: string): boolean {
    const found = this.#queries.get(id);
    found?.end.abort(new OpError("query-killed", "an operator has ended the query"));
    return found !== undefined;
  }
}
