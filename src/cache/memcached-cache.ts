/**
 * A cache spread over Memcached servers. Each server has its own connection and circuit breaker, so
 * one that is down costs only its own keys.
 */
import { crc32 } from "node:zlib";
import type { Clock } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { addressText } from "../base/network.ts";
import type { Cache } from "./cache.ts";
import {
  type MemcachedServer,
  pickServer,
  type Resolver,
  resolveServers,
  serverSeed,
} from "./memcached-servers.ts";

const RESOLVE_PERIOD_MS = 30_000;
/** While a name does not resolve: the servers may be starting together with this process. */
const RESOLVE_RETRY_MS = 2_000;

export interface MemcachedCacheDependencies {
  readonly resolver: Resolver;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly open: (server: MemcachedServer) => Cache;
}

interface Member {
  readonly seed: number;
  readonly cache: Cache;
}

export class MemcachedCache implements Cache {
  readonly #addresses: readonly string[];
  readonly #deps: MemcachedCacheDependencies;
  /** By configured address. A name that stops resolving keeps its servers. */
  readonly #resolved = new Map<string, readonly MemcachedServer[]>();
  readonly #unresolved = new Set<string>();
  readonly #members = new Map<string, Member>();
  #resolveAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(addresses: readonly string[], deps: MemcachedCacheDependencies) {
    this.#addresses = addresses;
    this.#deps = deps;
    this.#resolveIfDue();
  }

  async get(keys: readonly string[]): Promise<(Uint8Array | undefined)[]> {
    this.#resolveIfDue();
    const values = new Array<Uint8Array | undefined>(keys.length).fill(undefined);
    const groups = Map.groupBy(keys.entries(), ([, key]) => this.#memberOf(key));
    await Promise.all(
      Array.from(groups, async ([member, entries]) => {
        const found = await member?.cache.get(entries.map(([, key]) => key));
        for (const [at, [index]] of entries.entries()) values[index] = found?.[at];
      }),
    );
    return values;
  }

  set(key: string, value: Uint8Array, ttlMs: number): void {
    this.#memberOf(key)?.cache.set(key, value, ttlMs);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#use([]);
  }

  #memberOf(key: string): Member | undefined {
    return pickServer(this.#members.values(), crc32(key));
  }

  /** In the background: no query waits for DNS. */
  #resolveIfDue(): void {
    if (this.#isClosed || this.#deps.clock.monotonicMs() < this.#resolveAtMs) return;
    this.#resolveAtMs = Number.POSITIVE_INFINITY;
    void this.#resolveAll();
  }

  async #resolveAll(): Promise<void> {
    await Promise.all(this.#addresses.map((address) => this.#resolve(address)));
    const waitMs = this.#unresolved.size > 0 ? RESOLVE_RETRY_MS : RESOLVE_PERIOD_MS;
    this.#resolveAtMs = this.#deps.clock.monotonicMs() + waitMs;
    if (!this.#isClosed) await this.#use([...this.#resolved.values()].flat());
  }

  async #resolve(address: string): Promise<void> {
    try {
      this.#resolved.set(address, await resolveServers(address, this.#deps.resolver));
      this.#unresolved.delete(address);
    } catch (error) {
      if (this.#unresolved.has(address)) return;
      this.#unresolved.add(address);
      const fields = { address, err: errorMessage(error) };
      this.#deps.logger.warn(fields, "a name in memcached.addresses does not resolve");
    }
  }

  async #use(servers: readonly MemcachedServer[]): Promise<void> {
    const wanted = new Map(servers.map((server) => [addressText(server), server]));
    for (const [address, server] of wanted) {
      if (this.#members.has(address)) continue;
      this.#members.set(address, { seed: serverSeed(server), cache: this.#deps.open(server) });
    }
    const gone = [...this.#members].filter(([address]) => !wanted.has(address));
    for (const [address] of gone) this.#members.delete(address);
    await Promise.all(gone.map(([, { cache }]) => cache.close()));
  }
}
