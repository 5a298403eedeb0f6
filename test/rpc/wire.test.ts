/**
 * Records every call between members, and compares it with wire.txt. Members of the previous release
 * send and expect those bytes, so a line there may change only as docs/internals/rpc.md#versions
 * allows. UPDATE=1 rewrites the file.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect as connectTo, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { Registry } from "prom-client";
import { querierCallMetrics } from "../../src/query-frontend/scheduler/metrics.ts";
import { ALL_RULER_CALLS } from "../../src/rpc/calls/ruler.ts";
import { GUARD_DEFAULTS } from "../../src/rpc/guard.ts";
import { routesOf } from "../../src/rpc/http/call.ts";
import {
  ExemplarMetadataPool,
  exemplarMetadataPushRoute,
  exemplarMetadataReadRoutes,
} from "../../src/rpc/http/exemplar-metadata-calls.ts";
import { IngesterPool } from "../../src/rpc/http/ingester-pool.ts";
import { RPC_CLIENT_DEFAULTS } from "../../src/rpc/http/options.ts";
import { OtlpPool, otlpRoute } from "../../src/rpc/http/otlp-calls.ts";
import type { Peer } from "../../src/rpc/http/peer-error.ts";
import { HttpRepairClient, repairRoutes } from "../../src/rpc/http/repair-calls.ts";
import { poolOf } from "../../src/rpc/http/rpc-pool.ts";
import type { RpcRoute } from "../../src/rpc/http/rpc-route.ts";
import { SidecarPool } from "../../src/rpc/http/sidecar-pool.ts";
import { sidecarRoutes } from "../../src/rpc/http/sidecar-routes.ts";
import { StatusPool, sendersRoute, statusRoutes } from "../../src/rpc/http/status-calls.ts";
import { StoreGatewayPool } from "../../src/rpc/http/store-gateway-pool.ts";
import { storeGatewayRoutes } from "../../src/rpc/http/store-gateway-routes.ts";
import { exemplarMetadataCallMetrics, rulerCallMetrics } from "../../src/rpc/metrics.ts";
import { HttpQuerierClient } from "../../src/rpc/querier/client.ts";
import { QuerierServer } from "../../src/rpc/querier/server.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { RpcFixture } from "./http/rpc-fixture.ts";
import * as examples from "./wire-examples.ts";

const FILE = join(import.meta.dirname, "wire.txt");
const OPTIONS = { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue", pushTimeoutMs: 2_500 };
const options = () => OPTIONS;

interface Dependencies {
  readonly clock: TestClock;
  readonly registry: Registry;
  readonly logger: MemoryLogger;
}

interface Service {
  /** The stand-in has every method. */
  routes(standIn: never): readonly RpcRoute[];
  open(deps: Dependencies): { clientFor(peer: Peer): object; close(): Promise<void> };
}

function single(open: (peer: Peer) => { close(): Promise<void> }) {
  let client: { close(): Promise<void> };
  return { clientFor: (peer: Peer) => (client = open(peer)), close: () => client.close() };
}

function exemplarPool({ clock, registry }: Dependencies) {
  const metrics = exemplarMetadataCallMetrics(registry);
  return new ExemplarMetadataPool({ options, bulkhead: GUARD_DEFAULTS, clock, metrics });
}

