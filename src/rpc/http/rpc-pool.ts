import type { RingWatch } from "../../ring/ring-watch.ts";
import type { Calls } from "./call.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { type ClientDependencies, connect, type RpcClient } from "./rpc-client.ts";

/** What a caller needs of a pool. */
export interface Clients<Api> {
  clientFor(peer: Peer): Api;
}

/** Clients by instance. One that is replaced or removed is closed once its calls in flight end. */
export class RpcPool<Client extends RpcClient<unknown>> {
  readonly #open: (peer: Peer) => Client;
  readonly #clients = new Map<string, Client>();
  readonly #closing = new Set<Promise<void>>();

  constructor(open: (peer: Peer) => Client) {
    this.#open = open;
  }

  get clients(): ReadonlyMap<string, Client> {
    return this.#clients;
  }

  /** An instance with a new address or epoch gets a new client. */
  clientFor(peer: Peer): Client {
    const known = this.#clients.get(peer.instanceId);
    if (known?.peer.address === peer.address && known.peer.epochMs === peer.epochMs) {
      return known;
    }
    const client = this.#open(peer);
    this.#clients.set(peer.instanceId, client);
    if (known !== undefined) this.#close(known);
    return client;
  }

  /** Closes the clients of all other instances. */
  retain(instanceIds: ReadonlySet<string>): void {
    for (const [instanceId, client] of this.#clients) {
      if (instanceIds.has(instanceId)) continue;
      this.#clients.delete(instanceId);
      this.#close(client);
    }
  }

  /** From now on, closes the client of an instance that leaves the ring. */
  follow(ring: Pick<RingWatch, "onChange" | "view">): void {
    ring.onChange(() => this.retain(new Set(ring.view.members.map(({ instance }) => instance.id))));
  }

  /** Resolves when no call is in flight. */
  async close(): Promise<void> {
    this.retain(new Set());
    await Promise.all(this.#closing);
  }

  #close(client: Client): void {
    const closed = client.close().finally(() => this.#closing.delete(closed));
    this.#closing.add(closed);
  }
}

/** `component` names the peers in errors. `options` is first read for the first client, since it exists only once RPC has started. */
export function poolOf<Api>(
  calls: Calls<Api>,
  component: Peer["component"],
  options: () => RpcClientOptions,
  deps: ClientDependencies,
): RpcPool<RpcClient<Api>> {
  return new RpcPool((peer) => connect(calls, { ...peer, component }, options(), deps));
}
