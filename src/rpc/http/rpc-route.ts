import type { Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";

/** A route of the RPC server. */
export interface RpcRoute {
  readonly method: "GET" | "POST";
  readonly path: string;
  /** Name in metrics. */
  readonly operation: string;
  /** The call needs X-Scope-OrgID; "several": it may name more than one tenant, as in "a|b". */
  readonly forTenant: boolean | "several";
  /** The call can be made on a stream too. */
  readonly isStreamed?: boolean;
  /** Its bodies are limited apart from those of reads, so that reads cannot fail a push. */
  readonly isPush?: boolean;
  /** Nothing else refers to its responses' buffers, so they are freed once sent. */
  readonly ownsResponse?: boolean;
  /** An OpError is passed on to the caller. */
  readonly handle: (call: RpcCall) => Promise<RouteResponse>;
}

export interface RpcCall {
  /** "" on routes that are not for a tenant. */
  readonly tenant: string;
  readonly body: Buffer;
  /** Aborts when the caller disconnects; on a stream, only when the whole stream ends. */
  readonly signal: AbortSignal;
}

/** JSON that is encoded in steps; see list-response.ts. */
export interface ListResponse {
  readonly kind: "list";
  readonly parts: Work<Buffer[]>;
}

export type RouteResponse =
  | ListResponse
  | { readonly kind: "done" }
  | { readonly kind: "json"; readonly text: string }
  /** `preamble`: JSON about the bytes, sent before them. */
  | { readonly kind: "bytes"; readonly bytes: Uint8Array; readonly preamble: string }
  /** `preamble`: the same about the series. */
  | { readonly kind: "series"; readonly set: EncodedSeriesSet; readonly preamble?: string };