const SERVICES: Record<keyof typeof examples, Service> = {
  INGESTER: { routes: () => [], open: (deps) => new IngesterPool(OPTIONS, GUARD_DEFAULTS, deps) },
  STORE_GATEWAY: {
    routes: storeGatewayRoutes,
    open: (deps) => new StoreGatewayPool(OPTIONS, deps),
  },
  SIDECAR: {
    routes: (sidecar) => sidecarRoutes((id) => (id === "peer-1" ? sidecar : assert.fail(id))),
    open: (deps) => new SidecarPool(options, deps),
  },
  INGESTER_EXEMPLARS: {
    routes: (store) => [
      exemplarMetadataPushRoute(store),
      ...exemplarMetadataReadRoutes("ingester", () => store),
    ],
    open: exemplarPool,
  },
  SIDECAR_EXEMPLARS: {
    routes: (sidecar) =>
      exemplarMetadataReadRoutes("sidecar", (id) => (id === "peer-1" ? sidecar : assert.fail(id))),
    open: (deps) => {
      const pool = exemplarPool(deps);
      return {
        clientFor: (peer) => pool.clientFor({ ...peer, component: "sidecar" }),
        close: () => pool.close(),
      };
    },
  },
  REPAIR: {
    routes: repairRoutes,
    open: ({ clock }) => single((peer) => new HttpRepairClient(peer, OPTIONS, clock)),
  },
  QUERIER: {
    routes: (querier) =>
      new QuerierServer({ querier, reader: querier, clock: new TestClock() }).routes,
    open: ({ clock, registry }) =>
      single(
        (peer) =>
          new HttpQuerierClient(peer, OPTIONS, { clock, metrics: querierCallMetrics(registry) }),
      ),
  },
  RULER: {
    routes: (ruler) => routesOf(ALL_RULER_CALLS, ruler),
    open: ({ clock, registry }) =>
      poolOf(ALL_RULER_CALLS, "ruler", options, { clock, metrics: rulerCallMetrics(registry) }),
  },
  MEMBER: {
    routes: ({ time, rejections, senders }) => [
      ...statusRoutes(time, rejections),
      sendersRoute(senders),
    ],
    open: ({ clock }) => {
      const pool = new StatusPool(options, clock);
      return {
        clientFor: (peer) => ({
          time: () => pool.time(peer),
          rejections: (tenant: string) => pool.rejections(peer, tenant),
          senders: (tenant: string) => pool.senders(peer, tenant),
        }),
        close: () => pool.close(),
      };
    },
  },
  OTLP: {
    routes: ({ export: store }) => [otlpRoute(store)],
    open: ({ clock }) => {
      const pool = new OtlpPool(options, clock, 7_000);
      return {
        clientFor: (peer) => ({ export: (request: never) => pool.export(peer, request) }),
        close: () => pool.close(),
      };
    },
  },
};

/** Forwards connections to the port, and keeps what passes. */
async function recorder(port: number) {
  const bytes = { request: "", response: "" };
  const server = createServer((caller) => {
    const member = connectTo(port, "127.0.0.1");
    caller.on("data", (piece) => (bytes.request += piece.toString("latin1")));
    member.on("data", (piece) => (bytes.response += piece.toString("latin1")));
    for (const [from, to] of [[caller, member] as const, [member, caller] as const]) {
      from.on("error", () => to.destroy()).pipe(to);
    }
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { bytes, address, [Symbol.dispose]: () => void server.close() };
}

/** Without the headers that the HTTP libraries choose. */
function bytesText(bytes: string): string {
  return JSON.stringify(bytes.replace(/^(?:host: .*|(?:connection: )?keep-alive.*)\r\n/gim, ""));
}

/** On one line, whatever the order of keys. */
function valueText(value: unknown): string {
  const style = { depth: null, sorted: true, compact: true, breakLength: Infinity };
  return inspect(value, style).replace(/AbortSignal \{ aborted: \w+ \}/g, "signal");
}

async function countedIn(registry: Registry): Promise<string> {
  return (await registry.metrics()).match(/^\w+_duration_seconds_count\{.*\}/gm)?.join(" ") ?? "-";
}

async function record(service: Service, [method, args, result]: examples.Example) {
  let received: unknown[] = [];
  const implementation = (...given: unknown[]) => {
    received = given.slice(0, args.length);
    return result;
  };
  const standIn = { [method]: implementation } as never;
  await using member = await RpcFixture.open(standIn);
  member.server.register(service.routes(standIn));
  using wire = await recorder(member.port);

  const deps = { clock: new TestClock(), registry: new Registry(), logger: new MemoryLogger() };
  let timeoutMs = 0;
  const after = deps.clock.after.bind(deps.clock);
  deps.clock.after = (delayMs, run) => {
    timeoutMs = Math.max(timeoutMs, delayMs);
    return after(delayMs, run);
  };
  const pool = service.open(deps);
  const client = pool.clientFor({ instanceId: "peer-1", address: wire.address });
  const call = client[method as never] as (...args: readonly unknown[]) => Promise<unknown>;
  const returned = await call.call(client, ...args).finally(() => pool.close());
  const { request, response } = wire.bytes;
  await member.server.shutdown();
  return [
    `request   ${bytesText(request)}`,
    `received  ${valueText(received)}`,
    `response  ${bytesText(response)}`,
    `returned  ${valueText(returned)}`,
    `timeout   ${timeoutMs} ms`,
    `client    ${await countedIn(deps.registry)}`,
    `server    ${await countedIn(member.registry)}`,
  ];
}

test("every call keeps its bytes, its timeout and its names in metrics [slow]", async () => {
  const lines: string[] = [];
  for (const [name, service] of Object.entries(SERVICES)) {
    for (const example of examples[name as keyof typeof examples]) {
      lines.push(`# ${name} ${example[0]}`, ...(await record(service, example)), "");
    }
  }
  if (process.env["UPDATE"] === "1") writeFileSync(FILE, lines.join("\n"));
  assert.deepEqual(lines, readFileSync(FILE, "utf8").split("\n"));
});
