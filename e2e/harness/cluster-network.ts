/**
 * Nodes in network namespaces of their own, on one bridge, each with an address; the test reaches them all. A cut between two
 * nodes is silent, as a broken switch is: each sends to a hardware address that nobody has. (Linux, root, iproute2.)
 */
import { execFileSync } from "node:child_process";
import type { NodePlace } from "./cluster-node.ts";

/** Not in use on this machine: from the range for tests between networks (RFC 2544). */
const PREFIX = "198.18";
const NAME = "muninn-e2e";
const NOBODY = "02:00:00:00:00:fe";
/** In each namespace the same, nothing else runs there. */
const PORTS = { httpPort: 8080, rpcPort: 9095, gossipPort: 7946 };

export class ClusterNetwork implements Disposable {
  readonly places: Readonly<Record<string, NodePlace>>;
  /** The address at which nodes reach the test. */
  readonly outsideHost: string;
  readonly #names: readonly string[];
  readonly #bridge: string;
  readonly #prefix: string;

  private constructor(names: readonly string[], slot: number) {
    this.#names = names;
    this.#bridge = `${NAME}${slot}`;
    this.#prefix = `${PREFIX}.${77 + slot}`;
    this.outsideHost = `${this.#prefix}.1`;
    this.places = Object.fromEntries(
      names.map((name) => [
        name,
        { ...PORTS, host: this.#hostOf(name), within: ["ip", "netns", "exec", spaceOf(name)] },
      ]),
    );
  }

  /** Files run in parallel, so each needs its own `slot` and node names. */
  static create(names: readonly string[], slot = 0): ClusterNetwork {
    const network = new ClusterNetwork(names, slot);
    network[Symbol.dispose]();
    try {
      network.#build();
    } catch (error) {
      network[Symbol.dispose]();
      throw error;
    }
    return network;
  }

  /** Nothing goes between the two sides any more, in either direction. */
  cut(left: readonly string[], right: readonly string[]): void {
    this.#eachPair(left, right, (from, to) => {
      const neighbour = ["replace", this.#hostOf(to), "lladdr", NOBODY, "dev", "eth0"];
      ip("-n", spaceOf(from), "neigh", ...neighbour, "nud", "permanent");
    });
  }

  mend(left: readonly string[], right: readonly string[]): void {
    this.#eachPair(left, right, (from, to) => {
      ip("-n", spaceOf(from), "neigh", "del", this.#hostOf(to), "dev", "eth0");
    });
  }

  #eachPair(
    left: readonly string[],
    right: readonly string[],
    visit: (from: string, to: string) => void,
  ): void {
    for (const one of left) {
      for (const other of right) {
        visit(one, other);
        visit(other, one);
      }
    }
  }

  #hostOf(name: string): string {
    return `${this.#prefix}.${10 + this.#names.indexOf(name)}`;
  }

  #build(): void {
    ip("link", "add", this.#bridge, "type", "bridge");
    ip("addr", "add", `${this.outsideHost}/24`, "dev", this.#bridge);
    ip("link", "set", this.#bridge, "up");
    for (const [at, name] of this.#names.entries()) {
      const space = spaceOf(name);
      const outside = `${this.#bridge}-${at}`;
      ip("netns", "add", space);
      ip("link", "add", outside, "type", "veth", "peer", "name", "eth0", "netns", space);
      ip("link", "set", outside, "master", this.#bridge);
      ip("link", "set", outside, "up");
      ip("-n", space, "addr", "add", `${this.#hostOf(name)}/24`, "dev", "eth0");
      ip("-n", space, "link", "set", "eth0", "up");
      ip("-n", space, "link", "set", "lo", "up");
    }
  }

  /** Also what an earlier run has left behind. */
  [Symbol.dispose](): void {
    for (const name of this.#names) attempt("netns", "del", spaceOf(name));
    for (const at of this.#names.keys()) attempt("link", "del", `${this.#bridge}-${at}`);
    attempt("link", "del", this.#bridge);
  }
}

/** Why this machine has no network namespaces for us; undefined if it has. */
export function whyNoNamespaces(): string | undefined {
  const space = spaceOf(`probe-${process.pid}`);
  try {
    ip("netns", "add", space);
    ip("-n", space, "link", "add", "probe", "type", "veth", "peer", "name", "other");
    return undefined;
  } catch (error) {
    const { stderr = "" } = error as { stderr?: string };
    return `no network namespaces here: ${stderr.trim() || String(error)}`;
  } finally {
    attempt("netns", "del", space);
  }
}

function spaceOf(name: string): string {
  return `${NAME}-${name}`;
}

function ip(...words: readonly string[]): void {
  execFileSync("ip", words, { stdio: ["ignore", "pipe", "pipe"], encoding: "utf8" });
}

function attempt(...words: readonly string[]): void {
  try {
    ip(...words);
  } catch {
    // It was not there.
  }
}
