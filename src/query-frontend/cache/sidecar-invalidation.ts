/** Cache invalidation for tenants with sidecars. */
import type { Clock } from "../../base/clock.ts";
import { tenantsOf } from "../../query/tenants.ts";
import { type KnownSidecar, RECENT_MS, shortHash } from "../../rpc/sidecar.ts";
import { type InvalidationSource, NEVER_VALID } from "./invalidation-state.ts";

type Source = Pick<InvalidationSource, "of">;

/**
 * Prometheus does not report late samples, so results for its recent hours are never reused. Older
 * results are invalidated when a sidecar joins, leaves or is refused.
 */
export function withSidecarInvalidation(
  inner: Source,
  sidecars: { of(tenant: string): readonly KnownSidecar[] },
  clock: Clock,
): Source {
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
        blocksMark: (range) => {
          const mark = range.maxTimeMs >= nowMs - RECENT_MS ? NEVER_VALID : state.blocksMark(range);
          return mark === NEVER_VALID ? mark : `${mark} ${who}`;
        },
      };
    },
  };
}
