/** No rule waits for a sender. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { during, push } from "../app/app-fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { everyTen, sample, secondOf, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const OFFSET = { query_offset: "10s" };
const RECORD = { record: "r", expr: "complete" };
const SILENT = { alert: "SenderSilent", expr: "absent_over_time(up[30s])", for: "20s" };

for (const [name, sentBy] of Object.entries<(second: number) => number | undefined>({
  "has stopped": (now) => (now <= 100 ? now : undefined),
  "is cut off for 45 s": (now) => (now > 100 && now < 145 ? undefined : now),
  "is always late": (now) => now - 35,
  "sends every minute": (now) => (now % 60 === 0 ? now : undefined),
  "has sent nothing": () => undefined,
})) {
  test(`recording, and alerts on its series, are on time if a sender ${name}`, async () => {
    const world = new World();
    world.scripts.set("complete", () => [sample({})]).set("r", () => [sample({})]);
    await world.start("a");
    await world.put([RECORD], OFFSET);
    await world.put([{ alert: "A", expr: "r" }], { ...OFFSET, name: "reader" });
    for (const second of everyTen(10, 300)) {
      const sent = sentBy(second);
      await world.until(second);
      if (sent !== undefined) world.storePush(sent);
      assert.equal(world.samples("r").at(-1)?.[0], second - 10);
      const firing = world.samples('ALERTS{alertname="A", alertstate="firing"}');
      assert.equal(firing.at(-1)?.[0], second - 10);
    }
  });
}

test("an alert on the absence of a dead sender is on time in a group that records", async () => {
  const world = new World();
  world.scripts.set(SILENT.expr, (at) => (at >= 130 ? [sample({})] : []));
  await world.start("a");
  await world.put([RECORD, SILENT], OFFSET);
  for (const second of everyTen(10, 100)) {
    await world.until(second);
    world.storePush();
  }
  await world.until(160);
  assert.deepEqual([world.sent[0]?.second, secondOf(world.sent[0]?.startsAtMs ?? 0)], [160, 160]);
});

test("nothing waits when one of two processes exits without stale markers [slow]", async () => {
  const { server, clock, call, data, groups, evaluate, stop } = await start();
  const rules = [
    { record: "r", expr: "sum(c)" },
    { alert: "A", expr: "r" },
  ];
  await call("POST", "/prometheus/config/v1/rules/ns", { name: "g", interval: "10s", rules });
  for (let second = 0; second < 120; second += 5) {
    for (const instance of second < 60 ? ["stays", "exits"] : ["stays"]) {
      const series = [namedSeries("c", { instance }, [[clock.nowMs(), 1]])];
      await during(clock, push(server, "t", clock.nowMs(), series));
    }
    // This fails if the group does not evaluate every time that is due.
    await evaluate(5000);
    if (second < 40) continue;
    const { result } = await data("query?query=time() - timestamp(r)");
    assert.ok(Number(result[0].value[1]) < 20, `at second ${second}`);
    const shown = (await groups())[0]?.rules ?? [];
    assert.deepEqual([shown[0]?.warnings, shown[1]?.state], [undefined, "firing"]);
  }
  await stop();
});
