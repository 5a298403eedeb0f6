/** Keeps the results cache right for tenants with sidecars. */
import type { Clock } from "../../base/clock.ts";
import { tenantsOf } from "../../query/tenants.ts";
import { type KnownSidecar, RECENT_MS, shortHash } from "../../rpc/sidecar.ts";
import type { InvalidationSource } from "./invalidation-state.ts";

type Source = Pick<InvalidationSource, "of">;

/**
 * Nobody reports samples that reach a Prometheus late, so no answer about its recent hours is used again. Older answers last until a
 * sidecar comes, goes or changes its standing.
 */
export function withSidecarInvalidation(
  inner: Source,
  sidecars: { of(tenant: string): readonly KnownSidecar[] },
  clock: Clock,
): Source {
  let marks = 0;
  return {
    of: async (name, signal) => {
      const state = await inner.of(name, signal);
      const known = tenantsOf(name).flatMap((tenant) => sidecars.of(tenant));
      if (state === undefined || known.length === 0) return state;
      const who = shortHash(
        known.map(({ member, source }) => [member.instance.id, source.isRefused]),
      );
      const nowMs = clock.nowMs();
      return {
        ...state,
        blocksMark: (range, resolutionMaxMs) =>
          range.maxTimeMs >= nowMs - RECENT_MS
            ? `once ${nowMs} ${marks++}`
            : `${state.blocksMark(range, resolutionMaxMs)} ${who}`,
      };
    },
  };
}
