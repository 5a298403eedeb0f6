/** From `memcached.addresses`, in Mimir's notation, to servers, and from a key to its server. */
import { createHash } from "node:crypto";
import { addressText, type Network, type NetworkAddress } from "../base/network.ts";

const MEMCACHED_PORT = 11_211;
const ADDRESS = /^(?:(dns|dnssrv|dnssrvnoa)\+)?(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+))(?::(\d{1,5}))?$/;

export type Resolver = Pick<Network, "lookup" | "lookupService">;

export interface MemcachedServer extends NetworkAddress {
  /** The name that `host` was resolved from, for the server's certificate. */
  readonly name: string;
}

interface Address {
  readonly scheme: string | undefined;
  readonly host: string;
  readonly port: number | undefined;
}

function parse(text: string): Address | undefined {
  const [, scheme, ipv6, host = ipv6, digits] = ADDRESS.exec(text) ?? [];
  if (host === undefined || Number(digits) < 1 || Number(digits) > 65_535) return undefined;
  return { scheme, host, port: digits === undefined ? undefined : Number(digits) };
}

export function addressesProblem(addresses: readonly string[]): string | undefined {
  if (addresses.length === 0) return "must be set when the backend is memcached";
  const wrong = addresses.find((address) => parse(address) === undefined);
  if (wrong === undefined) return undefined;
  return `"${wrong}" must be host:port, dns+host:port, dnssrv+name or dnssrvnoa+name`;
}

/** Rejects if a name does not resolve. */
export async function resolveServers(text: string, resolver: Resolver): Promise<MemcachedServer[]> {
  const address = parse(text);
  if (address === undefined) throw new Error(addressesProblem([text]));
  const { scheme, host, port } = address;
  const targets = scheme?.startsWith("dnssrv")
    ? (await resolver.lookupService(host)).map((found) => ({ ...found, port: port ?? found.port }))
    : [{ host, port: port ?? MEMCACHED_PORT }];
  const servers = targets.map(async (target): Promise<MemcachedServer[]> => {
    const isExpanded = scheme === "dns" || scheme === "dnssrv";
    const hosts = isExpanded ? await resolver.lookup(target.host) : [target.host];
    return hosts.map((found) => ({ host: found, port: target.port, name: target.host }));
  });
  return (await Promise.all(servers)).flat();
}

/** What a server is known by in `pickServer`. */
export function serverSeed(server: NetworkAddress): number {
  return createHash("sha256").update(addressText(server)).digest().readUInt32LE();
}

/**
 * Rendezvous hashing: all processes agree whatever the order of their lists, and a server that
 * comes or goes moves only its own keys.
 */
export function pickServer<Server extends { readonly seed: number }>(
  servers: Iterable<Server>,
  keyHash: number,
): Server | undefined {
  let best: Server | undefined;
  let bestScore = -1;
  for (const server of servers) {
    let mixed = Math.imul(keyHash ^ server.seed, 0x9e37_79b1);
    mixed = Math.imul(mixed ^ (mixed >>> 15), 0x85eb_ca6b);
    const score = (mixed ^ (mixed >>> 13)) >>> 0;
    if (score > bestScore) [best, bestScore] = [server, score];
  }
  return best;
}
