/** Chooses the network interface whose address a process advertises. */
import { OpError } from "../base/errors.ts";
import type { InterfaceChoice, Network } from "../base/network.ts";
import type { Config } from "../config/config.ts";

type InterfaceOptions = Pick<Config["ring"], "instanceInterfaceNames" | "instanceEnableIpv6">;

/** A process has one RPC listener and one gossip socket, so a ring that names no interfaces follows one that does. */
export function interfaceChoice(config: Config, own: InterfaceOptions): InterfaceChoice {
  const { ring, distributorRing, querierRing, storeGatewayRing, compactorRing, sidecarRing } =
    config;
  const all = [
    own,
    ring,
    distributorRing,
    querierRing,
    storeGatewayRing,
    compactorRing,
    sidecarRing,
  ];
  const lists = all.map((options) => options.instanceInterfaceNames);
  return {
    names: lists.find((names) => names.length > 0) ?? [],
    prefersIpv6: all.some((options) => options.instanceEnableIpv6),
  };
}

/** `isCalled`: peers will use the address, so a configured interface must have one. */
export function interfaceHost(
  network: Pick<Network, "reachableHost">,
  choice: InterfaceChoice,
  isCalled: boolean,
): string {
  const host = network.reachableHost(choice);
  if (host !== undefined || choice.names.length === 0 || !isCalled) return host ?? "127.0.0.1";
  throw new OpError(
    "listen-failed",
    `none of the network interfaces ${choice.names.join(", ")} is up and has an address to advertise; see -ingester.ring.instance-interface-names or the same flag of this component's ring`,
  );
}
