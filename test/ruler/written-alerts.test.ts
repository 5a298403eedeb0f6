/** The queries by which a new owner finds the last one's alerts, on the real engine and head. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { labelValue } from "../../src/model/labels.ts";
import { labelsKey } from "../../src/ruler/eval/label-sets.ts";
import { LiveIo } from "../../src/ruler/eval/rule-io.ts";
import { RuleState } from "../../src/ruler/eval/rule-state.ts";
import { recallAlerts } from "../../src/ruler/eval/written-alerts.ts";
import { TenantMetrics } from "../../src/ruler/metrics.ts";
import type { StoredAlert } from "../../src/ruler/store/state-format.ts";
import { push } from "../app/app-fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { START_MS } from "./fixture.ts";
import { start } from "./whole-app.ts";

const ODD = 'q"\\\n✓';
const RULES = [
  { alert: "Same", expr: 'x{i="always"} > 0' },
  { alert: "Same", expr: 'x{i!="always"} > 0' },
  { alert: "Same", expr: "x > 0", for: "20s", labels: { severity: "page" } },
  {
    alert: `Größe ${ODD}`,
    expr: "x > 0",
    labels: { "k.ü": ODD, of: "{{ $labels.i }}", none: "" },
    annotations: { value: "{{ $value }}" },
  },
  { alert: "Typed", expr: "x > 0", labels: { __type__: "gauge" } },
  { alert: "Kept", expr: "x > 0", for: "10s", keep_firing_for: "1h" },
];

const brief = (alerts: readonly StoredAlert[]) =>
  new Set(
    alerts.map((one) => [labelsKey(one.labels), one.annotations, one.activeAtMs, one.firedAtMs]),
  );

test("each rule finds its own alerts, with their starts and ends, in the series that it wrote", async () => {
  const { app, server, clock, call, toNextTen, stop } = await start();
  const group = { name: "g", interval: "10s", query_offset: "25s", rules: RULES };
  const aligned = { ...group, align_evaluation_time_on_interval: true };
  const posted = await call("POST", "/prometheus/config/v1/rules/ns", aligned);
  assert.equal(posted.status, 202, posted.text);
  for (let step = 0; step < 6; step++) {
    const values = { always: 1, ends: Number(step < 4), [ODD]: Number(step > 3) };
    const timeMs = clock.nowMs() - 25_000;
    const series = Object.entries(values).map(([i, one]) =>
      namedSeries("x", { i }, [[timeMs, one]]),
    );
    assert.equal((await push(server, "t", timeMs, series)).status, 200);
    await toNextTen();
  }

  const io = new LiveIo(
    { maxConcurrent: 1, federationEnabled: false, writeEnabled: false },
    {
      queries: must(app.parts.querier, "it serves queries").querier,
      appender: { append: async () => [] },
      limits: { forTenant: () => defaultConfig().limits, version: 1 },
      clock,
      metrics: new TenantMetrics(new Registry()),
      oldMembers: () => [],
    },
  );
  const context = { io, clock, signal: new AbortController().signal, options: { externalUrl: "" } };
  const { plan, rules } = must(app.parts.ruler?.groups[0], "the group runs").evaluator;
  const found = [];
  for (const { rule, alerts } of rules) {
    const next = new RuleState(rule);
    next.run = { hasStored: false, unreturned: new Set() };
    next.recallSinceMs = START_MS - 3_600_000;
    await recallAlerts(context, plan, next);
    const recalled = next.provisional?.alerts.active ?? [];
    assert.deepEqual(brief(recalled), brief(alerts.active), rule.name);
    const resolved = alerts.all.filter(({ resolvedAtMs }) => resolvedAtMs !== undefined);
    for (const { labels, resolvedAtMs } of resolved)
      assert.equal(next.run.ended?.get(labelsKey(labels))?.endMs, resolvedAtMs, rule.name);
    for (const { labels } of alerts.active.filter((one) => one.keepFiringSinceMs === undefined))
      assert.equal(next.run.ended?.get(labelsKey(labels)), undefined, rule.name);
    const held = recalled
      .filter(({ isHeld }) => isHeld)
      .map(({ labels }) => labelValue(labels, "i"));
    found.push([recalled.length, resolved.length, held]);
  }
  assert.deepEqual(found, [
    [1, 0, []],
    [1, 1, []],
    [2, 1, []],
    [2, 1, []],
    [2, 1, []],
    [3, 0, ["ends"]],
  ]);
  const { rule } = must(rules[1], "it has an ended alert");
  const shared = new RuleState(rule);
  shared.run = { hasStored: false, unreturned: new Set() };
  shared.recallSinceMs = START_MS - 3_600_000;
  await recallAlerts({ ...context, namesakesOf: () => [rule] }, plan, shared);
  assert.equal(shared.run.ended?.size, 0, "a rule with its name may have written the marker");
  await stop();
});
