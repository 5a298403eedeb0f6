import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { OpError } from "../../src/base/errors.ts";
import { INGESTER_CALLS } from "../../src/rpc/calls/ingester.ts";
import {
  GUARD_DEFAULTS,
  type GuardOptions,
  IngesterGuard,
  pushBulkhead,
} from "../../src/rpc/guard.ts";
import type { Call } from "../../src/rpc/http/call.ts";
import type { Interceptor } from "../../src/rpc/http/rpc-client.ts";
import type { IngesterClient } from "../../src/rpc/ingester.ts";
import { newGuardCounts, registerGuardMetrics } from "../../src/rpc/metrics.ts";
import type { LabelsRequest } from "../../src/storage/queryable.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { TestClock } from "../testkit/test-clock.ts";

const LABELS: LabelsRequest = { matcherSets: [], minTimeMs: 0, maxTimeMs: 1, limit: 0 };
const TIMEOUT = new OpError("ingester-timeout", "it did not answer");

/** As a client, but without the network. */
function intercepted(ingester: IngesterClient, intercept: Interceptor): IngesterClient {
  const methods = Object.entries(INGESTER_CALLS as unknown as Record<string, Call>).map(
    ([name, call]) => [
      name,
      (...args: unknown[]) =>
        intercept(call, call.request.encode(args, { instanceId: "", address: "" }), async () =>
          Reflect.apply(ingester[name as Exclude<keyof IngesterClient, "direct">], ingester, args),
        ),
    ],
  );
  return Object.fromEntries(methods) as IngesterClient;
}

class GuardFixture {
  readonly clock = new TestClock();
  readonly logger = new MemoryLogger();
  readonly registry = new Registry();
  readonly ingester = new MemoryIngester();
  readonly guard: IngesterGuard;
  readonly guarded: IngesterClient;

  constructor(options: Partial<GuardOptions> = {}) {
    const counts = newGuardCounts();
    this.guard = new IngesterGuard(
      "ingester-1",
      { ...GUARD_DEFAULTS, ...options },
      { clock: this.clock, logger: this.logger, counts },
    );
    registerGuardMetrics(this.registry, counts, () => [this.guard]);
    this.guarded = intercepted(this.ingester, this.guard.intercept);
  }

  push(sizeBytes = 1): Promise<unknown> {
    return this.guarded.pushFrame("t", new Uint8Array(sizeBytes));
  }

  async pushes(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await this.push().catch(() => undefined);
  }

  async value(line: string): Promise<number> {
    const text = await this.registry.metrics();
    const found = text.split("\n").find((one) => one.startsWith(`${line} `));
    return Number(found?.slice(line.length + 1));
  }
}

test("so many calls to one ingester are under way, and no more", async () => {
  const fixture = new GuardFixture({ inflightRequestsMax: 3 });
  let openGate = (): void => {};
  fixture.ingester.gate = new Promise((resolve) => {
    openGate = resolve;
  });
  const under = [fixture.push(), fixture.push(), fixture.push()];
  await assert.rejects(fixture.push(), {
    code: "ingester-overloaded",
    message: /ingester-1 .*3 calls.*-ingester\.client\.max-inflight-requests/,
  });
  const read = fixture.guarded.labelNames("t", LABELS);
  assert.equal(fixture.ingester.signals.length, 4, "reads have room of their own");
  assert.equal(
    await fixture.value('muninn_ingester_client_inflight_requests{request_type="push"}'),
    3,
  );
  assert.equal(await fixture.value('muninn_ingester_client_overloaded_total{limit="requests"}'), 1);
  openGate();
  await Promise.all([...under, read]);
  await fixture.push();
  assert.equal(fixture.guard.push.inflightRequests, 0);
});

test("so many bytes to one ingester are under way; a single call goes whatever its size", async () => {
  const fixture = new GuardFixture({ inflightBytesMax: 100 });
  let openGate = (): void => {};
  fixture.ingester.gate = new Promise((resolve) => {
    openGate = resolve;
  });
  const first = fixture.push(60);
  await assert.rejects(fixture.push(41), {
    code: "ingester-overloaded",
    message: /60 bytes.*-ingester\.client\.max-inflight-bytes allows 100/,
  });
  const second = fixture.push(40);
  assert.equal(await fixture.value("muninn_ingester_client_inflight_bytes"), 100);
  openGate();
  await Promise.all([first, second]);
  await fixture.push(1000);
  assert.equal(fixture.guard.push.inflightBytes, 0);
});

test("a call that fails or throws at once gives its room back", async () => {
  const fixture = new GuardFixture({ inflightRequestsMax: 1 });
  fixture.ingester.failure = TIMEOUT;
  await assert.rejects(fixture.push(), { code: "ingester-timeout" });
  await assert.rejects(fixture.push(), { code: "ingester-timeout" });
  assert.deepEqual([fixture.guard.push.inflightRequests, fixture.guard.push.inflightBytes], [0, 0]);
});

