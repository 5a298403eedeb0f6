import assert from "node:assert/strict";
import test from "node:test";
import { QueryThreads } from "../../src/querier/query-threads.ts";
import { RuleLanes } from "../../src/querier/rule-lanes.ts";

const file = new URL("../testkit/test-worker.ts", import.meta.url);

test("a tenant whose queries never end does not keep another one's from being answered [slow]", async () => {
  const threads = new QueryThreads({ file, threads: 1, queueMax: 10 });
  const never = new AbortController().signal;
  const endless = new AbortController();
  const spins = Array.from({ length: 3 }, () =>
    assert.rejects(threads.run("a", { do: "spin" }, [], endless.signal), { message: "enough" }),
  );
  assert.equal(await threads.run("b", { do: "thread" }, [], never), "here");
  assert.equal(await threads.run("c", { do: "thread" }, [], never), "here");
  assert.equal(threads.queueLength, 2);
  endless.abort(new Error("enough"));
  await Promise.all(spins);
  assert.equal(threads.queueLength, 0);
  await threads.close();
});

test("rules get a thread beside any number of tenants' dashboards, and quick ones beside slow ones [slow]", async () => {
  const threads = new QueryThreads({ file, threads: 1, queueMax: 3 });
  const [never, endless] = [new AbortController().signal, new AbortController()];
  const spin = (tenant: string, lane?: "slow") =>
    assert.rejects(threads.run(tenant, { do: "spin" }, [], endless.signal, { lane }), {
      message: "enough",
    });
  const run = (lane: "quick" | "slow") => threads.run("r", { do: "thread" }, [], never, { lane });
  const spins = ["a", "b", "c", "d", "e"].map((tenant) => spin(tenant));
  assert.equal(await run("slow"), "here");
  spins.push(spin("x", "slow"), spin("y", "slow"));
  assert.deepEqual(await Promise.all([run("quick"), run("quick")]), ["here", "here"]);
  endless.abort(new Error("enough"));
  await Promise.all(spins);
  assert.equal(await run("slow"), "here");
  assert.equal(threads.queueLength, 0);
  await threads.close();
});

test("only a rule whose last evaluation has finished quickly gets the quick lane", () => {
  const lanes = new RuleLanes();
  const seen = [1, 1000, 1, Infinity, 1].map((cpuMs) => {
    const lane = lanes.laneOf("t", "up");
    lanes.note("t", "up", cpuMs);
    return lane;
  });
  assert.deepEqual(seen, ["new", "quick", "slow", "quick", "slow"]);
  assert.equal(lanes.laneOf("other", "up"), "new");
});

test("a tenant's new queries wait with the slow ones until enough quick ones have followed a slow one", () => {
  const lanes = new RuleLanes();
  lanes.note("t", "a", 1000);
  assert.deepEqual([lanes.laneOf("t", "b"), lanes.laneOf("other", "b")], ["slow", "new"]);
  for (let at = 0; at < 8; at++) {
    assert.equal(lanes.laneOf("t", `b${at}`), "slow");
    lanes.note("t", `b${at}`, 1);
  }
  lanes.note("t", "a", 1000);
  assert.equal(lanes.laneOf("t", "c"), "new");
});
