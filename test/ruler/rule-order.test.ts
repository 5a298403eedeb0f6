/** A rule never sees what a later rule of its group has written at its own time. With the real engine and head. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { readsLaterRules, selectorsOf } from "../../src/ruler/eval/rule-inputs.ts";
import { groupOf } from "./fixture.ts";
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

test("only selectors of later rules alone are held to earlier samples", () => {
  const { rules } = groupOf({
    name: "g",
    rules: [
      { record: "both", expr: "1", labels: { at: "first" } },
      { alert: "Earlier", expr: "1" },
      { alert: "Reader", expr: "1" },
      { record: "both", expr: "1", labels: { at: "last" } },
      { record: "later", expr: "later" },
      { alert: "Later", expr: "1" },
    ],
  });
  const isHeld = (expr: string, position = 2): boolean => {
    const [selector] = selectorsOf(
      { ...must(rules[0], "it has rules"), expr },
      defaultConfig().limits,
    );
    return readsLaterRules(
      rules.map((rule) => ({ rule })),
      position,
      selector?.matchers ?? [],
    );
  };
  const held = [
    "later",
    'both{at="last"}',
    'ALERTS{alertname="Later"}',
    'ALERTS{alertname="Reader"}',
  ];
  const others = ["up", "both", "ALERTS", 'ALERTS{alertname="Earlier"}', '{__name__=~"later|up"}'];
  assert.deepEqual(
    [...held, ...others].filter((expr) => isHeld(expr)),
    held,
  );
  assert.equal(isHeld("later", 4), false);
});
