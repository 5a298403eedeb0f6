/**
 * What a person writes to name members that are there already:
 *
 *   10.0.0.1, 10.0.0.1:7946, [fd00::1]:7946, host, host:7946   one address, or all addresses of a name
 *   name/host:7946                                             the same, with the node's name before it
 *   dns+host:7946                                              all addresses of a name
 *   dnssrv+service[:port], dnssrvnoa+service[:port]            all targets of SRV records; a port replaces theirs
 *
 * The two SRV forms are the same here: dskit leaves the targets of the second for memberlist to resolve.
 */
import type { Network, NetworkAddress } from "../base/network.ts";
import { hostFromBytes, tryHostToBytes } from "./codec/ip-address.ts";

/** The hosts that it stands for, as names or addresses. Rejects if it makes no sense or has no SRV records. */
export async function hostsOf(
  text: string,
  defaultPort: number,
  network: Pick<Network, "lookupService">,
): Promise<NetworkAddress[]> {
  const [, scheme = "dns", rest = ""] = /^(?:([^+/]*)\+)?(.*)$/s.exec(text) ?? [];
  if (scheme === "dns") return [splitHostPort(rest.slice(rest.indexOf("/") + 1), defaultPort)];
  if (scheme !== "dnssrv" && scheme !== "dnssrvnoa") {
    throw new Error(`"${scheme}+" is not a known lookup type: use dns+, dnssrv+ or dnssrvnoa+`);
  }
  const { host: service, port } = splitHostPort(rest, 0);
  const records = await network.lookupService(service);
  return records.map((record) => ({ host: record.host, port: port || record.port }));
}

/** Rejects if a name does not resolve. */
export async function addressesOfHost(
  { host, port }: NetworkAddress,
  network: Pick<Network, "lookup">,
): Promise<NetworkAddress[]> {
  const hosts = canonicalHost(host) === undefined ? await network.lookup(host) : [host];
  return hosts.map((found) => ({ host: canonicalHost(found) ?? found, port }));
}

/** The spelling that members are known by; undefined for what is no IP address. */
export function canonicalHost(host: string): string | undefined {
  const bytes = tryHostToBytes(host);
  return bytes === undefined ? undefined : hostFromBytes(bytes);
}

function splitHostPort(text: string, defaultPort: number): NetworkAddress {
  if (tryHostToBytes(text) !== undefined) return { host: text, port: defaultPort };
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  if (host === undefined || (port < 1 && match?.[3] !== undefined) || port > 65_535) {
    throw new Error(
      `${JSON.stringify(text)} is not a valid address: use host, host:port or [IPv6]:port`,
    );
  }
  return { host, port };
}
