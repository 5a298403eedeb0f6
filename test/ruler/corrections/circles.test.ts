/** Rules of different groups that read each other in a circle follow each other's corrections, and those end. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { counter, Site, scrapes } from "./site.ts";

const COUNT = "count(count_over_time(c[20s]))";
const [A, B] = [{ cluster: "a" }, { cluster: "b" }];
const ALIGNED = { align_evaluation_time_on_interval: true };
const CORRECTED = "muninn_ruler_corrected_samples_total";

const onlyA = (second: number) => [counter(A, [second])];
const level = (expr: string, value: string) =>
  `label_replace(${expr}, "level", "${value}", "", "")`;

/** Cluster b's samples come late. Asserts that nothing is corrected before that, or in the end. */
async function lateB(site: Site): Promise<void> {
  await site.send(150, onlyA);
  assert.equal(await site.metric(CORRECTED), 0);
  await site.push([counter(B, scrapes(0, 100))]);
  await site.send(230, onlyA);
  const corrected = await site.metric(CORRECTED);
  await site.send(300, onlyA);
  assert.equal(await site.metric(CORRECTED), corrected);
}

const SUM = { record: "x", expr: `(y or vector(0)) + ${COUNT}` };
const NEXT = { record: "y", expr: "x + 1" };

const CIRCLES = {
  "carry a sum forward": [SUM, NEXT],
  "read each other through a selector without a name": [
    { record: "x", expr: `(sum({__name__=~"y|z"}) or vector(0)) + ${COUNT}` },
    NEXT,
  ],
  "read each other only by name": [
    { record: "x", expr: `${level(COUNT, "1")} or ${level("y + 1", "3")}` },
    { record: "y", expr: 'sum(x{level="1"}) * 10' },
  ],
};

for (const [how, [first, second]] of Object.entries(CIRCLES)) {
  test(`groups that ${how} equal their expressions after late samples [slow]`, () =>
    Site.run([], async (site) => {
      await site.put([first!]);
      await site.put([second!], { name: "h" });
      await lateB(site);
      await site.assertRight(first!, 30, 280);
      await site.assertRight(second!, 30, 280, "h");
      assert.equal((await site.rule("x")).warnings, undefined);
    }));
}

test("where the steps of a circle have the same time, the group with the first name goes first", () =>
  Site.run([], async (site) => {
    await site.put([NEXT], { ...ALIGNED, name: "h" });
    await site.put([SUM], ALIGNED);
    await lateB(site);
    await site.assertRight({ ...SUM, expr: `y offset 15s + ${COUNT}` }, 45, 280);
    await site.assertRight(NEXT, 30, 280, "h");
  }));

test("a circle with an offset needs no order, whatever the names of its groups [slow]", () =>
  Site.run([], async (site) => {
    const sum = { record: "x", expr: `(y offset 15s or vector(0)) + ${COUNT}` };
    await site.put([NEXT], ALIGNED);
    await site.put([sum], { ...ALIGNED, name: "h" });
    await lateB(site);
    await site.assertRight(sum, 30, 280, "h");
    await site.assertRight(NEXT, 30, 280);
  }));

test("a rule that reads the future of its own reader names the steps and the cause", () =>
  Site.run([], async (site) => {
    await site.put([{ ...SUM, expr: `(y offset -30s or vector(0)) + ${COUNT}` }]);
    await site.put([NEXT], { name: "h" });
    await site.send(100, onlyA);
    await site.push([counter(B, scrapes(0, 100))]);
    await site.send(230, onlyA);
    await site.assertRight(NEXT, 30, 120, "h");
    const { warnings = [] } = await site.rule("x");
    assert.match(
      warnings.join(),
      /^late samples from .* because the rule reads later results of "y"/,
    );
  }));

const OPENINGS: Record<string, (site: Site) => Promise<unknown>> = {
  "one rule is edited": (site) =>
    site.put([{ ...NEXT, expr: "vector(1)" }], { ...ALIGNED, name: "h" }),
  "its rules move into one group": async (site) => {
    await site.call("DELETE", "/prometheus/config/v1/rules/ns/h");
    await site.put([SUM, NEXT], ALIGNED);
  },
};

for (const [how, open] of Object.entries(OPENINGS)) {
  test(`the old steps of a circle keep their order after ${how} [slow]`, () =>
    Site.run([], async (site) => {
      await site.put([SUM], ALIGNED);
      await site.put([NEXT], { ...ALIGNED, name: "h" });
      await site.send(100, onlyA);
      await open(site);
      await site.push([counter(B, scrapes(0, 30))]);
      await site.send(240, onlyA);
      await site.assertRight({ ...SUM, expr: `y offset 15s + ${COUNT}` }, 30, 75);
      await site.assertRight(NEXT, 30, 75);
      const corrected = await site.metric(CORRECTED);
      await site.send(310, onlyA);
      assert.equal(await site.metric(CORRECTED), corrected);
    }));
}

test("a circle through another tenant ends its corrections, and names the steps and the cause [slow]", () =>
  Site.run(["-tenant-federation.enabled", "-ruler.tenant-federation.enabled"], async (site) => {
    const sum = { record: "x", expr: `(sum(y) or vector(0)) + ${COUNT}` };
    const other = { name: "h", interval: "15s", source_tenants: ["t"], rules: [NEXT] };
    await site.put([sum], { source_tenants: ["t", "u"] });
    await site.call("POST", "/prometheus/config/v1/rules/ns", JSON.stringify(other), {
      "x-scope-orgid": "u",
    });
    await site.send(100, onlyA);
    assert.equal((await site.rule("x")).warnings, undefined);
    await site.push([counter(B, scrapes(0, 100))]);
    await site.send(230, onlyA);
    const corrected = await site.metric(CORRECTED);
    await site.send(300, onlyA);
    assert.equal(await site.metric(CORRECTED), corrected);
    const { warnings = [] } = await site.rule("x");
    assert.match(warnings.join(), /^late samples from .* reads tenant u's results of "y"/);
  }));
