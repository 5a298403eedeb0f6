/**
 * Stands in for a container engine: runs the arguments that a manifest gives Muninn as a process on loopback. Mount points become
 * folders and the manifest's addresses become free ports; everything else stays as rendered.
 */
import assert from "node:assert/strict";
import { ClusterNode, type NodePlace } from "./cluster-node.ts";
import { LAUNCHER } from "./launcher.ts";
import { pollUntil } from "./poll.ts";
import { Program } from "./program.ts";

export interface Container {
  readonly hostname: string;
  readonly arguments: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Mount point to folder. */
  readonly mounts: Readonly<Record<string, string>>;
}

/** All addresses of a container are one loopback address here. */
const isNoListenAddress = (word: string): boolean => word !== "-server.http-listen-address=::";

export class Containers implements AsyncDisposable {
  /** "host:port" in the manifest to where that is here. */
  readonly addresses = new Map<string, string>();
  readonly #places = new Map<string, NodePlace>();
  readonly #programs = new Map<string, Program>();

  /** Gives a host its three ports, which are Muninn's defaults in the manifest. */
  async addHost(hostname: string): Promise<NodePlace> {
    const place = await ClusterNode.freePlace();
    this.#places.set(hostname, place);
    this.addresses.set(`${hostname}:8080`, `${place.host}:${place.httpPort}`);
    this.addresses.set(`${hostname}:7946`, `${place.host}:${place.gossipPort}`);
    return place;
  }

  /** Fails on an address that is nothing in the manifest, so no other host is ever asked. */
  translate(text: string): string {
    return text.replaceAll(
      /(?:dns\+)?\b[a-z][\w.-]*:\d+\b/g,
      (address) => this.addresses.get(address) ?? assert.fail(`nothing listens at ${address}`),
    );
  }

  url(hostname: string): string {
    return `http://${this.translate(`${hostname}:8080`)}`;
  }

  launch({ hostname, arguments: words, environment, mounts }: Container): void {
    const place = this.#places.get(hostname) ?? assert.fail(hostname);
    const mounted = (word: string): string => {
      const [, flag, path] = /^(-[\w.-]+=)(\/.*)$/.exec(word) ?? [];
      if (path === undefined) return this.translate(word);
      const mount = Object.entries(mounts).find(([point]) => `${path}/`.startsWith(`${point}/`));
      assert.ok(mount !== undefined, `${word} is on no volume`);
      return `${flag}${mount[1]}${path.slice(mount[0].length)}`;
    };
    const own = [
      `-memberlist.nodename=${hostname}`,
      `-server.http-listen-address=${place.host}`,
      `-server.http-listen-port=${place.httpPort}`,
      `-server.rpc-listen-address=${place.host}`,
      `-server.rpc-listen-port=${place.rpcPort}`,
      `-memberlist.bind-addr=${place.host}`,
      `-memberlist.bind-port=${place.gossipPort}`,
    ];
    this.#programs.set(
      hostname,
      new Program({
        name: hostname,
        command: process.execPath,
        arguments: [LAUNCHER, ...own, ...words.filter(isNoListenAddress).map(mounted)],
        environment: { ...environment, AWS_EC2_METADATA_DISABLED: "true" },
      }),
    );
  }

  program(hostname: string): Program {
    return this.#programs.get(hostname) ?? assert.fail(`${hostname} was not launched`);
  }

  /** Until `probe` passes; fails with the output of a process that ends first. */
  async until(hostname: string, probe: () => Promise<boolean>): Promise<void> {
    const program = this.program(hostname);
    await pollUntil(
      `${hostname} to pass its probe`,
      180_000,
      async () => program.exit ?? ((await probe()) || undefined),
      500,
    );
    assert.equal(program.exit, undefined, program.output);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#programs.values().map((program) => program.stop("SIGKILL")));
  }
}
