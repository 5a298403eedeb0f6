/** The clocks of the other members, compared with ours. */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { InstanceStatus } from "../ring/status.ts";
import type { MemberStatus } from "../rpc/calls/status.ts";
import type { Clients } from "../rpc/http/rpc-pool.ts";
import { clockSkewMs } from "../ui/ring/ring-notices.ts";
import type { ClockOffset } from "../ui/views.ts";

/**
 * Members are asked, because heartbeats follow the clock that a process started with, and miss one
 * that was set since. They stand in for a member that does not respond.
 */
export function memberClocks(
  instances: readonly InstanceStatus[],
  pool: Clients<Pick<MemberStatus, "time">>,
  clock: Clock,
): Promise<ClockOffset[]> {
  // A process is in several rings.
  const byAddress = new Map(instances.map((instance) => [instance.address, instance]));
  const askedMs = clock.nowMs();
  const offsetOf = async (instance: InstanceStatus): Promise<ClockOffset> => {
    const { id: name, address } = instance;
    try {
      const { nowMs: theirsMs } = await pool.clientFor({ instanceId: name, address }).time();
      return { name, offsetMs: theirsMs - clock.nowMs() };
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      return { name, offsetMs: clockSkewMs(instance, askedMs) };
    }
  };
  return Promise.all(byAddress.values().map(offsetOf));
}
