import assert from "node:assert/strict";
import { test } from "node:test";
import { RULER_CALLS } from "../../src/rpc/calls/ruler.ts";
import { routesOf } from "../../src/rpc/http/call.ts";
import { RPC_CLIENT_DEFAULTS } from "../../src/rpc/http/options.ts";
import { poolOf } from "../../src/rpc/http/rpc-pool.ts";
import type { IngesterClient } from "../../src/rpc/ingester.ts";
import { AllRulers } from "../../src/ruler/all-rulers.ts";
import { RpcFixture } from "../rpc/http/rpc-fixture.ts";
import { ALL, sample, World } from "./fixture.ts";

test("another process sees how many evaluations a group's owner has counted as missed", async (t) => {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  await world.start("a");
  await world.put([{ record: "r", expr: "up" }]);
  await world.until(35);
  assert.deepEqual(
    (await world.status()).map((group) => "missedEvaluations" in group),
    [false],
  );
  await world.stop("a");
  await world.until(301);
  const { ruler } = await world.start("b", { maxCatchUpMs: 60_000 });
  await world.until(405);
  // It waits 73 s for senders and then makes up the last minute, so 40 to 300 are missed.
  const seconds = world.samples("r").map(([second]) => second);
  assert.deepEqual(seconds.slice(0, 5), [10, 20, 30, 310, 320]);

  await using rpc = await RpcFixture.open({} as IngesterClient);
  rpc.server.register(routesOf(RULER_CALLS, ruler));
  const pool = poolOf(
    RULER_CALLS,
    "ruler",
    () => ({ ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue" }),
    rpc,
  );
  t.after(() => pool.close());
  const client = pool.clientFor({ instanceId: "b", address: `127.0.0.1:${rpc.port}` });
  const all = new AllRulers({ clients: () => new Map([["b", client]]), hasRulers: () => true });
  const { groups } = await all.groups("t", ALL, t.signal);
  assert.equal(groups[0]?.missedEvaluations, 27);
});
