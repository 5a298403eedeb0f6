/** The running and finished queries of all members, merged. */
import { mergedShapes } from "../api/query-history.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { MemberQueries } from "../rpc/calls/queries.ts";
import { formatCount } from "../ui/format.ts";
import type { QueriesPagesSource } from "../ui/queries/queries-source.ts";
import { RUNNING_MAX } from "./own-queries.ts";

/** A member that takes queries, or the reason why it cannot be asked. */
export interface QueryMember {
  readonly node: string;
  readonly queries: MemberQueries | string;
}

interface Answers<Answer> {
  readonly answers: readonly (Answer & { readonly node: string })[];
  readonly warnings: string[];
}

export function clusterQueries(
  members: () => readonly QueryMember[],
  clock: Clock,
): Omit<QueriesPagesSource, "isCluster" | "hasExplore"> {
  return {
    nowMs: () => clock.nowMs(),

    running: async (viewer) => {
      const { answers, warnings } = await askAll(members(), (one) => one.running(viewer), clock);
      const queries = answers.flatMap(({ node, shiftMs, queries: own }) =>
        own.map((query) => ({ ...query, node, startedAtMs: query.startedAtMs + shiftMs })),
      );
      for (const { node } of answers.filter(({ omitted }) => omitted > 0)) {
        warnings.push(`Queries of ${node} are cut to the ${formatCount(RUNNING_MAX)} oldest.`);
      }
      return { queries: queries.sort((a, b) => a.startedAtMs - b.startedAtMs), warnings };
    },

    finished: async (request) => {
      const { answers, warnings } = await askAll(members(), (one) => one.finished(request), clock);
      const recent = answers.flatMap(({ node, shiftMs, recent: own }) =>
        own.map((query) => ({ ...query, node, endedAtMs: query.endedAtMs + shiftMs })),
      );
      const shapes = answers.flatMap(({ shiftMs, shapes: own }) =>
        own.map(({ last, ...shape }) => ({
          ...shape,
          last: { ...last, endedAtMs: last.endedAtMs + shiftMs },
        })),
      );
      recent.sort((a, b) => b.endedAtMs - a.endedAtMs);
      return { shapes: mergedShapes(shapes), recent: recent.slice(0, request.recentMax), warnings };
    },

    cancel: async (viewer, id) => {
      const request = { ...viewer, id };
      const { answers, warnings } = await askAll(members(), (one) => one.cancel(request), clock);
      if (answers.some(({ isCanceled }) => isCanceled)) return;
      if (warnings.length === 0) {
        throw new OpError("query-unknown", `query ${id} is not running; it may have finished`);
      }
      const message = `query ${id} is not running on any member that responded. ${warnings.join(" ")}`;
      throw new OpError("query-unknown", message, { httpStatus: 503 });
    },
  };
}

/** `shiftMs` turns a member's times into ours, so that ages and order hold where clocks differ. */
async function askAll<Answer extends object>(
  members: readonly QueryMember[],
  ask: (member: MemberQueries) => Promise<Answer & { readonly nowMs?: number }>,
  clock: Clock,
): Promise<Answers<Answer & { readonly shiftMs: number }>> {
  const parts = await Promise.all(
    members.map(async ({ node, queries }) => {
      if (typeof queries === "string") return { node, gap: queries };
      try {
        const answer = await ask(queries);
        const nowMs = clock.nowMs();
        return { node, answer: { ...answer, node, shiftMs: nowMs - (answer.nowMs ?? nowMs) } };
      } catch (error) {
        if (!(error instanceof OpError)) throw error;
        return { node, gap: error.message };
      }
    }),
  );
  const warnings = [...Map.groupBy(parts, ({ gap }) => gap)].flatMap(([gap, group]) =>
    gap === undefined
      ? []
      : `Queries of ${group.map(({ node }) => node).join(", ")} are missing: ${gap}.`,
  );
  return { answers: parts.flatMap(({ answer }) => answer ?? []), warnings };
}
