/**
 * How this process talks to the other members: its own listener, and clients to the ingesters of the ring. A process that is
 * alone has neither.
 */

import { pushAll } from "../base/arrays.ts";
import { must } from "../base/assert.ts";
import type { NetworkAddress } from "../base/network.ts";
import { randomId } from "../base/random.ts";
import type { FileWatcher } from "../http/file-watcher.ts";
import type { HttpMetrics } from "../http/metrics.ts";
import type { Context } from "../process/context.ts";
import type { GatewayClients } from "../querier/sources/all-samples.ts";
import { ringDigest } from "../replication/ring-digest.ts";
import { type Member, servesReads, takesWrites } from "../ring/ring-view.ts";
import { INGESTER_CALLS } from "../rpc/calls/ingester.ts";
import { STORE_GATEWAY_CALLS } from "../rpc/calls/store-gateway.ts";
import { CIRCUIT_BREAKER_DEFAULTS } from "../rpc/circuit-breaker.ts";
import { GUARD_DEFAULTS, type GuardOptions } from "../rpc/guard.ts";
import { routesOf } from "../rpc/http/call.ts";
import { type IngesterPool, ingesterPool } from "../rpc/http/ingester-pool.ts";
import {
  RPC_CLIENT_DEFAULTS,
  RPC_SERVER_DEFAULTS,
  type RpcClientOptions,
  type RpcServerOptions,
} from "../rpc/http/options.ts";
import type { RpcRoute } from "../rpc/http/rpc-route.ts";
import { RpcServer } from "../rpc/http/rpc-server.ts";
import { type StoreGatewayPool, storeGatewayPool } from "../rpc/http/store-gateway-pool.ts";
import type { IngesterClient } from "../rpc/ingester.ts";
import type { QuerierServer } from "../rpc/querier/server.ts";
import type { StoreGatewayClient } from "../rpc/store-gateway.ts";
import type { Cluster } from "./cluster.ts";
import { instanceId } from "./ring-names.ts";
import type { Rings } from "./rings.ts";
import { untilAccepted } from "./rpc-acceptance.ts";
import { ClearTextForOldMembers } from "./rpc-clear-text.ts";
import { rpcExposureWarning, watchClientTls, watchServerTls } from "./rpc-security.ts";
import { rpcKeys, rpcTokens } from "./secrets.ts";

export interface RpcDependencies {
  readonly cluster: Cluster;
  readonly rings: Pick<Rings, "all" | "ingester" | "storeGateway" | "catchUp">;
  readonly httpMetrics: Pick<HttpMetrics, "forRoute">;
  readonly files: FileWatcher;
}

interface LocalIngester {
  readonly id: string;
  readonly ingester: IngesterClient;
  readonly epochMs: () => number | undefined;
}

export class Rpc {
  /** Tells callers that two addresses are of one process. */
  readonly processId: string;
  /** Why `start` is waiting. */
  progress: string | undefined;
  readonly #context: Context;
  readonly #deps: RpcDependencies;
  readonly #routes: RpcRoute[] = [];
  #local: LocalIngester | undefined;
  #options: RpcClientOptions | undefined;
  #clearText: ClearTextForOldMembers | undefined;
  #server: RpcServer | undefined;
  #pool: IngesterPool | undefined;
  #gateways: StoreGatewayPool | undefined;
  #bound: NetworkAddress | undefined;

  constructor(context: Context, deps: RpcDependencies) {
    this.#context = context;
    this.processId = randomId(context.machine.random);
    this.#deps = deps;
  }

