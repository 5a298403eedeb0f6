/** What a push may take when decoded, in a process of 64 MiB. `bench push-bodies` sends the same under a real limit. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Registry } from "prom-client";
import { EXPANDING, ORDINARY, type PushBody } from "../../e2e/harness/expanding-bodies.ts";
import { must } from "../../src/base/assert.ts";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import { MemoryCache } from "../../src/cache/memory-cache.ts";
import { Inflight } from "../../src/distributor/admission.ts";
import { Distributor } from "../../src/distributor/distributor.ts";
import { DISTRIBUTOR_DEFAULTS } from "../../src/distributor/options.ts";
import { registerDistributorRoutes } from "../../src/distributor/routes.ts";
import type { WriteBatch } from "../../src/write/batch.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { newFixture, serveOtlp } from "./fixture.ts";

const NOW = 1_700_000_000_000;
const MIB = 2 ** 20;

function start(t: TestContext) {
  const memory = new ProcessMemory(64 * MIB);
  const decodedBudget = new MemoryBudget({ limitBytes: 8 * MIB, admitsOversized: true });
  const { server, clock, logger } = newHttpFixture();
  const stored = { samples: 0, slowTenant: Promise.resolve() };
  const append = async (batch: WriteBatch) => {
    if (batch.tenant === "slow") await stored.slowTenant;
    stored.samples += batch.values.length;
    return [];
  };
  const dependencies = { ...newFixture().dependencies, clock, registry: new Registry() };
  const distributor = new Distributor(DISTRIBUTOR_DEFAULTS, {
    ...dependencies,
    appender: { append },
    memory,
    decodedBudget,
  });
  server.routes((app) => {
    registerDistributorRoutes(app, distributor, DISTRIBUTOR_DEFAULTS);
    serveOtlp(app, { distributor, dependencies }, () => setImmediate());
  });
  t.after(() => server.shutdown());
  const post = async ({ path, headers, body }: PushBody, tenant = "t"): Promise<string> => {
    const options = { url: path, headers: { ...headers, "x-scope-orgid": tenant }, body };
    const response = await server.app.inject({ method: "POST", ...options });
    return `${response.statusCode} ${response.body}`;
  };
  return { post, stored, memory, decodedBudget, distributor, clock, logger };
}

const expanding = (name: string, bytes: number) => must(EXPANDING[name], name)(bytes, NOW);
const backlog = (bytes: number) => must(ORDINARY["1.0, a backlog"], "a shape")(bytes, NOW);

test("a body that would outgrow the memory is refused for good, and nothing of it is stored [slow]", async (t) => {
  const { post, stored, decodedBudget } = start(t);
  const memory = /^(?:400|413) .*more than the 16 MiB of memory.*send smaller batches/s;
  for (const [name, bytes, answer] of [
    ["1.0, empty samples", 20e6, memory],
    ["1.0, samples of one time", 5e6, memory],
    ["1.0, buckets", 5e6, /^400 .*histogram that is malformed protobuf or too large/],
    ["1.0, spans", 5e6, /^400 .*histogram that is malformed protobuf or too large/],
    ["1.0, labels of many exemplars", 1e6, memory],
    ["2.0, empty symbols", 5e6, memory],
    ["2.0, references", 5e6, memory],
    ["2.0, one long symbol", 20_000, memory],
    ["OTLP, padding", 20e6, memory],
    ["OTLP, JSON padding", 20e6, memory],
    ["OTLP, one resource for all points", 20_000, memory],
    ["OTLP, deltas", 1e6, memory],
    ["OTLP, resources", 1e6, memory],
    ["OTLP, empty attributes", 2e6, /^400 .*more than 16384 attributes/s],
    ["OTLP, JSON nesting", 1e6, /^400 .*nested/s],
  ] as const) {
    assert.match(await post(expanding(name, bytes)), answer, name);
  }
  assert.deepEqual([stored.samples, decodedBudget.usedBytes], [0, 0]);
  const raw = { ...backlog(1000), body: Buffer.alloc(6e6) };
  assert.match(await post(raw), /^400 .*limit is set by the memory of the process/);
});

test("large ordinary bodies are stored once, also where the first allowance is too small [slow]", async (t) => {
  const { post, stored } = start(t);
  for (const [name, shape] of Object.entries(ORDINARY)) {
    assert.match(await post(shape(3e6, NOW)), /^200/, name);
  }
  stored.samples = 0;
  assert.match(await post(expanding("2.0, one long symbol", 26 * 50)), /^204/);
  assert.equal(stored.samples, 50);
  assert.match(await post(expanding("OTLP, one resource for all points", 29 * 50)), /^200/);
  assert.equal(stored.samples, 100);
});

test("a body that lasting data leaves no room for is retried for ten minutes, and then refused for good [slow]", async (t) => {
  const { post, memory, clock } = start(t);
  assert.match(await post(backlog(1000)), /^200/);
  const heads = memory.hold("heads");
  heads.set(memory.capacityBytes);
  const body = backlog(4e6);
  for (let i = 0; i < 5; i++) {
    assert.match(await post(body), /^503 .*free for it now: retry/);
    await clock.advance(2 * 60_000);
  }
  assert.match(await post(body), /^400 .*for 10 minutes.*send smaller batches/);
  assert.match(await post(body, "other"), /^503/);
  await clock.advance(3_600_000);
  assert.match(await post(body), /^503/);
  heads.set(0);
  assert.match(await post(body), /^200/);
});

test("caches make room for a large body [slow]", async (t) => {
  const { post, memory, clock } = start(t);
  const cache = new MemoryCache({ sizeMaxBytes: 64 * MIB }, clock, memory);
  for (let i = 0; i < 50; i++) cache.set(`k${i}`, new Uint8Array(MIB), 1000);
  assert.match(await post(backlog(4e6)), /^200/);
  assert.ok(cache.count > 20, String(cache.count));
});

test("the table of known series does not grow into memory that is short, and their samples are stored", async (t) => {
  const { post, stored, memory, distributor } = start(t);
  assert.match(await post(backlog(1000)), /^200/);
  const { knownSeries } = distributor.status();
  const heads = memory.hold("heads");
  heads.set(memory.roomFor() - MIB);
  const before = stored.samples;
  assert.match(await post(backlog(100_000)), /^200/);
  assert.equal(distributor.status().knownSeries, knownSeries);
  const unknownSamples = stored.samples - before;
  heads.set(0);
  assert.match(await post(backlog(100_000)), /^200/);
  assert.ok(distributor.status().knownSeries > knownSeries);
  assert.equal(stored.samples, before + 2 * unknownSamples);
});

test("small bodies that expand leave no large buffers behind in the shared kernel", async (t) => {
  const { post, memory } = start(t);
  for (const name of ["2.0, empty symbols", "2.0, references"])
    await post(expanding(name, 250_000));
  assert.match(await post(backlog(1000)), /^200/);
  assert.ok(memory.bytesOf("known-series") < 3 * MIB, String(memory.bytesOf("known-series")));
});

test("a refusal for lack of memory is not logged as an error", async (t) => {
  const { post, memory, logger } = start(t);
  memory.hold("heads").set(memory.capacityBytes);
  assert.match(await post(backlog(1000)), /^503 no memory for another tenant/);
  await setImmediate();
  assert.deepEqual(
    logger.lines.filter(({ message }) => message === "request failed").map(({ level }) => level),
    ["debug"],
  );
});

test("a tenant's large bodies run one at a time, beside another's ordinary ones [slow]", async (t) => {
  const { post, stored, decodedBudget } = start(t);
  const resumed = Promise.withResolvers<void>();
  stored.slowTenant = resumed.promise;
  const large = Array.from({ length: 3 }, () => post(backlog(2e6), "slow"));
  while (decodedBudget.waitingCount < 2) await setImmediate();
  assert.match(await post(backlog(200_000)), /^200/);
  assert.match(await post(must(ORDINARY["OTLP, a batch"], "a shape")(50_000, NOW)), /^200/);
  resumed.resolve();
  assert.deepEqual(await Promise.all(large), ["200 ", "200 ", "200 "]);
});

test("one tenant's unfinished uploads are bounded, and leave room for another's pushes", () => {
  const none = { maxIngestionRate: 0, maxInflightPushRequests: 0, maxInflightPushRequestsBytes: 0 };
  for (const [limits, memoryBytes, name, count] of [
    [{ ...none, maxInflightPushRequests: 2000 }, Infinity, "max_inflight_push_requests", 2000],
    [
      { ...none, maxInflightPushRequestsBytes: 1e8 },
      Infinity,
      "max_inflight_push_requests_bytes",
      100,
    ],
    [none, 512 * MIB, "memory", 316],
  ] as const) {
    const inflight = new Inflight(memoryBytes);
    const admitted = [];
    while (inflight.exceeded("slow", limits, 0) === undefined) {
      admitted.push(inflight.enter("slow", 1e6));
    }
    assert.deepEqual([inflight.exceeded("slow", limits, 0)?.name, admitted.length], [name, count]);
    assert.equal(inflight.exceeded("other", limits, 0), undefined);
    for (let n = 0; inflight.exceeded(`t${n}`, limits, 0) === undefined; n++) {
      admitted.push(inflight.enter(`t${n}`, 1e6));
    }
    assert.ok(admitted.length < 1.15 * count);
    for (const one of admitted) one.release();
    assert.deepEqual([inflight.bytes, inflight.exceeded("slow", limits, 0)], [0, undefined]);
  }
});
