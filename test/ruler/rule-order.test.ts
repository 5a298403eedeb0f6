/** A rule never sees what a later rule of its group has written at its own time. With the real engine and head. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { selectorsOf } from "../../src/ruler/eval/rule-inputs.ts";
import { readsLaterResults } from "../../src/ruler/eval/rule-order.ts";
import { START_MS, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const CONFIG = "/prometheus/config/v1/rules/ns";
const GROUP = { name: "g", interval: "10s", align_evaluation_time_on_interval: true };

test("evaluations that a longer offset repeats give the same results", async () => {
  const { call, data, groups, toNextTen, stop } = await start();
  const rules = [
    { alert: "Instant", expr: "vector(time()) - on() prev == 10" },
    { alert: "Range", expr: "count_over_time(prev[30s]) == 2" },
    { alert: "Timestamp", expr: "time() - timestamp(prev) == 10" },
    { record: "stuck", expr: "vector(time()) == on() prev" },
    { record: "prev", expr: "vector(time())" },
    { alert: "After", expr: "vector(time()) == on() prev" },
  ];
  const alerts = async () =>
    (await groups())[0]?.rules.flatMap(
      (rule) => rule.alerts?.map(({ activeAt }) => activeAt) ?? [],
    );
  await call("POST", CONFIG, { ...GROUP, query_offset: "0s", rules });
  for (let round = 0; round < 8; round++) await toNextTen();
  const before = await alerts();
  assert.equal(before?.length, 4);
  await call("POST", CONFIG, { ...GROUP, query_offset: "30s", rules });
  for (let round = 0; round < 5; round++) {
    await toNextTen();
    assert.deepEqual(await alerts(), before);
  }
  assert.deepEqual((await data("query?query=stuck[1h]")).result, []);
  await stop();
});

test("a next owner counts every sample time up to its takeover as written, and a first owner none", async () => {
  const world = new World();
  const first = await world.start("a");
  await world.put([{ record: "r", expr: "1" }], { query_offset: "2m" });
  await world.until(25);
  assert.equal(first.ruler.groups[0]?.evaluator.writer.earlierUntilMs, -Infinity);
  await world.stop("a");
  const { ruler } = await world.start("b");
  await world.until(30);
  assert.equal(ruler.groups[0]?.evaluator.writer.earlierUntilMs, START_MS + 25_000);
});

test("only selectors of later rules alone are held to earlier samples, and only once those have run", async () => {
  const world = new World();
  const { ruler } = await world.start("a");
  await world.put([{ record: "shared", expr: "1" }], { name: "other" });
  await world.put([
    { record: "both", expr: "1", labels: { at: "first" } },
    { alert: "Earlier", expr: "1" },
    { alert: "Reader", expr: "1" },
    { record: "both", expr: "1", labels: { at: "last" } },
    { record: "later", expr: "later" },
    { record: "shared", expr: "1" },
    { alert: "Later", expr: "1" },
  ]);
  await world.until(25);
  const { plan, rules } = must(
    ruler.groups.find((one) => one.plan.stored.name === "g"),
    "it runs",
  ).evaluator;
  const all = ruler.groups.flatMap((one) => one.plan.rules);
  const deps: Parameters<typeof readsLaterResults>[0] = {
    namesakesOf: (rule) => all.filter((one) => one !== rule && one.name === rule.name),
  };
  const isHeld = (expr: string, second = 20, position = 2): boolean => {
    const [selector] = selectorsOf({ ...must(all[0], "it has rules"), expr }, plan.limits);
    const sampleMs = START_MS + second * 1000;
    const reading = { plan, rules, position, sampleMs, earlierUntilMs: -Infinity };
    return readsLaterResults(deps, reading, selector?.matchers ?? []);
  };
  const held = [
    "later",
    'both{at="last"}',
    'ALERTS{alertname="Later"}',
    'ALERTS{alertname="Reader"}',
  ];
  const others = [
    "up",
    "both",
    "shared",
    'ALERTS{severity="page"}',
    'ALERTS{alertname="Earlier"}',
    '{__name__=~"later|up"}',
  ];
  assert.deepEqual(
    [...held, ...others].filter((expr) => isHeld(expr)),
    held,
  );
  assert.deepEqual(
    held.filter((expr) => isHeld(expr, 30)),
    [],
  );
  assert.equal(isHeld("later", 20, 4), false);
});
