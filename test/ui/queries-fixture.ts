/** Pages about queries, with queries that nobody has asked. */

import { ActiveQueries } from "../../src/api/active-queries.ts";
import type { Call } from "../../src/api/api-route.ts";
import type { QueryOverview } from "../../src/api/api-server.ts";
import { QueryHistory } from "../../src/api/query-history.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { clusterQueries } from "../../src/status/cluster-queries.ts";
import { ownQueries } from "../../src/status/own-queries.ts";
import type { QueriesPagesSource } from "../../src/ui/queries/queries-source.ts";
import { CALLER } from "../testkit/query-caller.ts";
import { TestClock } from "../testkit/test-clock.ts";

export interface FakeQueries extends QueriesPagesSource, QueryOverview {
  /** Starts a query; its signal says whether it was ended. */
  ask(tenant: string, query: string): AbortSignal;
  /** One that is over. */
  remember(tenant: string, query: string, cpuMs: number, error?: string): void;
}

const HOUR_MS = 3_600_000;

export function fakeQueries(): FakeQueries {
  const clock = new TestClock();
  const nowMs = clock.nowMs();
  const active = new ActiveQueries({ clock, random: new SeededRandom(1) });
  const history = new QueryHistory();
  const questionOf = (query: string) => ({
    query,
    startMs: nowMs - HOUR_MS,
    endMs: nowMs,
    stepMs: 60_000,
  });
  const member = { node: "muninn-1", queries: ownQueries({ active, history }, clock) };
  return {
    ...clusterQueries(() => [member], clock),
    isCluster: true,
    hasExplore: true,
    active,
    history,
    nowMs: () => nowMs + 1500,
    ask: (tenant, query) => {
      const end = new AbortController();
      const call: Call = {
        tenant,
        policy: undefined,
        parameters: new URLSearchParams(),
        body: Buffer.alloc(0),
        labelName: "",
        accept: "",
        noStore: false,
        signal: end.signal,
        stats: { ...newQueryStats(), stage: "query execution", pieces: 3, piecesWanted: 30 },
        request: questionOf(query),
      };
      const leave = active.add({ op: "query_range", caller: CALLER, call }, end);
      end.signal.addEventListener("abort", leave);
      return end.signal;
    },
    remember: (tenant, query, cpuMs, error) =>
      history.add({
        tenant,
        caller: CALLER,
        request: questionOf(query),
        endedAtMs: nowMs,
        wallMs: 2 * cpuMs,
        cpuMs,
        samples: 1000,
        chunkBytes: 4096,
        cachedSteps: 30,
        askedSteps: 10,
        error,
      }),
  };
}
