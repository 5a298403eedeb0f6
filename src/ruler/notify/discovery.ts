/** The Alertmanagers that a target stands for. Tenants with the same target share its lookups. */
import { LRUCache } from "lru-cache";
import { addressText, type NetworkAddress } from "../../base/network.ts";
import type { Target } from "./config.ts";
import type { NotifierDependencies } from "./types.ts";

const TARGETS_CACHED_MAX = 1024;
const ADDRESSES_MAX = 256;

interface Lookup {
  readonly atMs: number;
  readonly addresses: Promise<NetworkAddress[]>;
}

export function urlOf(target: Target, { host, port }: Pick<Target, "host" | "port">): string {
  const address = addressText({ host, port: port ?? defaultPort(target) });
  return new URL(`${target.protocol}//${address}${target.path}`).href;
}

function defaultPort({ protocol }: Target): number {
  return protocol === "https:" ? 443 : 80;
}

export class Discovery {
  readonly #dependencies: Pick<NotifierDependencies, "clock" | "dns">;
  readonly #lookups = new LRUCache<string, Lookup>({ max: TARGETS_CACHED_MAX });

  constructor(dependencies: Pick<NotifierDependencies, "clock" | "dns">) {
    this.#dependencies = dependencies;
  }

  /** At least one, from a lookup that began less than `maxAgeMs` ago. */
  async urls(target: Target, maxAgeMs: number): Promise<string[]> {
    const key = `${target.lookup} ${target.host} ${target.port ?? target.protocol}`;
    const nowMs = this.#dependencies.clock.monotonicMs();
    let lookup = this.#lookups.get(key);
    if (lookup === undefined || nowMs - lookup.atMs >= maxAgeMs) {
      lookup = { atMs: nowMs, addresses: this.#resolve(target) };
      this.#lookups.set(key, lookup);
    }
    const addresses = await lookup.addresses;
    if (addresses.length === 0 || addresses.length > ADDRESSES_MAX) {
      throw new Error(`found ${addresses.length} addresses; expected 1 to ${ADDRESSES_MAX}`);
    }
    return [...new Set(addresses.map((address) => urlOf(target, address)))];
  }

  async #resolve(target: Target): Promise<NetworkAddress[]> {
    const { dns } = this.#dependencies;
    const addressesOf = async ({ host, port }: NetworkAddress): Promise<NetworkAddress[]> =>
      (await dns.lookup(host)).map((address) => ({ host: address, port }));
    if (target.lookup === "dns") {
      return await addressesOf({ host: target.host, port: target.port ?? defaultPort(target) });
    }
    const records = (await dns.lookupService(target.host)).map(({ host, port }) => ({
      host: host.replace(/\.$/, ""),
      port: target.port ?? port,
    }));
    if (target.lookup === "dnssrvnoa" || records.length > ADDRESSES_MAX) return records;
    // A record whose host is gone must not hide the others.
    const results = await Promise.allSettled(records.map(addressesOf));
    const [first] = results;
    const found = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
    if (found.length === 0 && first?.status === "rejected") throw first.reason;
    return found;
  }
}
