import { once } from "node:events";
import { after } from "node:test";
import { setTimeout } from "node:timers/promises";
import { App } from "../../src/app/app.ts";
import { loadModules } from "../../src/app/modules.ts";
import { must } from "../../src/base/assert.ts";
import type { FileSystem } from "../../src/base/file-system.ts";
import { SeededRandom } from "../../src/base/random.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { HttpServer } from "../../src/http/server.ts";
import type { Machine } from "../../src/process/machine.ts";
import { workersOn } from "../compactor/fixture.ts";
import { cutHere } from "../testkit/cut-here.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { openReusedPool } from "../testkit/reused-pools.ts";
import { SimNetwork } from "../testkit/sim-network.ts";
import { TestClock } from "../testkit/test-clock.ts";
import type { TimeSeries } from "../testkit/write-request.ts";

const MODULES = await loadModules(["all"]);

export interface AppFixture {
  readonly app: App;
  readonly server: HttpServer;
  readonly clock: TestClock;
  readonly logger: MemoryLogger;
}

/** A whole Muninn on a disk in memory and virtual time; only its HTTP port is real. */
export function newApp(
  options: {
    readonly disk?: FileSystem;
    readonly config?: Partial<Config>;
    readonly machine?: Partial<Machine> & { readonly clock?: TestClock };
    readonly warnings?: readonly string[];
    /** YAML paths of what the operator has set. */
    readonly explicit?: readonly string[];
  } = {},
): AppFixture {
  const clock = options.machine?.clock ?? new TestClock();
  const disk = options.disk ?? new MemoryFileSystem();
  const logger = new MemoryLogger();
  const defaults = defaultConfig();
  const config: Config = {
    ...defaults,
    server: { ...defaults.server, httpListenAddress: "127.0.0.1", httpListenPort: 0 },
    ...options.config,
  };
  const app = new App(
    MODULES,
    config,
    {
      clock,
      logger,
      random: new SeededRandom(1),
      fileSystem: disk,
      network: new SimNetwork({}, { clock, random: new SeededRandom(2) }).host("10.0.0.1"),
      hostName: "muninn-1",
      lockDirectory: async () => ({ release: async () => undefined }),
      openCutThread: () => cutHere(disk),
      openQueryPool: openReusedPool,
      compactionWorkers: workersOn(disk),
      httpClient: { request: refused, exchange: refused },
      openS3: () => new MemoryBucket(),
      ...options.machine,
    },
    options.warnings,
    new Set(options.explicit),
  );
  // What a failed test leaves running would keep the whole test process alive.
  after(async () => {
    if (app.services().some(({ state }) => state === "running")) await during(clock, app.stop());
  });
  const server = must(app.parts.http, "every target has HTTP");
  return { app, server, clock, logger };
}

const TURN_MS = 20;

/** Sockets and threads take real time, and more of it on a busy machine: whoever still waits after many turns waits for these. */
async function takeTurn(clock: TestClock, turn: number): Promise<void> {
  await clock.advance(TURN_MS);
  if (turn > 500) await setTimeout(5);
}

/** Lets time pass until the work is done; work that takes more than `timeoutMs` is an error. */
export async function during<Result>(
  clock: TestClock,
  work: Promise<Result>,
  timeoutMs = 120_000,
): Promise<Result> {
  const ended = work.then(
    () => undefined,
    () => undefined,
  );
  let isOver = false;
  void ended.then(() => {
    isOver = true;
  });
  for (let turn = 0; turn * TURN_MS < timeoutMs && !isOver; turn++) await takeTurn(clock, turn);
  if (!isOver) throw new Error(`not done after ${timeoutMs} ms`);
  return work;
}

/** Lets time pass until it is so. */
export async function until(clock: TestClock, isSo: () => boolean): Promise<void> {
  for (let turn = 0; turn < 3_000 && !isSo(); turn++) await takeTurn(clock, turn);
  if (!isSo()) throw new Error("a minute has passed, and it is still not so");
}

export function portOf(server: HttpServer): number {
  return (server.app.server.address() as { port: number }).port;
}

/** Resolves when it accepts connections. */
export async function listening(server: HttpServer): Promise<void> {
  if (!server.app.server.listening) await once(server.app.server, "listening");
}

export async function push(
  server: HttpServer,
  tenant: string,
  timeMs: number,
  series: readonly TimeSeries[] = [namedSeries("up", { job: "a" }, [[timeMs, 1]])],
): Promise<{ status: number; body: string }> {
  const answer = await fetch(`http://127.0.0.1:${portOf(server)}/api/v1/push`, {
    method: "POST",
    headers: {
      "x-scope-orgid": tenant,
      "content-type": "application/x-protobuf",
      "content-encoding": "snappy",
      // On a reused connection a push may wait for others, and the test's clock stands still.
      connection: "close",
    },
    body: new Uint8Array(writeBody(...series)),
  });
  return { status: answer.status, body: await answer.text() };
}

export async function get(
  server: HttpServer,
  path: string,
): Promise<{ status: number; body: string }> {
  const answer = await fetch(`http://127.0.0.1:${portOf(server)}${path}`, {
    headers: { accept: "application/json" },
  });
  return { status: answer.status, body: await answer.text() };
}

/** A sidecar under test must not reach a Prometheus that happens to run on this machine. */
function refused(): Promise<never> {
  return Promise.reject(new Error("connect ECONNREFUSED"));
}
