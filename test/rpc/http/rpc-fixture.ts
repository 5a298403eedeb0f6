import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Registry } from "prom-client";
import type { TimeSlicer } from "../../../src/base/time-slicer.ts";
import { HttpMetrics } from "../../../src/http/metrics.ts";
import { INGESTER_CALLS } from "../../../src/rpc/calls/ingester.ts";
import { routesOf } from "../../../src/rpc/http/call.ts";
import {
  RPC_CLIENT_DEFAULTS,
  RPC_SERVER_DEFAULTS,
  type RpcClientOptions,
  type RpcServerOptions,
} from "../../../src/rpc/http/options.ts";
import type { Peer } from "../../../src/rpc/http/peer-error.ts";
import { connect, type RpcClient } from "../../../src/rpc/http/rpc-client.ts";
import { RpcServer } from "../../../src/rpc/http/rpc-server.ts";
import type { IngesterClient } from "../../../src/rpc/ingester.ts";
import { ingesterCallMetrics } from "../../../src/rpc/metrics.ts";
import { MemoryLogger } from "../../testkit/loggers.ts";
import { TestClock } from "../../testkit/test-clock.ts";

/** PEM text of a file of test/testkit/tls. */
export function pem(name: string): string {
  return readFileSync(join(import.meta.dirname, "../../testkit/tls", `${name}.pem`), "utf8");
}

/** A member that listens on 127.0.0.1, and clients to it. */
export class RpcFixture implements AsyncDisposable {
  readonly clock = new TestClock();
  readonly logger = new MemoryLogger();
  readonly registry = new Registry();
  readonly server: RpcServer;
  readonly #clients: RpcClient<IngesterClient>[] = [];
  port = 0;
  /** When the life of the ingester here began. */
  epochMs: number | undefined;

  private constructor(options: Partial<RpcServerOptions>, slicer: TimeSlicer | undefined) {
    this.server = new RpcServer(
      {
        ...RPC_SERVER_DEFAULTS,
        listenAddress: "127.0.0.1",
        listenPort: 0,
        clusterLabel: "blue",
        ...options,
      },
      {
        clock: this.clock,
        slicer,
        logger: this.logger,
        registry: this.registry,
        httpMetrics: new HttpMetrics(this.registry, { connections: () => 0, connectionsMax: 0 }),
        epochMs: () => this.epochMs,
      },
    );
  }

  static async open(
    ingester: IngesterClient,
    options: Partial<RpcServerOptions> = {},
    slicer?: TimeSlicer,
  ): Promise<RpcFixture> {
    const fixture = new RpcFixture(options, slicer);
    fixture.server.register(routesOf(INGESTER_CALLS, ingester));
    fixture.port = (await fixture.server.listen()).port;
    return fixture;
  }

  /** To this member, or to `peer`. */
  client(options: Partial<RpcClientOptions> = {}, peer?: Peer): RpcClient<IngesterClient> {
    const client = connect(
      INGESTER_CALLS,
      peer ?? { instanceId: "ingester-1", address: `127.0.0.1:${this.port}` },
      { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue", ...options },
      { clock: this.clock, metrics: ingesterCallMetrics(new Registry()) },
    );
    this.#clients.push(client);
    return client;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await this.server.shutdown();
  }
}
