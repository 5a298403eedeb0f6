/**
 * A heartbeat that a process finds at its start is measured by its own clock (ring/heartbeat-watch.ts). If that is ahead, running
 * members look dead until their next one: the process would fail pushes and queries, and take over their work.
 */
import type { Clock } from "../base/clock.ts";
import type { Member } from "../gossip/membership/member.ts";
import type { Instance } from "../ring/instance.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { parseMeta } from "./members.ts";

const POLL_MS = 100;
const RANDOM_SUFFIX = /-[0-9a-f]{8}$/;

export interface FirstHeartbeatsDependencies {
  readonly rings: readonly Pick<RingWatch, "view">[];
  /** The other live members of gossip. */
  readonly processes: () => readonly Pick<Member, "name" | "meta">[];
  readonly clock: Clock;
}

/** Resolves once no running member looks dead, or after `timeoutMs`. */
export async function firstHeartbeats(
  timeoutMs: number,
  { rings, processes, clock }: FirstHeartbeatsDependencies,
): Promise<void> {
  const untilMs = clock.monotonicMs() + timeoutMs;
  const isAwaited = (): boolean => {
    const startsMs = startsById(processes());
    // Both times are by its clock. An older entry is that of an earlier process, and the present one may be waiting here too.
    const isRunning = ({ id, serving, heartbeatMs }: Instance): boolean =>
      serving && heartbeatMs >= (startsMs.get(id) ?? Infinity);
    return rings.some(({ view }) =>
      view.members.some(({ instance, isAlive }) => !isAlive && isRunning(instance)),
    );
  };
  while (isAwaited() && clock.monotonicMs() < untilMs)
    await new Promise<void>((resolve) => void clock.after(POLL_MS, resolve));
}

/** By each instance id that a process may have. */
export function startsById(
  processes: readonly Pick<Member, "name" | "meta">[],
): Map<string, number> {
  const startsMs = new Map<string, number>();
  for (const { name, meta } of processes) {
    const { ingester, ruler, started_ms: started } = parseMeta(meta);
    for (const id of [name, name.replace(RANDOM_SUFFIX, ""), ingester, ruler])
      if (id !== undefined) startsMs.set(id, Math.max(startsMs.get(id) ?? 0, Number(started) || 0));
  }
  return startsMs;
}
