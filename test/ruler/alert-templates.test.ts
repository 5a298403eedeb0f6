/** Templates whose `query` fails, and the limits on all templates of one evaluation. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { formatLabels } from "../../src/model/labels.ts";
import { rest } from "../../src/ruler/eval/pace.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";

const TEAM = '{{ query "owner" | first | label "team" }}';

/** The template's query fails in this range of seconds. */
async function run(fields: object, error: OpError, [from, until]: [number, number]) {
  const world = new World();
  world.scripts.set("up", () => [sample({})]);
  world.scripts.set("owner", () => {
    const second = secondOf(world.clock.nowMs());
    if (second >= from && second < until) throw error;
    return [sample({ team: "db" })];
  });
  await world.start("a");
  await world.put([{ alert: "A", expr: "up", ...fields }]);
  await world.until(700);
  return world.sent;
}

for (const [what, error, until] of [
  ["fails once", UNAVAILABLE, 31],
  ["is unavailable for minutes", UNAVAILABLE, 400],
  ["times out", new OpError("timeout", "the query timed out"), 400],
] as const) {
  test(`an alert keeps firing under its labels while their query ${what}`, async () => {
    const sent = await run({ labels: { team: TEAM } }, error, [30, until]);
    const seen = sent.map((one) => `${formatLabels(one.labels)} ${secondOf(one.startsAtMs)}`);
    assert.deepEqual([...new Set(seen)], ['{alertname="A", team="db"} 10']);
    const lapsed = sent.filter(
      (one, at) => secondOf(one.endsAtMs) <= (sent[at + 1]?.second ?? 700),
    );
    assert.deepEqual(lapsed, []);
  });
}

test("an invalid query in a label becomes its text, as in Prometheus", async () => {
  const error = new OpError("execution", "many-to-many");
  const [first] = await run({ labels: { team: TEAM } }, error, [0, 700]);
  assert.match(formatLabels(first?.labels ?? []), /error expanding template.*many-to-many/);
});

test("an alert does not wait for the query of an annotation", async () => {
  const [first] = await run({ annotations: { team: TEAM } }, UNAVAILABLE, [0, 700]);
  assert.equal(first?.second, 10);
  assert.match(formatLabels(first.annotations), /error expanding template/);
});

const LONG = '{{printf "%0200000d" 1}}';
const SLOW = "{{range 1000000}}{{end}}";

async function evaluated(alerts: number, fields: object) {
  const world = new World();
  world.scripts.set("up", () => Array.from({ length: alerts }, (_, i) => sample({ i: `${i}` })));
  await world.start("a");
  await world.put([{ alert: "A", expr: "up", ...fields }]);
  await world.until(19);
  const [rule] = (await world.status())[0]?.rules ?? [];
  return { sent: world.sent, rule };
}

for (const [what, text, expanded] of [
  ["text", LONG, 7],
  ["steps", SLOW, 13],
] as const) {
  test(`alerts beyond the limit on ${what} fire without their annotations [slow]`, async () => {
    const { sent, rule } = await evaluated(20, { annotations: { a: text } });
    const names = sent.map(({ annotations }) => annotations.map(({ name }) => name).join());
    assert.deepEqual(names, [...Array(expanded).fill("a"), ...Array(20 - expanded).fill("error")]);
    assert.match(rule?.warnings?.join() ?? "", /annotations of 20 alerts take more than/);
  });
}

test("labels beyond the limit fail the rule, and fire no alert under other labels", async () => {
  const { sent, rule } = await evaluated(20, { labels: { a: LONG } });
  assert.deepEqual(sent, []);
  assert.match(rule?.lastError ?? "", /of 20 alerts take more than 1212416 characters/);
});

test("a tenant's rules with long expansions rest together, and another's do not wait for them", async () => {
  const clock = new TestClock();
  const startMs = clock.monotonicMs();
  const slicer: string[] = [];
  const work = async (tenant: string): Promise<void> => {
    for (let turn = 0; turn < 2; turn++) {
      slicer.push(`${tenant}@${clock.monotonicMs() - startMs}`);
      await rest({ clock, tenant, signal: new AbortController().signal }, 100);
    }
  };
  for (const tenant of "ttu") void work(tenant);
  await clock.advance(1000);
  assert.deepEqual(slicer, ["t@0", "t@0", "u@0", "u@100", "t@200", "t@300"]);
});