  /** Calls to this instance stay in the process. `epochMs`: when its present life began. Before `start`. */
  serveIngester(ingester: IngesterClient, epochMs: () => number | undefined): void {
    const { config, machine } = this.#context;
    this.#local = { id: instanceId("ingester", config, machine.hostName), ingester, epochMs };
    pushAll(this.#routes, routesOf(INGESTER_CALLS, ingester));
  }

  /** Before `start`. */
  serveStoreGateway(gateway: StoreGatewayClient): void {
    pushAll(this.#routes, routesOf(STORE_GATEWAY_CALLS, gateway));
  }

  /** Before `start`. */
  serveQueries({ routes }: QuerierServer): void {
    pushAll(this.#routes, routes);
  }

  /** Before `start`. */
  serve(routes: readonly RpcRoute[]): void {
    pushAll(this.#routes, routes);
  }

  /** For members whose clients are not kept here. */
  readonly clientOptions = (): RpcClientOptions =>
    must(this.#options, "members are called once RPC has started");

  /** Where it listens; undefined in a process that is alone. */
  get address(): NetworkAddress | undefined {
    return this.#bound;
  }

  readonly ingesterFor = ({ instance }: Member): IngesterClient => {
    if (this.#local !== undefined && instance.id === this.#local.id) return this.#local.ingester;
    const pool = must(this.#pool, "ingesters are called once RPC has started");
    const { id: instanceId, address, registeredAtMs: epochMs } = instance;
    const onRingDigest = (digest: string | undefined): void =>
      this.#deps.rings.catchUp.heard(instanceId, digest);
    return pool.clientFor({ instanceId, address, epochMs, onRingDigest });
  };

  readonly storeGateways: GatewayClients = {
    clientFor: ({ instance: { id: instanceId, address } }) =>
      this.#gatewayPool.clientFor({ instanceId, address }),
    isAvoided: (instanceId) => this.#gatewayPool.clients.get(instanceId)?.health.isAvoided === true,
  };

  get #gatewayPool(): StoreGatewayPool {
    return must(this.#gateways, "store-gateways are called once RPC has started");
  }

  async start(): Promise<void> {
    const { cluster, rings, httpMetrics } = this.#deps;
    const { gossip } = cluster;
    if (gossip === undefined) return;
    const { machine, registry } = this.#context;
    const logger = machine.logger.child({ component: "rpc" });
    const common = { clock: machine.clock, logger, registry };
    this.#clearText = new ClearTextForOldMembers(gossip, machine.clock);
    const clientOptions = await this.#readClientOptions();
    const acceptance = { gossip, rings: rings.all, options: clientOptions, clock: machine.clock };
    await untilAccepted(acceptance, (text) => {
      if (this.progress === undefined) logger.warn({}, `not ready: ${text}`);
      this.progress = text;
    });
    this.#options = clientOptions;
    this.#pool = ingesterPool(clientOptions, this.#guardOptions, common);
    rings.ingester.onChange(() => this.#closeUncalled());
    this.#gateways = storeGatewayPool(clientOptions, common);
    this.#gateways.follow(rings.storeGateway);
    this.#server = new RpcServer(await this.#serverOptions(), {
      ...common,
      slicer: machine.slicer,
      httpMetrics,
      noteGarbage: machine.noteGarbage,
      epochMs: () => this.#local?.epochMs(),
      ringDigest: () => ringDigest(rings.ingester.view),
    });
    this.#server.register(this.#routes);
    const { address, port } = await this.#server.listen();
    this.#bound = { host: address, port };
    const exposure = rpcExposureWarning(this.#context.config, address);
    if (exposure !== undefined) logger.warn({}, exposure);
  }

  async stop(): Promise<void> {
    await this.#server?.shutdown();
    this.#clearText?.stop();
    await this.#pool?.close();
    await this.#gateways?.close();
  }

  /** One that comes back is met without prejudice: what its breaker has learned was about its last life. */
  #closeUncalled(): void {
    const called = this.#deps.rings.ingester.view.members.filter(
      (member) => takesWrites(member) || servesReads(member),
    );
    this.#pool?.retain(new Set(called.map(({ instance }) => instance.id)));
  }

  async #serverOptions(): Promise<RpcServerOptions> {
    const { server } = this.#context.config;
    const { bodyBudget } = this.#context.machine;
    const [secret = "", ...otherSecrets] = rpcTokens(this.#context.config);
    const tls = await watchServerTls(server, this.#deps.files, (renewed) =>
      this.#server?.replaceCertificates(renewed),
    );
    return {
      ...RPC_SERVER_DEFAULTS,
      listenAddress: server.rpcListenAddress,
      listenPort: server.rpcListenPort,
      clusterLabel: this.#deps.cluster.label,
      otherLabels: this.#deps.cluster.labels,
      secret,
      otherSecrets,
      keys: rpcKeys(this.#context.config).accepted,
      clearText: this.#clearText,
      bodySizeMaxBytes: server.rpcMaxRecvMsgSizeBytes,
      // One of the largest calls must fit.
      bodiesSizeMaxBytes: Math.max(
        Math.min(RPC_SERVER_DEFAULTS.bodiesSizeMaxBytes, bodyBudget?.limitBytes ?? Infinity),
        server.rpcMaxRecvMsgSizeBytes,
      ),
      shutdownTimeoutMs: server.gracefulShutdownTimeoutMs,
      tls,
    };
  }

  async #readClientOptions(): Promise<RpcClientOptions> {
    const { ingesterClient, distributor, querier } = this.#context.config;
    const { cluster } = this.#deps;
    return {
      ...RPC_CLIENT_DEFAULTS,
      get clusterLabel() {
        return cluster.label;
      },
      secret: rpcTokens(this.#context.config)[0] ?? "",
      key: rpcKeys(this.#context.config).own,
      clearText: this.#clearText,
      pushTimeoutMs: distributor.remoteTimeoutMs,
      readTimeoutMs: querier.timeoutMs,
      responseSizeMaxBytes: ingesterClient.maxResponseSizeBytes,
      tls: await watchClientTls(ingesterClient, this.#deps.files),
    };
  }

  get #guardOptions(): GuardOptions {
    const { maxInflightRequests, maxInflightBytes, circuitBreaker } =
      this.#context.config.ingesterClient;
    const breaker = {
      ...CIRCUIT_BREAKER_DEFAULTS,
      ...circuitBreaker,
    };
    return {
      ...GUARD_DEFAULTS,
      inflightRequestsMax: maxInflightRequests,
      inflightBytesMax: maxInflightBytes,
      pushBreaker: breaker,
    };
  }
}
