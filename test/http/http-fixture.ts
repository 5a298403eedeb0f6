import { Registry } from "prom-client";
import type { MemoryBudget } from "../../src/base/memory-budget.ts";
import { HTTP_DEFAULTS, type HttpOptions } from "../../src/http/options.ts";
import { HttpServer } from "../../src/http/server.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

export interface HttpFixture {
  readonly server: HttpServer;
  readonly clock: TestClock;
  readonly logger: MemoryLogger;
  readonly registry: Registry;
  readonly fileSystem: MemoryFileSystem;
}

export function newHttpFixture(
  options: Partial<HttpOptions> = {},
  bodyBudget?: MemoryBudget,
  memoryBytes?: number,
): HttpFixture {
  // Long responses are written piece by piece, also while virtual time stands still.
  const clock = Object.assign(new TestClock(), { afterIo: setImmediate });
  const logger = new MemoryLogger();
  const registry = new Registry();
  const fileSystem = new MemoryFileSystem();
  const server = new HttpServer(
    { ...HTTP_DEFAULTS, listenAddress: "127.0.0.1", listenPort: 0, ...options },
    { clock, logger, registry, fileSystem, bodyBudget, memoryBytes },
  );
  return { server, clock, logger, registry, fileSystem };
}
