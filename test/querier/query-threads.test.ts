import assert from "node:assert/strict";
import test from "node:test";
import { QueryThreads } from "../../src/querier/query-threads.ts";
import { RuleLanes } from "../../src/querier/rule-lanes.ts";
import { TestClock } from "../testkit/test-clock.ts";

const file = new URL("../testkit/test-worker.ts", import.meta.url);

test("a tenant whose queries never end does not keep another one's from being answered", async () => {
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

test("rules get a thread beside any number of tenants' dashboards, and quick ones beside slow ones", async () => {
  const threads = new QueryThreads({ file, threads: 1, queueMax: 3 });
  const [never, endless] = [new AbortController().signal, new AbortController()];
  const as = (lane?: "quick" | "slow") => ({ rule: lane && { lane, onStart: () => () => {} } });
  const spin = (tenant: string, lane?: "slow") =>
    assert.rejects(threads.run(tenant, { do: "spin" }, [], endless.signal, as(lane)), {
      message: "enough",
    });
  const run = (lane: "quick" | "slow") => threads.run("r", { do: "thread" }, [], never, as(lane));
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

test("a rule's lane follows its last time on a thread, not its wait for one", async () => {
  const clock = new TestClock();
  const lanes = new RuleLanes(clock);
  const seen = [];
  for (const runMs of [1, 1000, 1, 1]) {
    const { lane, onStart } = lanes.placeOf("t", "up");
    seen.push(lane);
    await clock.advance(5000);
    const onEnd = onStart();
    await clock.advance(runMs);
    onEnd();
  }
  assert.deepEqual(seen, ["quick", "quick", "slow", "quick"]);
});
