/**
 * Release 0.4.0 stores both replicas of an HA pair by default, and its ingesters do not tell who wrote a series, so a standby's own
 * series would be dropped. The new default therefore begins when no ingester or distributor of that release is alive.
 */
import type { Limits, LimitsSource } from "../model/limits.ts";
import { softwareVersions } from "../replication/state.ts";
import type { RingView } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";

export function withoutHaWhileMixed(
  source: LimitsSource,
  rings: readonly Pick<RingWatch, "view">[],
): LimitsSource {
  const changed = new WeakMap<Limits, Limits>();
  let views: readonly RingView[] = [];
  let wasMixed = false;
  let switches = 0;
  const isMixed = (): boolean => {
    if (rings.every(({ view }, at) => view === views[at])) return wasMixed;
    views = rings.map(({ view }) => view);
    if (views.some(hasOldMember) !== wasMixed) {
      wasMixed = !wasMixed;
      switches++;
    }
    return wasMixed;
  };
  return {
    forTenant(tenant: string): Limits {
      const limits = source.forTenant(tenant);
      if (!isMixed()) return limits;
      const own = changed.get(limits) ?? { ...limits, acceptHaSamples: false };
      changed.set(limits, own);
      return own;
    },
    get version(): number {
      isMixed();
      return source.version + switches;
    },
  };
}

function hasOldMember({ members }: RingView): boolean {
  return members.some(
    ({ instance, isAlive }) =>
      isAlive && softwareVersions(instance).get("muninn")?.startsWith("0.4."),
  );
}
