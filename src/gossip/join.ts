/** Joining: resolves seeds and exchanges state with their addresses, many at a time, so that a dead one holds up no other. */
import { errorMessage } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { addressText, type Network, type NetworkAddress } from "../base/network.ts";
import type { NodeState } from "./codec/node-state.ts";
import { addressesOfHost, hostsOf } from "./join-address.ts";
import { Rebuffed } from "./streams.ts";

export interface JoinFailure {
  readonly target: string;
  readonly reason: string;
  /** Set if a node runs there and does not accept our key or label. */
  readonly refused?: "key" | "label";
}

export interface JoinOutcome {
  /** How many members were reached. */
  readonly joined: number;
  readonly failures: readonly JoinFailure[];
  /** Metadata of those who were reached, as they say it of themselves: what others say of them may be old. */
  readonly metas: readonly Uint8Array[];
}

/** Addresses are "host:port". */
export interface JoinSteps {
  /** Asked just before the address would be dialled. */
  readonly skips?: (address: string) => boolean;
  /** `meta` is undefined for a member that advertises another address. */
  readonly onJoined?: (address: string, meta: Uint8Array | undefined) => void;
}

export interface JoinDependencies {
  readonly own: NetworkAddress;
  readonly network: Pick<Network, "lookup" | "lookupService">;
  readonly pushPull: (to: NetworkAddress) => Promise<NodeState | undefined>;
  readonly whatIsRefused: (to: NetworkAddress) => Promise<JoinFailure["refused"]>;
}

const REFUSED = { key: "it has another secret", label: "it has another cluster label" };

/** For each target. Every exchange holds the whole state of the cluster in memory. */
const AT_ONCE_MAX = 32;

/** Never rejects: a name or address that fails is in `failures`, and the others are asked all the same. */
export async function joinAll(
  targets: readonly string[],
  { skips, onJoined }: JoinSteps,
  { own, network, pushPull, whatIsRefused }: JoinDependencies,
): Promise<JoinOutcome> {
  let joined = 0;
  const failures: JoinFailure[] = [];
  const metas: Uint8Array[] = [];
  const seen = new Set([addressText(own)]);
  const failed = (target: string, error: unknown): [] => {
    failures.push({ target, reason: errorMessage(error) });
    return [];
  };
  const joinAddress = async (to: NetworkAddress): Promise<void> => {
    const address = addressText(to);
    if (seen.has(address) || skips?.(address) === true) return;
    seen.add(address);
    try {
      const peer = await pushPull(to);
      joined++;
      if (peer !== undefined) metas.push(peer.meta);
      onJoined?.(address, peer?.meta);
    } catch (error) {
      const refused = error instanceof Rebuffed ? await whatIsRefused(to) : undefined;
      if (refused === undefined) failed(address, error);
      else failures.push({ target: address, reason: REFUSED[refused], refused });
    }
  };
  const joinTarget = async (target: string): Promise<void> => {
    const hosts = await hostsOf(target, own.port, network).catch((error: unknown) =>
      failed(target, error),
    );
    const addresses = await mapConcurrently(hosts, AT_ONCE_MAX, (host) =>
      addressesOfHost(host, network).catch((error: unknown) => failed(target, error)),
    );
    await mapConcurrently(addresses.flat(), AT_ONCE_MAX, joinAddress);
  };
  await Promise.all(targets.map(joinTarget));
  return { joined, failures, metas };
}
