/** Whether senders can deliver, for a process that sees none of their pushes. Pure. */
import { type Member, type RingView, takesWrites } from "../ring/ring-view.ts";
import { hasCapability } from "./capabilities.ts";
import { stateOf } from "./state.ts";

/**
 * An ingester keeps its keys while its WAL is blocked, and after its death until its heartbeat times out.
 * `responding`: ids by gossip; undefined in a single process. `shardSize`: the tenants' default.
 */
export function acceptsPushes(
  view: RingView,
  responding: ReadonlySet<string> | undefined,
  shardSize: number,
): boolean {
  const fails = ({ instance }: Member): boolean =>
    stateOf(instance).isWalBlocked === true ||
    // Release 06bb0de does not tell gossip its id.
    (responding?.has(instance.id) === false && hasCapability(instance, "repair"));
  const writers = view.members.filter(takesWrites);
  // A few failures leave most shards alone.
  if (shardSize > 0 && shardSize < writers.length)
    return view.countUnits(writers.filter((one) => !fails(one))) >= view.minSuccess;
  // A push has keys all over the ring, and fails with any of them.
  const copies = Math.min(view.countUnits(writers), view.options.replicationFactor);
  return copies - view.countUnits(writers.filter(fails)) >= view.minSuccess;
}
