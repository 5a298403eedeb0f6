import type { RingName } from "../cluster/ring-names.ts";
import { instanceAddress } from "../cluster/rings.ts";
import type { RingMember } from "../replication/ring-member.ts";
import type { Context } from "./module.ts";
import type { Rpc } from "./rpc.ts";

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
