import assert from "node:assert/strict";
import { test } from "node:test";
import { firstHeartbeats } from "../../src/cluster/first-heartbeats.ts";
import { instance, viewOf } from "../ring/fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

const ENTRY = instance("a", { heartbeatMs: 5000 });

const running = (name: string, meta = {}) => ({ name, meta: Buffer.from(JSON.stringify(meta)) });

function start(processes: ReturnType<typeof running>[], entry = ENTRY) {
  const clock = new TestClock();
  const ring = { view: viewOf([{ instance: entry, isAlive: false }]) };
  let isDone = false;
  void firstHeartbeats(10_000, { rings: [ring], processes: () => processes, clock }).then(() => {
    isDone = true;
  });
  const isDoneAfter = async (ms: number) => {
    await clock.advance(ms);
    return isDone;
  };
  return { ring, isDoneAfter };
}

test("a start waits for the heartbeat of a running member that looks dead", async () => {
  for (const one of [
    running("a"),
    running("a-0123abcd", { started_ms: "4000" }),
    running("host", { ingester: "a" }),
    running("host", { ruler: "a" }),
  ]) {
    const { ring, isDoneAfter } = start([one]);
    assert.equal(await isDoneAfter(3000), false);
    ring.view = viewOf([{ instance: ENTRY, isAlive: true }]);
    assert.equal(await isDoneAfter(100), true);
  }
});

test("it does not wait for a member that is dead, has stopped or is starting too", async () => {
  assert.equal(await start([running("b")]).isDoneAfter(0), true);
  assert.equal(await start([running("a")], { ...ENTRY, serving: false }).isDoneAfter(0), true);
  assert.equal(await start([running("a", { started_ms: "6000" })]).isDoneAfter(0), true);
});

test("the wait has a limit", async () => {
  const { isDoneAfter } = start([running("a")]);
  assert.deepEqual([await isDoneAfter(9900), await isDoneAfter(100)], [false, true]);
});
