/** Templates whose `query` fails. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { formatLabels } from "../../src/model/labels.ts";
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
