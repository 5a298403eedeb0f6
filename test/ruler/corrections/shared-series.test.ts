/** Two groups write one series, for good or while a rule moves. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { counter, Site, scrapes } from "./site.ts";

const COUNT = "count(count_over_time(c[20s]))";
const FEW = { record: "few", expr: `${COUNT} < 2` };
const RARE = { ...FEW, record: "rare" };
const OTHER = { record: "other", expr: "vector(1)" };
const [A, B, C] = [{ cluster: "a" }, { cluster: "b" }, { cluster: "c" }];
const ALIGNED = { align_evaluation_time_on_interval: true, interval: "10s" };

const onlyA = (second: number) => [counter(A, [second])];

async function late(site: Site, labels: Record<string, string>): Promise<void> {
  await site.push([counter(labels, scrapes(-30, site.second + 20))]);
  await site.send(site.second + 130, onlyA);
}

for (const overlap of [0, 30]) {
  test(`no sample is kept wrongly if a group is split, and overlaps its successors for ${overlap} s [slow]`, () =>
    Site.run([], async (site) => {
      await site.push([counter(A, scrapes(-30, 0))]);
      await site.put([FEW, RARE], { interval: "5s" });
      await site.send(40, onlyA);
      const remove = () => site.call("DELETE", "/prometheus/config/v1/rules/ns/g");
      if (overlap === 0) await remove();
      await site.put([FEW], { name: "h" });
      await site.put([RARE], { name: "i" });
      await site.send(40 + overlap, onlyA);
      if (overlap > 0) await remove();
      await site.send(100, onlyA);
      await site.push([counter(B, scrapes(50 + overlap, 100))]);
      await site.send(180, onlyA);
      await site.assertRight(FEW, 45, 150, "h");
      await site.assertRight(RARE, 45, 150, "i");
    }));
}

test("no sample is kept wrongly if a rule moves between aligned groups with different intervals [slow]", () =>
  Site.run([], async (site) => {
    await site.put([FEW, OTHER], ALIGNED);
    await site.send(40, onlyA);
    await site.put([FEW], { ...ALIGNED, name: "h", interval: "15s" });
    await site.send(70, onlyA);
    await site.put([OTHER], ALIGNED);
    await site.send(150, onlyA);
    await site.push([counter(B, scrapes(80, 150))]);
    await site.send(230, onlyA);
    await site.assertRight(FEW, 45, 200, "h");
  }));

for (const [from, to] of ["gh", "hg"]) {
  test(`a rule that moves from ${from} to the older group ${to} keeps its text for the steps before [slow]`, () =>
    Site.run([], async (site) => {
      const rule = { record: "r", expr: "count_over_time(c[20s])" };
      await site.put([OTHER], { ...ALIGNED, name: to });
      await site.put([rule], { ...ALIGNED, name: from });
      await site.send(70, onlyA);
      await site.put([{ ...rule, expr: `100 * ${rule.expr}` }], { ...ALIGNED, name: to });
      await site.put([{ ...OTHER, record: "third" }], { ...ALIGNED, name: from });
      await late(site, B);
      await site.assertRight(rule, 20, 50);
    }));
}

test("a group that withdraws its samples leaves no gaps in the series that another group writes", () =>
  Site.run([], async (site) => {
    const seen = "(sum(few) or vector(0))[15s:1s]";
    const values = async () => [
      await site.values(`min_over_time(${seen})`, 45, 90),
      await site.values(`max_over_time(${seen})`, 45, 90),
    ];
    await site.put([{ ...FEW, expr: '7 * sum(absent_over_time(c{cluster="b"}[20s]))' }]);
    await site.put([{ ...FEW, expr: 'count(count_over_time(c{cluster!="b"}[20s]))' }], {
      name: "h",
    });
    await site.send(100, onlyA);
    await late(site, B);
    assert.deepEqual(await values(), [new Set(["1"]), new Set(["1"])]);
    await late(site, C);
    assert.deepEqual(await values(), [new Set(["2"]), new Set(["2"])]);
  }));
