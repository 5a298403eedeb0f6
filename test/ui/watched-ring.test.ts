import assert from "node:assert/strict";
import { test } from "node:test";
import { shownState } from "../../src/ui/ring/ring-state.ts";
import { ringVerdict } from "../../src/ui/ring/ring-verdict.ts";
import { watchedRing } from "../../src/ui/ring/watched-ring.ts";
import { during } from "../app/app-fixture.ts";
import { exchange, RingNode } from "../ring/member-fixture.ts";
import { TestClock } from "../testkit/test-clock.ts";

test("a restart is not safe between a member's return to gossip and its next heartbeat", async () => {
  const clock = new TestClock();
  const [witness, other] = [new RingNode("w", { clock }), new RingNode("b", { clock })];
  exchange(clock, [witness, other]);
  await witness.join("10.0.0.9:9095");
  await other.join("10.0.0.1:9095");
  await clock.advance(1_000);
  other.isCut = true;
  await clock.advance(8_000);
  const back = { atMs: clock.nowMs(), id: "b", isReachable: true };
  const page = watchedRing(witness.watch, { failing: () => new Map(), events: () => [back] });
  assert.deepEqual(page.restart?.(), { verdict: "wait", reasons: ["b does not respond"] });
  other.isCut = false;
  await clock.advance(6_000);
  assert.equal(page.restart?.().verdict, "never", "two members, and nobody to wait for");
});

test("an instance that gossip has declared dead counts as missing in the impact of forgetting another [slow]", async () => {
  const clock = new TestClock();
  const nodes = ["a", "b", "c", "d", "e"].map((id) => new RingNode(id, { clock }));
  exchange(clock, nodes);
  for (const [i, node] of nodes.entries()) await node.join(`10.0.0.${i + 1}:9095`);
  await clock.advance(6_000);
  const failing = new Map([["b", "dead" as const]]);
  const page = watchedRing((nodes[0] as RingNode).watch, {
    failing: () => failing,
    events: () => [],
  });
  assert.equal(page.impactWithout("b").reasonToKeep, undefined);
  failing.set("c", "dead");
  assert.match(page.impactWithout("b").reasonToKeep ?? "", /also missing: c/);
});

test("a single process has the restart verdict never", async () => {
  const node = new RingNode("a", { clock: new TestClock() });
  await node.join("10.0.0.1:9095");
  assert.deepEqual(watchedRing(node.watch, undefined).restart?.(), {
    verdict: "never",
    reasons: ["this is a single process, so a restart interrupts writes; senders retry them"],
  });
});

test("an ingester that has stopped is down at once, and one that has left degrades the ring", async () => {
  const clock = new TestClock();
  const [a, b, c] = ["a", "b", "c"].map((id) => new RingNode(id, { clock })) as [
    RingNode,
    RingNode,
    RingNode,
  ];
  exchange(clock, [a, b, c]);
  for (const [i, node] of [a, b, c].entries()) await node.join(`10.0.0.${i + 1}:9095`);
  await clock.advance(6_000);
  const page = watchedRing(a.watch, { failing: () => new Map(), events: () => [] });
  await c.member.publishState({ repair: { phase: "running", percent: 0, detail: "" } });
  await during(clock, c.member.leave({ unregister: false }));
  await clock.advance(2_000);
  assert.deepEqual(page.restart?.(), {
    verdict: "wait",
    reasons: ["c is down, and must be started"],
  });
  const status = page.status();
  assert.deepEqual(
    status.instances.map((one) => shownState(one).name),
    ["ACTIVE", "ACTIVE", "DOWN"],
  );
  const down = ringVerdict("ingester", status);
  assert.match([...down.facts, ...down.advice].join(" "), /c \(stopped \ds ago\)\. Start c soon/);
  page.forget("c");
  await clock.advance(2_000);
  const { tone, facts } = ringVerdict("ingester", page.status());
  assert.deepEqual(
    [tone, facts],
    ["warn", ["The ring has only 2 instances for a replication factor of 3."]],
  );
});