test("an ingester that times out is left alone for a while, then probed", async () => {
  const fixture = new GuardFixture();
  const { ingester, clock } = fixture;
  await fixture.pushes(89);
  ingester.failure = TIMEOUT;
  await fixture.pushes(11);
  assert.equal(ingester.pushes.length, 100);
  assert.equal(fixture.guard.push.breakerState, "open", "11 of 100");
  await clock.advance(500);
  await assert.rejects(fixture.push(), {
    code: "ingester-circuit-open",
    message:
      /circuit breaker open on push requests to ingester ingester-1, with remaining delay 9500 ms; last failure: .*did not answer/,
  });
  assert.equal(ingester.pushes.length, 100);
  await fixture.guarded.allUserStats().catch(() => undefined);
  assert.equal(ingester.signals.length, 101, "reads are not concerned");
  const state = "cortex_ingester_client_circuit_breaker_current_state";
  assert.equal(await fixture.value(`${state}{request_type="push",state="open"}`), 1);
  assert.equal(await fixture.value(`${state}{request_type="push",state="closed"}`), 0);
  const results = "cortex_ingester_client_circuit_breaker_results_total";
  assert.equal(await fixture.value(`${results}{request_type="push",result="success"}`), 89);
  assert.equal(await fixture.value(`${results}{request_type="push",result="error"}`), 11);
  assert.equal(
    await fixture.value(`${results}{request_type="push",result="circuit_breaker_open"}`),
    1,
  );
  assert.deepEqual(
    fixture.logger.lines.map(({ level, fields }) => [level, fields["instance"], fields["state"]]),
    [["warn", "ingester-1", "open"]],
  );
  await clock.advance(9_500);
  ingester.failure = undefined;
  await fixture.pushes(10);
  assert.equal(ingester.pushes.length, 110);
  const transitions = "cortex_ingester_client_circuit_breaker_transitions_total";
  assert.equal(await fixture.value(`${transitions}{request_type="push",state="half-open"}`), 1);
  assert.equal(await fixture.value(`${transitions}{request_type="push",state="closed"}`), 1);
});

test("a push that no others can store passes an open breaker, and does not close it", async () => {
  const fixture = new GuardFixture();
  const { ingester, guard, guarded } = fixture;
  ingester.failure = TIMEOUT;
  await fixture.pushes(100);
  ingester.failure = undefined;
  await assert.rejects(fixture.push(), { code: "ingester-circuit-open" });
  await guarded.pushFrame("t", new Uint8Array(1), true);
  assert.equal(ingester.pushes.length, 101);
  assert.equal(guard.push.breakerState, "open");
  await assert.rejects(fixture.push(), { code: "ingester-circuit-open" });
});

test("what counts as a failure of the ingester, and what does not", async () => {
  const opensAfter = async (error: Error): Promise<boolean> => {
    const fixture = new GuardFixture();
    fixture.ingester.failure = error;
    await fixture.pushes(100);
    return fixture.guard.push.breakerState === "open";
  };
  assert.ok(await opensAfter(TIMEOUT));
  assert.ok(await opensAfter(new OpError("wal-blocked", "")));
  assert.ok(await opensAfter(new TypeError("a bug")));
  assert.ok(await opensAfter(new OpError("rpc-unauthorized", "", { httpStatus: 500 })));
  assert.equal(await opensAfter(new OpError("canceled", "")), false);
  assert.equal(await opensAfter(new OpError("ingester-unreachable", "")), false, "known at once");
  assert.equal(await opensAfter(new OpError("max-series-per-query", "")), false);
});

test("a breaker that is switched off lets everything through", async () => {
  const fixture = new GuardFixture({
    pushBreaker: { ...GUARD_DEFAULTS.pushBreaker, enabled: false },
  });
  fixture.ingester.failure = TIMEOUT;
  await fixture.pushes(300);
  assert.equal(fixture.ingester.pushes.length, 300);
  assert.equal(fixture.guard.push.breakerState, undefined);
});

test("refusals that concern one tenant leave the breaker closed for the others", async () => {
  const pushGuard = new GuardFixture().guard.push;
  for (const code of ["ingester-max-tenants", "head-full", "tenant-deleted"]) {
    const refuse = () => Promise.reject(new OpError(code, "refused"));
    for (let i = 0; i < 200; i++) await assert.rejects(pushGuard.run(1, refuse), { code });
  }
  assert.equal(pushGuard.breakerState, "closed");
});

test("a bulkhead alone limits pushes, and neither reads nor later pushes", async () => {
  const { ingester, clock, logger } = new GuardFixture();
  const limits = { inflightRequestsMax: 1, inflightBytesMax: 100 };
  const client = intercepted(ingester, pushBulkhead("ingester-1", limits, { clock, logger }));
  const push = () => client.pushFrame("t", new Uint8Array(1));
  const gate = Promise.withResolvers<void>();
  ingester.gate = gate.promise;
  const calls = [push(), client.labelNames("t", LABELS), client.labelNames("t", LABELS)];
  await assert.rejects(push(), { code: "ingester-overloaded" });
  gate.resolve();
  await Promise.all(calls);
  ingester.failure = TIMEOUT;
  for (let i = 0; i < 200; i++) await assert.rejects(push(), TIMEOUT);
});
