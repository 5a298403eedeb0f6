import type { RingWatch } from "../../ring/ring-watch.ts";
import type { Calls } from "./call.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { type ClientDependencies, type Closable, connect, type RpcClient } from "./rpc-client.ts";

/** Clients by instance. One that is replaced or removed is closed once its calls in flight end. */
export class RpcPool<Client extends Closable> {
  readonly #open: (peer: Peer) => Client;
  readonly #entries = new Map<string, { readonly peer: Peer; readonly client: Client }>();
  readonly #closing = new Set<Promise<void>>();

  constructor(open: (peer: Peer) => Client) {
    this.#open = open;
  }

  /** An instance with a new address or epoch gets a new client. */
  clientFor(peer: Peer): Client {
    const known = this.#entries.get(peer.instanceId);
    if (known?.peer.address === peer.address && known.peer.epochMs === peer.epochMs) {
      return known.client;
    }
    const client = this.#open(peer);
    this.#entries.set(peer.instanceId, { peer, client });
    if (known !== undefined) this.#close(known.client);
    return client;
  }

  /** Closes the clients of all other instances. */
  retain(instanceIds: ReadonlySet<string>): void {
    for (const [instanceId, { client }] of this.#entries) {
      if (instanceIds.has(instanceId)) continue;
      this.#entries.delete(instanceId);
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
