/** Muninn as a cluster on loopback: a distributor, ingesters, queriers and a query frontend, each a process of its own. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Program } from "../../e2e/harness/program.ts";
import { Api } from "../../e2e/harness/query.ts";
import { must } from "../../src/base/assert.ts";
import { cpuSeconds } from "../process-usage.ts";
import { LIFTED_LIMITS, MUNINN, MUNINN_LAUNCHER } from "./kinds.ts";
import type { MemoryLimit } from "./memory-limit.ts";
import type { ServerKind } from "./server.ts";

type Target = "all" | "distributor" | "ingester" | "querier" | "query-frontend";

const READY_TIMEOUT_MS = 120_000;
const REPLICAS = 3;
const ACTIVE_INGESTERS = 'cortex_ring_members{name="ingester",state="ACTIVE"}';

export class ClusterProcess {
  readonly name: string;
  readonly target: Target;
  readonly #arguments: readonly string[];
  readonly #port: number;
  readonly #limit: MemoryLimit | undefined;
  #program: Program;

  constructor(
    {
      name,
      target,
      limit,
    }: { readonly name: string; readonly target: Target; readonly limit: MemoryLimit | undefined },
    port: number,
    args: readonly string[],
  ) {
    this.name = name;
    this.target = target;
    this.#port = port;
    this.#limit = limit;
    this.#arguments = args;
    this.#program = this.#spawn();
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  get pid(): number {
    return this.#program.pid;
  }

  cpuSeconds(): number {
    return cpuSeconds(this.pid);
  }

  /** Sum of the series of a metric. */
  async metric(name: string): Promise<number> {
    const text = await (await fetch(`${this.url}/metrics`)).text();
    const values = text
      .split("\n")
      .filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`))
      .map((line) => Number(line.slice(line.lastIndexOf(" "))));
    assert.ok(values.length > 0, `${this.name} has no metric ${name}`);
    return values.reduce((sum, value) => sum + value, 0);
  }

  async kill(): Promise<void> {
    await this.#program.stop("SIGKILL");
  }

  /** While it is stopped. */
  async removeData(): Promise<void> {
    const flag = must(
      this.#arguments.find((word) => word.startsWith("-data-dir=")),
      "a data directory",
    );
    await rm(flag.slice("-data-dir=".length), { recursive: true });
  }

  /** Starts it again on the same data and ports; does not wait until it is ready. */
  restart(): void {
    this.#program = this.#spawn();
  }

  async ready(): Promise<void> {
    await pollUntil(`${this.name} to be ready`, READY_TIMEOUT_MS, async () => {
      if (this.#program.exit !== undefined) return true;
      return (await fetch(`${this.url}/ready`)).ok ? true : undefined;
    });
    const { exit, output } = this.#program;
    if (exit !== undefined) throw new Error(`${this.name} ended early:\n${output}`);
  }

  #spawn(): Program {
    const { name } = this;
    const enter = this.#limit?.entering(process.execPath) ?? [];
    const command = this.#limit === undefined ? process.execPath : "sh";
    return new Program({ name, command, arguments: [...enter, ...this.#arguments] });
  }
}

export interface ClusterOptions {
  /** Processes with `-target=all`, in place of all the others. */
  readonly members?: number;
  /** For the last of `members`. */
  readonly limitOfLast?: MemoryLimit;
  readonly ingesters?: number;
  readonly queriers?: number;
  /** 0 or 1. */
  readonly frontends?: number;
  /** Of all processes. */
  readonly flags?: readonly string[];
}

/** Replication factor 3, so with three ingesters each has every series. */
export class Cluster implements AsyncDisposable {
  readonly kind: ServerKind = MUNINN;
  readonly #processes: readonly ClusterProcess[];
  readonly #removeFolder: () => PromiseLike<void>;

  private constructor(processes: readonly ClusterProcess[], removeFolder: () => PromiseLike<void>) {
    this.#processes = processes;
    this.#removeFolder = removeFolder;
  }

  static async start({
    members = 0,
    limitOfLast,
    ingesters = REPLICAS,
    queriers = 1,
    frontends = 0,
    flags = [],
  }: ClusterOptions = {}): Promise<Cluster> {
    const folder = await temporaryFolder("bench-cluster");
    const gossipPort = await freePort();
    const start = async (target: Target, number: number): Promise<ClusterProcess> => {
      const name = `${target}-${number}`;
      const isFirst = target === "distributor" || name === "all-1";
      const httpPort = await freePort();
      const limit = number === members ? limitOfLast : undefined;
      return new ClusterProcess({ name, target, limit }, httpPort, [
        MUNINN_LAUNCHER,
        `-target=${target}`,
        `-data-dir=${folder.path}/${name}`,
        "-server.http-listen-address=127.0.0.1",
        `-server.http-listen-port=${httpPort}`,
        "-server.rpc-listen-address=127.0.0.1",
        `-server.rpc-listen-port=${await freePort()}`,
        "-memberlist.bind-addr=127.0.0.1",
        `-memberlist.bind-port=${isFirst ? gossipPort : await freePort()}`,
        `-memberlist.nodename=${name}`,
        "-memberlist.cluster-label=bench",
        // A cluster on several machines has a secret. CLUSTER_SECRET=none shows what encryption costs.
        `-cluster.secret=${process.env["CLUSTER_SECRET"] ?? "the secret of the benchmarks"}`,
        ...(isFirst ? [] : [`-memberlist.join=127.0.0.1:${gossipPort}`]),
        "-ingester.ring.instance-addr=127.0.0.1",
        `-ingester.ring.instance-id=${name}`,
        `-distributor.ring.instance-id=${name}`,
        "-distributor.ring.instance-addr=127.0.0.1",
        "-querier.ring.instance-addr=127.0.0.1",
        `-querier.ring.instance-id=${name}`,
        `-blocks-storage.filesystem.dir=${folder.path}/bucket`,
        ...(target === "all" ? allInOneFlags(name) : []),
        ...LIFTED_LIMITS,
        ...flags,
      ]);
    };
    const counts =
      members > 0
        ? { all: members }
        : { distributor: 1, querier: queriers, "query-frontend": frontends, ingester: ingesters };
    const processes: ClusterProcess[] = [];
    for (const [target, count] of Object.entries(counts)) {
      for (let number = 1; number <= count; number++) {
        processes.push(await start(target as Target, number));
      }
    }
    const cluster = new Cluster(processes, () => folder[Symbol.asyncDispose]());
    await cluster.ready();
    return cluster;
  }

  targets(target: Target): readonly ClusterProcess[] {
    return this.#processes.filter(
      (process) => process.target === target || process.target === "all",
    );
  }

  get distributor(): ClusterProcess {
    return must(this.targets("distributor")[0], "a distributor");
  }

  get ingesters(): readonly ClusterProcess[] {
    return this.targets("ingester");
  }

  get writeUrl(): string {
    return this.distributor.url + this.kind.writePath;
  }

  get writeUrls(): readonly string[] {
    return this.targets("distributor").map(({ url }) => url + this.kind.writePath);
  }

  /** Of the process that takes the queries. */
  get url(): string {
    return must(this.targets("querier")[0], "a querier").url;
  }

  get api(): Api {
    return this.apiOf(must(this.targets("querier")[0], "a querier"));
  }

  apiOf({ url }: ClusterProcess): Api {
    return new Api(url + this.kind.queryPrefix, this.kind.tenant);
  }

  /** Distributor and ingesters: what a push costs. */
  cpuSeconds(): number {
    const processes = new Set([this.distributor, ...this.ingesters]);
    return [...processes].reduce((sum, one) => sum + one.cpuSeconds(), 0);
  }

  /** Each process is, and every distributor knows all ingesters. */
  async ready(): Promise<void> {
    for (const one of this.#processes) await one.ready();
    await pollUntil("all ingesters to be in the ring", READY_TIMEOUT_MS, async () => {
      const active = await Promise.all(
        this.targets("distributor").map((one) => one.metric(ACTIVE_INGESTERS)),
      );
      return active.every((count) => count === this.ingesters.length) ? true : undefined;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((one) => one.kill()));
    await this.#removeFolder();
  }
}

function allInOneFlags(name: string): string[] {
  return [
    "-ingester.ring.replication-factor=3",
    `-store-gateway.sharding-ring.instance-id=${name}`,
    `-compactor.ring.instance-id=${name}`,
  ];
}
