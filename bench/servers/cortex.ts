/** Three Cortex processes on loopback with replication factor 3, the peer of a Muninn cluster. */
import { freePort } from "../../e2e/harness/free-port.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import type { Api } from "../../e2e/harness/query.ts";
import { must } from "../../src/base/assert.ts";
import { withFlags } from "./kinds.ts";
import { Server, type ServerKind } from "./server.ts";

const REPLICAS = 3;
const READY_TIMEOUT_MS = 120_000;

/** `program` is the path of a Cortex binary. It takes pushes and queries, with its limits lifted. */
export function cortexOf(program: string): ServerKind {
  return {
    name: "Cortex",
    program,
    writePath: "/api/v1/push",
    queryPrefix: "/prometheus",
    readyPath: "/ready",
    tenant: "bench",
    async arguments(folder, port) {
      const grpcPort = await freePort();
      return [
        "-target=distributor,ingester,querier",
        "-log.level=warn",
        "-server.http-listen-address=127.0.0.1",
        `-server.http-listen-port=${port}`,
        "-server.grpc-listen-address=127.0.0.1",
        `-server.grpc-listen-port=${grpcPort}`,
        "-server.grpc-max-recv-msg-size-bytes=104857600",
        "-server.grpc-max-send-msg-size-bytes=104857600",
        "-ring.store=memberlist",
        "-memberlist.bind-addr=127.0.0.1",
        "-memberlist.advertise-addr=127.0.0.1",
        `-memberlist.nodename=cortex-${port}`,
        `-ingester.lifecycler.ID=cortex-${port}`,
        "-ingester.lifecycler.addr=127.0.0.1",
        "-ingester.min-ready-duration=0s",
        `-distributor.replication-factor=${REPLICAS}`,
        "-distributor.shard-by-all-labels=true",
        "-distributor.remote-timeout=1m",
        "-distributor.ingestion-rate-limit=1000000000",
        "-distributor.ingestion-burst-size=1000000000",
        "-ingester.max-series-per-user=0",
        "-ingester.max-series-per-metric=0",
        "-blocks-storage.backend=filesystem",
        `-blocks-storage.filesystem.dir=${folder}/bucket`,
        `-blocks-storage.tsdb.dir=${folder}/tsdb`,
        `-querier.active-query-tracker-dir=${folder}/queries`,
        // All samples are in the head, so this address is never called.
        "-querier.query-store-after=12h",
        `-querier.store-gateway-addresses=127.0.0.1:${grpcPort}`,
      ];
    },
  };
}

export class CortexCluster implements AsyncDisposable {
  readonly kind: ServerKind;
  readonly #servers: Server[] = [];

  private constructor(kind: ServerKind) {
    this.kind = kind;
  }

  static async start(kind: ServerKind): Promise<CortexCluster> {
    await using failed = new AsyncDisposableStack();
    const cluster = failed.use(new CortexCluster(kind));
    const firstPort = await freePort();
    for (let at = 0; at < REPLICAS; at++) {
      const gossipPort = at === 0 ? firstPort : await freePort();
      const flags = [
        `-memberlist.bind-port=${gossipPort}`,
        `-memberlist.advertise-port=${gossipPort}`,
        ...(at === 0 ? [] : [`-memberlist.join=127.0.0.1:${firstPort}`]),
      ];
      cluster.#servers.push(await Server.start(withFlags(kind, flags)));
    }
    for (const { url } of cluster.#servers) {
      await pollUntil("all of Cortex's ingesters to be in its ring", READY_TIMEOUT_MS, async () =>
        (await activeIngesters(url)) === REPLICAS ? true : undefined,
      );
    }
    failed.move();
    return cluster;
  }

  /** Of the member that takes the queries. */
  get url(): string {
    return must(this.#servers[0], "a member").url;
  }

  get api(): Api {
    return must(this.#servers[0], "a member").api;
  }

  get writeUrls(): readonly string[] {
    return this.#servers.map(({ writeUrl }) => writeUrl);
  }

  cpuSeconds(): number {
    return this.#servers.reduce((sum, one) => sum + one.cpuSeconds(), 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers) await server[Symbol.asyncDispose]();
  }
}

async function activeIngesters(url: string): Promise<number> {
  const response = await fetch(`${url}/ingester/ring`, { headers: { accept: "application/json" } });
  const { shards } = (await response.json()) as { shards: { state: string }[] };
  return shards.filter(({ state }) => state === "ACTIVE").length;
}
