/** What the log says of rejected pushes at its default level. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { FastifyRequest } from "fastify";
import { Registry } from "prom-client";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { FOLLOWED_MAX, RejectionLines } from "../../src/status/rejection-lines.ts";
import { Traffic } from "../../src/status/traffic.ts";
import { get, newApp, portOf, push } from "../app/app-fixture.ts";
import { type LogLine, MemoryLogger } from "../testkit/loggers.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** Removes the lines from the logger. */
function takeWarnings({ lines }: MemoryLogger): LogLine[] {
  return lines.splice(0).filter(({ level }) => level === "warn");
}

function summary({ fields: { tenant, reason, pushes, samples, status } }: LogLine): unknown[] {
  return [tenant, reason, pushes, samples, status];
}

test("each tenant and reason is logged at once, and repetitions are counted in one line [slow]", async () => {
  const limits = { ...defaultConfig().limits, maxGlobalSeriesPerUser: 1, ingestionBurstSize: 2 };
  const { app, server, clock, logger } = newApp({ config: { limits } });
  await app.start();
  takeWarnings(logger);
  const nowMs = clock.nowMs();
  const series = ["a", "b", "c"].map((job) => namedSeries("up", { job }, [[nowMs, 1]]));
  const point = (timeMs: number): object => ({ timeUnixNano: `${timeMs}000000`, asDouble: 1 });
  const metrics = [{ name: "m", gauge: { dataPoints: [point(nowMs), point(nowMs + 7_200_000)] } }];
  for (let round = 0; round < 3; round++) {
    await push(server, "full", 0, series.slice(0, 2));
    await push(server, "fast", 0, series);
    await push(server, "", nowMs);
    await fetch(`http://127.0.0.1:${portOf(server)}/otlp/v1/metrics`, {
      method: "POST",
      headers: { "x-scope-orgid": "otel", "content-type": "application/json" },
      body: JSON.stringify({ resourceMetrics: [{ scopeMetrics: [{ metrics }] }] }),
    });
    await clock.advance(1000);
  }
  assert.equal((await get(server, "/favicon.ico")).status, 404);
  const first = takeWarnings(logger);
  assert.deepEqual(first.map(summary), [
    ["full", "max-series-per-user", 1, 1, 400],
    ["fast", "tenant-max-ingestion-rate", 1, 3, 400],
    [undefined, "no-org-id", 1, 0, 401],
    ["otel", "too-far-in-future", 1, 1, 200],
  ]);
  assert.equal(first[0]?.fields["series"], 'up{job="b"}');
  assert.match(String(first[0]?.fields["detail"]), /max-global-series-per-user/);
  await get(server, "/favicon");
  assert.equal(takeWarnings(logger)[0]?.fields["code"], "not-found");
  await app.stop();
  assert.deepEqual(takeWarnings(logger).map(summary), [
    ["full", "max-series-per-user", 2, 2, 400],
    ["fast", "tenant-max-ingestion-rate", 2, 6, 400],
    [undefined, "no-org-id", 2, 0, 401],
    ["otel", "too-far-in-future", 2, 2, 200],
  ]);
});

test("a flood of tenants gives a bounded number of lines, which count every rejection", async () => {
  const [clock, logger] = [new TestClock(), new MemoryLogger()];
  const lines = new RejectionLines(clock, logger);
  const rest = { status: 400, path: "/", caller: undefined, series: "", detail: "" };
  const add = (tenant: string): void =>
    lines.add({ tenant, reason: "r", pushes: 1, samples: 2, ...rest });
  for (let count = 0; count < 3000; count++) add(`t${count % 1000}`);
  await clock.advance(60_000);
  const written = takeWarnings(logger);
  assert.equal(written.length, 2 * FOLLOWED_MAX + 1);
  assert.equal(
    written.reduce((sum, { fields }) => sum + Number(fields["samples"]), 0),
    6000,
  );
  await clock.advance(60_000);
  add("new");
  assert.deepEqual(takeWarnings(logger).map(summary), [["new", "r", 1, 2, 400]]);
  lines.stop();
});

test("pushes that are rejected during a long start are logged every minute", async () => {
  const [clock, logger] = [new TestClock(), new MemoryLogger()];
  const traffic = new Traffic(clock, new Registry(), logger);
  const failure = { error: new OpError("starting", "bucket is starting") };
  const request = { tenant: "", failure, routeOptions: { config: { isPush: true } } };
  for (let count = 0; count < 4; count++) {
    traffic.count(request as unknown as FastifyRequest, { access: "write", status: 503 });
  }
  await clock.advance(60_000);
  assert.deepEqual(takeWarnings(logger).map(summary), [
    [undefined, "starting", 1, 0, 503],
    [undefined, "starting", 3, 0, 503],
  ]);
  traffic.stop();
});
