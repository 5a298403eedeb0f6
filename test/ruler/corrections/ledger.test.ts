import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { querierOptions } from "../../../src/app/options.ts";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { Ledger, TEXT_KEPT_MS } from "../../../src/ruler/corrections/ledger.ts";
import { markTouched } from "../../../src/ruler/corrections/mark-touched.ts";
import { RuleTexts, textId } from "../../../src/ruler/corrections/rule-texts.ts";
import { planGroup } from "../../../src/ruler/plan.ts";
import { RetentionHolds } from "../../../src/ruler/store/retention-hold.ts";
import { storedGroup } from "../../../src/ruler/store/source.ts";
import { decodeProgress, encodeProgress } from "../../../src/ruler/store/state-format.ts";
import { PROGRESS } from "../../../src/ruler/store/state-store.ts";
import { SimClock } from "../../sim/sim-clock.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { groupOf, START_MS, secondOf } from "../fixture.ts";

const CONFIG = defaultConfig();
const evaluation = querierOptions(CONFIG);
const at = (second: number): number => START_MS + 1000 * second;
const fixture = (name: string) => readFileSync(new URL(`../testdata/${name}`, import.meta.url));

function planOf(expr: string) {
  const rules = [{ record: "r", expr, labels: { a: "b" } }];
  const group = { name: "g", interval: "10s", align_evaluation_time_on_interval: true, rules };
  return planGroup(storedGroup("t", "ns", groupOf(group)), CONFIG.limits, 60_000);
}

/** A sample of second `from` arrives at second `arrived`. Returns the dirty spans, in seconds. */
function arrive(ledger: Ledger, from: number, arrived: number): number[][] {
  const touch = {
    times: [at(from), at(from)] as const,
    arrivedMs: at(arrived),
    lateMs: 1000 * (arrived - from),
  };
  markTouched(ledger, "t", [{ kind: "push", ...touch }], {
    evaluation,
    writersOf: () => [],
    circleOf: () => undefined,
    rulesSinceMs: () => 0,
    nowMs: at(arrived),
  });
  return ledger.items.flatMap(({ dirty }) => dirty.map((span) => span.map(secondOf)));
}

test("a sample makes dirty the steps that read it and were due before it came", () => {
  for (const [expr, arrived, expected] of [
    ["up", 109, []],
    ["up", 110, [[100, 100]]],
    ["up", 200, [[100, 190]]],
    ["rate(up[25s])", 900, [[100, 120]]],
    ["rate(up[25s] offset 1m)", 150, []],
    ["rate(up[25s] offset 1m)", 900, [[160, 180]]],
    ["rate(up[25s] offset -1m)", 101, [[40, 60]]],
    [`up @ ${at(120) / 1000}`, 900, [[0, 890]]],
    ["vector(1)", 900, []],
  ] as const) {
    const ledger = new Ledger(planOf(expr), at(0), undefined, evaluation);
    assert.deepEqual(arrive(ledger, 100, arrived), expected, `${expr}, arrived at ${arrived}`);
  }
});

test("a former text is kept for a week, and then the rule says for a day what was not applied", () => {
  const [before, after] = [planOf("rate(up[25s])"), planOf("up")];
  const ledger = new Ledger(before, at(0), undefined, evaluation);
  ledger.onEdit(before, after, at(500));
  assert.deepEqual(
    ledger.expire(at(500) + TEXT_KEPT_MS, () => true),
    [],
  );
  assert.equal(ledger.expire(at(501) + TEXT_KEPT_MS, () => true).length, 1);
  const second = 502 + TEXT_KEPT_MS / 1000;
  assert.deepEqual(arrive(ledger, 100, second), []);
  assert.match(
    ledger.status(Infinity).get("r")?.warnings[0] ?? "",
    /not applied, because the text .* no longer kept/,
  );
  ledger.expire(at(second + 86_401), () => true);
  assert.equal(ledger.status(Infinity).size, 0);
});

test("a new owner has the dirty steps of the last, also if the group was edited in between", () => {
  const [before, after] = [planOf("rate(up[25s])"), planOf("up")];
  const first = new Ledger(before, at(0), undefined, evaluation);
  arrive(first, 100, 300);
  const texts = new Map([[first.current.id, { plan: before }]]);
  for (const plan of [before, after]) {
    const next = new Ledger(plan, at(300), at(300), evaluation);
    next.restore(first.stored(1), texts, at(320));
    const dirty = next.items.filter((item) => item.dirty.length > 0);
    assert.deepEqual(
      dirty.map((item) => [item.rule.expr, item.dirty]),
      [["rate(up[25s])", [[at(100), at(120)]]]],
    );
  }
});

test("a step that stays dirty holds series retention for less than a day, also of source tenants", async () => {
  const own = planOf("up");
  const group = { ...own.stored.group, sourceTenants: ["t", "u"] };
  const ledger = new Ledger(
    { ...own, stored: { ...own.stored, group } },
    at(0),
    undefined,
    evaluation,
  );
  const bucket = new MemoryBucket();
  const cursor = { timeMs: at(0), limit: 0, offsetMs: 0 };
  /** Returns the seconds up to which the compactor and the ruler take series for expired. */
  const limitsAt = async (second: number, isRunning = true) => {
    if (isRunning) {
      ledger.checkedMs = ledger.blocksMs = at(second);
      ledger.settle(at(second), at(second));
      const progress = new Map([
        [own.stored.id, { ...cursor, corrections: ledger.stored(at(second)) }],
      ]);
      await bucket.put(`${PROGRESS}a.json`, encodeProgress(progress));
    }
    const holds = new RetentionHolds(bucket, new SimClock(at(second)));
    const hold = await holds.of("u", new AbortController().signal);
    return [hold?.timeMs ?? at(second), ledger.seriesExpiryMs(at(second))].map(secondOf);
  };
  assert.deepEqual(await limitsAt(0), [0, 0]);
  assert.deepEqual(await limitsAt(1000), [400, 1000]);
  arrive(ledger, 100, 1100);
  assert.deepEqual(await limitsAt(70_000), [400, 1000]);
  assert.deepEqual(await limitsAt(85_000), [85_000, 85_000]);
  assert.deepEqual(await limitsAt(175_000, false), [175_000, 175_000]);
});

test("ledgers and texts are read and written as in the fixtures", async () => {
  const progress = fixture("progress-v1-corrections.txt");
  assert.deepEqual(encodeProgress(decodeProgress(progress)), progress);
  const bucket = new MemoryBucket();
  const { signal } = new AbortController();
  const text = {
    plan: planOf("up"),
    backfilled: { steps: [at(-400), at(0)] as const, rules: ["r"] },
  };
  await new RuleTexts(bucket).write(text, signal);
  const key = `__mimir_cluster/muninn-ruler/texts/${text.plan.stored.id}.${textId(text)}.json`;
  assert.deepEqual(Buffer.from((await bucket.get(key, 1000)) ?? []), fixture("text-v1.txt"));
  const read = await new RuleTexts(bucket).read(planOf("other"), textId(text), signal);
  assert.equal(read && textId(read), textId(text));
});
