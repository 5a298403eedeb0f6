import type { KnownQuery, QueryShape } from "../../api/query-history.ts";
import type { FinishedRequest, QueryViewer, RunningQuery } from "../../rpc/calls/queries.ts";

/** `node`: the member that the client sent it to. */
export type OnNode<Query> = Query & { readonly node: string };

interface Listing {
  /** Whose queries are missing, and why. */
  readonly warnings: readonly string[];
}

export interface RunningQueries extends Listing {
  /** Oldest first. */
  readonly queries: readonly OnNode<RunningQuery>[];
}

export interface FinishedQueries extends Listing {
  /** Most recently run first. */
  readonly shapes: readonly QueryShape[];
  /** Newest first. */
  readonly recent: readonly OnNode<KnownQuery>[];
}

/** Where the pages about queries get what they show: from all members. */
export interface QueriesPagesSource {
  readonly isCluster: boolean;
  /** This process answers queries itself. */
  readonly hasExplore: boolean;
  nowMs(): number;
  running(viewer: QueryViewer): Promise<RunningQueries>;
  finished(request: FinishedRequest): Promise<FinishedQueries>;
  /** Rejects with "query-unknown" if no member has the query, or the viewer may not see it. */
  cancel(viewer: QueryViewer, id: string): Promise<void>;
}
