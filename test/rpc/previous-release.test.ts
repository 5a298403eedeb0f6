/** Fields that only release 0.4.0 needs are sent, and not required. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { newQueryStats } from "../../src/query/stats.ts";
import { QUERIER_CALLS } from "../../src/rpc/calls/querier.ts";
import { RULER_CALLS } from "../../src/rpc/calls/ruler.ts";
import { routesOf } from "../../src/rpc/http/call.ts";
import { RPC_CLIENT_DEFAULTS } from "../../src/rpc/http/options.ts";
import { poolOf } from "../../src/rpc/http/rpc-pool.ts";
import type { IngesterClient } from "../../src/rpc/ingester.ts";
import type { RulerClient } from "../../src/rpc/ruler.ts";
import { receivedArguments, requestBody, signal } from "./codecs.ts";
import { RpcFixture } from "./http/rpc-fixture.ts";

test("a query says that the frontend reads histograms", () => {
  const request = {
    startMs: 0,
    endMs: 1000,
    stepMs: 1000,
    query: "h",
    limit: 0,
    lookbackMs: 1,
    timeoutMs: 1,
  };
  const sent = requestBody(QUERIER_CALLS.query, "t", request, signal, newQueryStats());
  assert.deepEqual(JSON.parse(sent.toString()), { ...request, readsHistograms: true });
  const [, received] = receivedArguments(QUERIER_CALLS.query, Buffer.from(JSON.stringify(request)));
  assert.equal(received.query, "h");
});

test("a group's progress has a complete entry for each rule", async (t) => {
  const gap = { fromMs: 1, toMs: 2, depth: 0 };
  const groups = [{ id: "g", ruleNames: ["a", "b"], owedMs: 5, gap }];
  const ruler = { progress: async () => groups } as unknown as RulerClient;
  const route = routesOf(RULER_CALLS, ruler).find(({ path }) => path.endsWith("/progress"))!;
  const sent = await route.handle({ tenant: "t", body: Buffer.from("{}"), signal: t.signal });
  const used = ["a", "b"].map((name) => ({ name, owedMs: 5, missed: [gap] }));
  const unused = { missedMs: 0, pauseMs: 0, isStuck: false, isDelayed: false };
  assert.ok(sent.kind === "json");
  assert.deepEqual(JSON.parse(sent.text), [
    { id: "g", rules: used.map((one) => ({ ...one, ...unused })) },
  ]);

  await using rpc = await RpcFixture.open({} as IngesterClient);
  const text = JSON.stringify([{ id: "g", rules: used }]);
  rpc.server.register([{ ...route, handle: async () => ({ kind: "json", text }) }]);
  const pool = poolOf(
    RULER_CALLS,
    "ruler",
    () => ({ ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue" }),
    rpc,
  );
  t.after(() => pool.close());
  const client = pool.clientFor({ instanceId: "b", address: `127.0.0.1:${rpc.port}` });
  assert.deepEqual(await client.progress("t"), groups);
});
