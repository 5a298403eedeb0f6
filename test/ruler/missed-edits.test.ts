/** The announcement of an edit may not reach a ruler, which then takes the group over. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { groupOf, sample, secondOf, World } from "./fixture.ts";

const RECORD = { record: "r", expr: "up" };
const FIRING = { alert: "A", expr: "up", for: "1m" };
const QUIET = { ...FIRING, expr: "nothing" };

/** What is sent after the owner's death, each state once. */
async function sentByNextOwner(before: object[], after: object[]): Promise<string[]> {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  await world.put(before);
  const { ruler } = await world.start("a", { pollIntervalMs: 600_000 });
  await world.start("b", { pollIntervalMs: 600_000 });
  await world.until(22);
  const owner = ruler.groups.length > 0 ? "a" : "b";
  const group = { name: "g", interval: "10s", align_evaluation_time_on_interval: true };
  await world.rules.put("t", "ns", groupOf({ ...group, rules: after }));
  await world.processes.get(owner)?.ruler.sync("t");
  await world.until(104);
  world.kill(owner);
  world.sent.length = 0;
  await world.until(115);
  world.live.delete(owner);
  await world.until(200);
  const states = world.sent.map(
    ({ isResolved, startsAtMs }) => `${isResolved ? "resolved" : "firing"} ${secondOf(startsAtMs)}`,
  );
  return [...new Set(states)];
}

test("a next owner that has missed an edit does not resolve the edited rule's alert", async () => {
  assert.deepEqual(await sentByNextOwner([QUIET], [FIRING]), ["firing 90"]);
});

test("it continues the alert of an added rule", async () => {
  assert.deepEqual(await sentByNextOwner([RECORD], [RECORD, FIRING]), ["firing 90"]);
});

test("it does not fire by the old expression", async () => {
  const [before, after] = [FIRING, QUIET].map((rule) => ({ ...rule, for: "0s" }));
  assert.deepEqual(await sentByNextOwner([{ ...before }], [{ ...after }]), ["resolved 10"]);
});
