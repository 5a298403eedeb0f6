import type { RingName } from "../cluster/ring-names.ts";
import { instanceAddress } from "../cluster/rings.ts";
import type { Rpc } from "../cluster/rpc.ts";
import type { Context } from "../process/context.ts";
import type { RingMember } from "../replication/ring-member.ts";

/** As a module: in the ring from its start to its stop, and forgotten there afterwards. */
export function membership(
  name: RingName,
  part: RingMember,
  context: Context,
  rpc: Pick<Rpc, "address">,
) {
  return {
    part,
    start: async () => {
      await part.enter(instanceAddress(context, name, rpc.address));
      await part.ready();
    },
    stop: () => part.leave({ unregister: true }),
  };
}
