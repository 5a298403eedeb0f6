import type { Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";

/** One path of the listener for other members. */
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
  /** Nothing else holds the series or bytes of its answers, so they are freed once sent. */
  readonly ownsAnswer?: boolean;
  /** Rejects with an OpError for whatever the caller is to know. */
  readonly answer: (call: RpcCall) => Promise<RpcAnswer>;
}

export interface RpcCall {
  /** "" on routes that are not for a tenant. */
  readonly tenant: string;
  readonly body: Buffer;
  /** Fires when the caller has gone away; on a stream, where it cannot be told of one call, when the stream has ended. */
  readonly signal: AbortSignal;
}

/** JSON that is too long to be written at once; see list-answer.ts. */
export interface ListAnswer {
  readonly kind: "list";
  readonly parts: Work<Buffer[]>;
}

export type RpcAnswer =
  | ListAnswer
  | { readonly kind: "done" }
  | { readonly kind: "json"; readonly text: string }
  /** `preamble`: JSON about the bytes, sent before them. */
  | { readonly kind: "bytes"; readonly bytes: Uint8Array; readonly preamble: string }
  /** `preamble`: the same about the series. */
  | { readonly kind: "series"; readonly set: EncodedSeriesSet; readonly preamble?: string };
