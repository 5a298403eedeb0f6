/** Which of a machine's addresses it gives to the other members of a cluster. */
import ipaddr from "ipaddr.js";
import type { InterfaceChoice } from "../base/network.ts";

/** By name, as `os.networkInterfaces()` gives them. */
export type Interfaces = Readonly<
  Record<string, readonly { readonly address: string }[] | undefined>
>;

const PRIVATE_RANGES: ReadonlySet<string> = new Set(["private", "uniqueLocal", "carrierGradeNat"]);

/** Bridges to containers and virtual machines: their addresses are private, and mean nothing on another host. */
const LOCAL_BRIDGE = /^(?:docker|podman|virbr|lx[cd]br|cni|br-[0-9a-f]{12}$)/;

/**
 * The wanted IP version first; then the order of the names, if there are any; then private before public. Link-local addresses are
 * never taken, and loopback only from an interface that was named.
 */
export function chooseHost(
  interfaces: Interfaces,
  { names, prefersIpv6 }: InterfaceChoice,
): string | undefined {
  const isNamed = names.length > 0;
  const candidates = Object.entries(interfaces).flatMap(([name, addresses = []]) =>
    addresses.flatMap(({ address }) => {
      const parsed = ipaddr.parse(address);
      const range = parsed.range();
      const isWanted = isNamed ? names.includes(name) : range !== "loopback";
      if (!isWanted || range === "linkLocal") return [];
      return {
        address,
        isLocal: Number(range === "loopback" || (!isNamed && LOCAL_BRIDGE.test(name))),
        isOtherVersion: Number((parsed.kind() === "ipv6") !== prefersIpv6),
        position: names.indexOf(name),
        isPublic: Number(!PRIVATE_RANGES.has(range)),
      };
    }),
  );
  return candidates.toSorted(
    (left, right) =>
      left.isOtherVersion - right.isOtherVersion ||
      left.isLocal - right.isLocal ||
      left.position - right.position ||
      left.isPublic - right.isPublic,
  )[0]?.address;
}
