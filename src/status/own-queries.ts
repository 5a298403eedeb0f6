/** What this process tells a page, its own or another member's, about its queries. */
import type { ActiveQuery } from "../api/active-queries.ts";
import type { QueryOverview } from "../api/api-server.ts";
import { shortened } from "../api/query-caller.ts";
import { type KnownQuery, QUERY_HISTORY_DEFAULTS } from "../api/query-history.ts";
import type { Clock } from "../base/clock.ts";
import { ownsAll, shownTenant } from "../query/tenants.ts";
import type {
  MemberQueries,
  QueryCaller,
  QueryViewer,
  RunningQuery,
} from "../rpc/calls/queries.ts";

export const RUNNING_MAX = 1000;

export function ownQueries({ active, history }: QueryOverview, clock: Clock): MemberQueries {
  const visibleActive = (viewer: QueryViewer): ActiveQuery[] => {
    const isVisible = visibleTo(viewer);
    return active.all().filter(({ call, caller }) => isVisible(call.tenant, caller));
  };
  return {
    running: async (viewer) => {
      const all = visibleActive(viewer);
      const queries = all.slice(0, RUNNING_MAX).map(runningQuery);
      return { nowMs: clock.nowMs(), omitted: all.length - queries.length, queries };
    },
    finished: async (request) => {
      const isVisible = visibleTo(request);
      const isAsked = ({ tenant, caller }: KnownQuery): boolean =>
        isVisible(tenant, caller) && tenant === (request.tenant ?? tenant);
      return {
        nowMs: clock.nowMs(),
        shapes: history.shapes().filter(({ last }) => isAsked(last)),
        recent: history.recent().filter(isAsked).slice(0, request.recentMax),
      };
    },
    cancel: async (request) => ({
      isCanceled:
        visibleActive(request).some(({ id }) => id === request.id) && active.kill(request.id),
    }),
  };
}

function visibleTo({
  tenants,
  policy,
}: QueryViewer): (tenant: string, caller: QueryCaller) => boolean {
  const isOwn = ownsAll(tenants);
  return (tenant, { policies }) =>
    isOwn(tenant) && (policy === undefined || policies.includes(policy));
}

function runningQuery({ call, ...query }: ActiveQuery): RunningQuery {
  const { tenant, request, stats } = call;
  const { stage, pieces, piecesWanted, fetchedSeries, fetchedChunkBytes } = stats;
  const text = shortened(request?.query ?? "", QUERY_HISTORY_DEFAULTS.textMaxCharacters);
  return {
    ...query,
    tenant: shownTenant(tenant),
    request: request && {
      query: text,
      startMs: request.startMs,
      endMs: request.endMs,
      stepMs: request.stepMs,
    },
    isShortened: request !== undefined && text !== request.query,
    stage,
    pieces,
    piecesWanted,
    fetchedSeries,
    fetchedChunkBytes,
  };
}
