/** What a push takes once it is decompressed is in the memory budget. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { encodeOtlp, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { DISTRIBUTOR_DEFAULTS } from "../../src/distributor/options.ts";
import { registerDistributorRoutes } from "../../src/distributor/routes.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { settle } from "../testkit/test-clock.ts";
import { newFixture, serveOtlp } from "./fixture.ts";

const MIB = 2 ** 20;
const NOW = 1_700_000_000_000;
const LONG = "x".repeat(2000);
const NAMES = Array.from({ length: 1000 }, (_, i) => `m${i}`);

const metrics = NAMES.map((name) => ({
  name,
  description: LONG,
  gauge: { dataPoints: [{ timeUnixNano: nanos(NOW), asDouble: 1 }] },
}));
/** Each is 2 MB when decompressed, and too small to be counted as it arrives. */
const PUSHES = {
  "/api/v1/push": {
    encoding: "snappy",
    // Only its rows stay.
    budgetBytes: 2 * MIB,
    payload: writeBody(...NAMES.map((name) => namedSeries(name, { a: LONG }, [[NOW, 1]]))),
  },
  "/otlp/v1/metrics": {
    encoding: "gzip",
    budgetBytes: 4 * MIB,
    payload: gzipSync(encodeOtlp({ resourceMetrics: [resourceMetrics({}, metrics)] })),
  },
};

for (const [url, { encoding, payload, budgetBytes }] of Object.entries(PUSHES)) {
  test(`${url}: large pushes take turns, leave room for other tenants, and all succeed [slow]`, async (t) => {
    const budget = new MemoryBudget({ limitBytes: budgetBytes, admitsOversized: true });
    const { server } = newHttpFixture();
    const { distributor, dependencies } = newFixture({}, { decodedBudget: budget });
    const gate = Promise.withResolvers<void>();
    const { appender } = dependencies;
    const append = appender.append.bind(appender);
    const { mock } = t.mock.method(
      appender,
      "append",
      async (...call: Parameters<typeof append>) => {
        await gate.promise;
        return await append(...call);
      },
    );
    server.routes((app) => {
      registerDistributorRoutes(app, distributor, DISTRIBUTOR_DEFAULTS);
      serveOtlp(app, { distributor, dependencies }, settle);
    });
    t.after(() => server.app.close());
    const headers = {
      "x-scope-orgid": "t",
      "content-type": "application/x-protobuf",
      "content-encoding": encoding,
    };
    const responses = Promise.all(
      [1, 2, 3].map(() => server.app.inject({ method: "POST", url, headers, payload })),
    );
    while (mock.callCount() === 0 || mock.callCount() + budget.waitingCount < 3) await settle();
    const running = mock.callCount();
    const other = budget.open("other");
    const waitOfOther = other.reserve(budgetBytes / 4);
    other.close();
    gate.resolve();
    assert.deepEqual([running, waitOfOther], [1, undefined]);
    assert.deepEqual(
      (await responses).map(({ statusCode }) => statusCode),
      [200, 200, 200],
    );
    await settle();
    assert.equal(budget.usedBytes, 0);
  });
}
