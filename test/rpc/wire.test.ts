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
import { ARRIVAL_CALLS } from "../../src/rpc/calls/arrivals.ts";
import {
  INGESTER_EXEMPLAR_CALLS,
  SIDECAR_EXEMPLAR_CALLS,
  sidecarExemplarRoutes,
} from "../../src/rpc/calls/exemplars-metadata.ts";
import { FLUSH_CALLS } from "../../src/rpc/calls/flush.ts";
import { keptRowCalls } from "../../src/rpc/calls/kept-rows.ts";
import { MARKER_CALLS } from "../../src/rpc/calls/markers.ts";
import { originCalls } from "../../src/rpc/calls/origins.ts";
import { endedNamesCalls, otlpCalls } from "../../src/rpc/calls/otlp.ts";
import { QUERIES_CALLS } from "../../src/rpc/calls/queries.ts";
import { REPAIR_CALLS } from "../../src/rpc/calls/repair.ts";
import { ALL_RULER_CALLS } from "../../src/rpc/calls/ruler.ts";
import { SIDECAR_CALLS, sidecarRoutes } from "../../src/rpc/calls/sidecar.ts";
import {
  type MemberStatus,
  SENDERS_CALLS,
  type Senders,
  STATUS_CALLS,
} from "../../src/rpc/calls/status.ts";
import { STORE_GATEWAY_CALLS } from "../../src/rpc/calls/store-gateway.ts";
import { GUARD_DEFAULTS } from "../../src/rpc/guard.ts";
import { type Calls, routesOf } from "../../src/rpc/http/call.ts";
import { ingesterPool } from "../../src/rpc/http/ingester-pool.ts";
import { RPC_CLIENT_DEFAULTS } from "../../src/rpc/http/options.ts";
import type { Peer } from "../../src/rpc/http/peer-error.ts";
import { poolOf, RpcPool } from "../../src/rpc/http/rpc-pool.ts";
import type { RpcRoute } from "../../src/rpc/http/rpc-route.ts";
import { storeGatewayPool } from "../../src/rpc/http/store-gateway-pool.ts";
import {
  type CallMetrics,
  exemplarMetadataCallMetrics,
  rulerCallMetrics,
  sidecarCallMetrics,
} from "../../src/rpc/metrics.ts";
import { connectQuerier } from "../../src/rpc/querier/client.ts";
import { QuerierServer } from "../../src/rpc/querier/server.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { RpcFixture } from "./http/rpc-fixture.ts";
import { EXAMPLES, type Example } from "./wire-examples.ts";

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

function plain<Api>(calls: Calls<Api>, metricsIn?: (registry: Registry) => CallMetrics): Service {
  return {
    routes: (standIn) => routesOf(calls, standIn),
    open: ({ clock, registry }) =>
      poolOf(calls, "member", options, { clock, metrics: metricsIn?.(registry) }),
  };
}

const addressed = (standIn: never) => (id: string) => (id === "peer-1" ? standIn : assert.fail(id));

const SERVICES: Record<keyof typeof EXAMPLES, Service> = {
  INGESTER: { routes: () => [], open: (deps) => ingesterPool(OPTIONS, GUARD_DEFAULTS, deps) },
  STORE_GATEWAY: { ...plain(STORE_GATEWAY_CALLS), open: (deps) => storeGatewayPool(OPTIONS, deps) },
  SIDECAR: {
    ...plain(SIDECAR_CALLS, sidecarCallMetrics),
    routes: (standIn) => sidecarRoutes(addressed(standIn)),
  },
  INGESTER_EXEMPLARS: plain(INGESTER_EXEMPLAR_CALLS, exemplarMetadataCallMetrics),
  SIDECAR_EXEMPLARS: {
    ...plain(SIDECAR_EXEMPLAR_CALLS, exemplarMetadataCallMetrics),
    routes: (standIn) => sidecarExemplarRoutes(addressed(standIn)),
  },
  REPAIR: plain(REPAIR_CALLS),
  ORIGINS: plain(originCalls(7_000)),
  QUERIER: {
    routes: (querier) =>
      new QuerierServer({ querier, reader: querier, clock: new TestClock() }).routes,
    open: ({ clock, registry }) =>
      new RpcPool((peer) => ({
        ...connectQuerier(peer, OPTIONS, { clock, metrics: querierCallMetrics(registry) }),
        peer,
      })),
  },
  RULER: plain(ALL_RULER_CALLS, rulerCallMetrics),
  MEMBER: plain<MemberStatus & Senders>({ ...STATUS_CALLS, ...SENDERS_CALLS }),
  QUERIES: plain(QUERIES_CALLS),
  OTLP: plain(otlpCalls(7_000)),
  ENDED_NAMES: plain(endedNamesCalls(7_000)),
  FLUSH: plain(FLUSH_CALLS),
  MARKERS: plain(MARKER_CALLS),
  ARRIVALS: plain(ARRIVAL_CALLS),
  KEPT_ROWS: plain(keptRowCalls(7_000)),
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

async function record(service: Service, [method, args, result]: Example) {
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
  let returned: unknown;
  try {
    returned = await call.call(client, ...args);
  } finally {
    await pool.close();
  }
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
    for (const example of EXAMPLES[name as keyof typeof EXAMPLES]) {
      lines.push(`# ${name} ${example[0]}`, ...(await record(service, example)), "");
    }
  }
  if (process.env["UPDATE"] === "1") writeFileSync(FILE, lines.join("\n"));
  assert.deepEqual(lines, readFileSync(FILE, "utf8").split("\n"));
});
