/** What an endpoint of the query API is: its place, and a function from a call to an answer. */
import type { Buffer } from "node:buffer";
import type { QueryStats } from "../query/stats.ts";
import type { WindowedQuery } from "../query/window.ts";
import type { JsonParts } from "./json.ts";

export interface ApiRoute {
  readonly methods: readonly ("GET" | "POST")[];
  /** Below `/prometheus/api/v1/`. */
  readonly path: string;
  /** The kind of request, for metrics. Those that begin with "query" are logged with what they cost. */
  readonly op: string;
  /** Not for `X-Scope-OrgID: a|b`. */
  readonly isForOneTenant?: boolean;
  /** At `/api/v1/…` too, where Mimir has it. */
  readonly isAlsoAtRoot?: boolean;
  /** Rejects with an OpError for whatever the client or the operator can do something about. */
  readonly handle: (call: Call) => Promise<JsonParts | Buffer | RawResponse>;
}

/** Not JSON. */
export interface RawResponse {
  readonly body: Buffer;
  readonly headers: Readonly<Record<string, string>>;
}

/** One request. */
export interface Call {
  readonly tenant: string;
  readonly parameters: URLSearchParams;
  /** Of a POST; empty else. */
  readonly body: Buffer;
  /** Of the path. */
  readonly labelName: string;
  /** `Cache-Control: no-store`: the client wants neither an answer that was kept, nor this one kept. */
  readonly noStore: boolean;
  /** Aborts when the client goes away, or an operator ends the query. */
  readonly signal: AbortSignal;
  readonly stats: QueryStats;
  /** Of a query, once its parameters are read. */
  request: WindowedQuery | undefined;
}
