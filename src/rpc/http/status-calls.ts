import type { Clock } from "../../base/clock.ts";
import { type MemberStatus, STATUS_CALLS } from "../calls/status.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { connect, type RpcClient } from "./rpc-client.ts";
import { RpcPool } from "./rpc-pool.ts";

export class StatusPool extends RpcPool<RpcClient<MemberStatus>> {
  constructor(options: () => RpcClientOptions, clock: Clock) {
    super((peer) => connect(STATUS_CALLS, { ...peer, component: "member" }, options(), { clock }));
  }

  time(peer: Peer): ReturnType<MemberStatus["time"]> {
    return this.clientFor(peer).time();
  }
}
