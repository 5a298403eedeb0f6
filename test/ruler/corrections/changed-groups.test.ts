/** A step keeps the text that made it, and is corrected with it, whatever happens to its group. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BucketRules } from "../../../src/ruler/store/bucket-rules.ts";
import { groupOf } from "../fixture.ts";
import { counter, Site, scrapes } from "./site.ts";

const COUNT = { record: "r", expr: "count(count_over_time(c[20s]))" };
const OTHER = { record: "other", expr: "vector(1)" };
const ALIGNED = { align_evaluation_time_on_interval: true, interval: "10s" };
const [A, B] = [{ cluster: "a" }, { cluster: "b" }];

const onlyA = (second: number) => [counter(A, [second])];
const both = (second: number) => [counter(A, [second]), counter(B, [second])];
const storage = (site: Site) => new BucketRules(site.bucket, site.clock, 300);
const remove = (site: Site, name: string) =>
  site.call("DELETE", `/prometheus/config/v1/rules/ns/${name}`);

async function lateB(site: Site): Promise<void> {
  await site.push([counter(B, scrapes(0, site.second))]);
  await site.send(site.second + 130, both);
}

for (const when of ["before the next start", "while the next owner waits"]) {
  test(`an edit after a crash, ${when}, leaves the recorded steps as they are`, () =>
    Site.run([], async (site) => {
      const edited = [{ ...COUNT, expr: `100 * ${COUNT.expr}` }];
      const every = { ...ALIGNED, interval: "2s" };
      await site.put([COUNT], every);
      await site.send(69, onlyA);
      await site.kill();
      await site.until(85);
      if (when === "before the next start")
        await storage(site).put("t", "ns", groupOf({ name: "g", rules: edited, ...every }));
      await site.start();
      await site.put(edited, every);
      await site.push([counter(A, scrapes(70, 90))]);
      await site.send(140, onlyA);
      assert.deepEqual(await site.values("r", 10, 58), new Set(["1"]));
      assert.deepEqual(await site.values("r", 60, 120), new Set(["100"]));
    }));
}

const RENAMES: Record<string, (site: Site) => Promise<void>> = {
  "is added and then removed": async (site) => {
    await site.put([COUNT], { name: "h" });
    await remove(site, "g");
  },
  "is removed and then added, twice": async (site) => {
    await remove(site, "g");
    await site.put([COUNT], { name: "between" });
    await site.send(site.second + 50, onlyA);
    await remove(site, "between");
    await site.put([COUNT], { name: "h" });
  },
  "moves while no ruler runs [slow]": async (site) => {
    await site.stop();
    await site.until(site.second + 100);
    await storage(site).remove("t");
    await storage(site).put("t", "other", groupOf({ name: "h", interval: "15s", rules: [COUNT] }));
    await site.start();
    await site.push([counter(A, scrapes(100, site.second))]);
  },
  "leaves a group with only alerts, before a restart [slow]": async (site) => {
    await site.put([COUNT], { name: "h" });
    await site.put([{ alert: "A", expr: "none" }]);
    await site.stop();
    await site.start();
  },
  "moves, and its new group's ruler crashes [slow]": async (site) => {
    await site.put([OTHER, COUNT], { name: "h" });
    await remove(site, "g");
    await site.send(site.second + 80, onlyA);
    await site.kill();
    await site.start();
  },
};

for (const [how, rename] of Object.entries(RENAMES)) {
  test(`late samples correct the earlier steps of a rule that ${how}`, () =>
    Site.run([], async (site) => {
      await site.put([COUNT]);
      await site.send(100, onlyA);
      await rename(site);
      const to = site.second;
      await lateB(site);
      assert.deepEqual(
        await site.values("min_over_time(r[30s])", 45, to + 60, "h"),
        new Set(["2"]),
      );
      const counts = await site.values("count_over_time(r[30s]) or vector(0)", 45, to + 60, "h");
      assert.ok(counts.isSubsetOf(new Set(["1", "2", "3"])), [...counts].join());
      assert.equal((await site.rule("r")).warnings, undefined);
    }));
}

test("steps that were dirty at a rename are corrected, and their readers follow [slow]", () =>
  Site.run([], async (site) => {
    const reader = { record: "reader", expr: "sum_over_time(r[20s])" };
    await site.put([COUNT], { interval: "30s" });
    await site.put([reader], { name: "reader", interval: "5s" });
    await site.send(150, (second) => (second < 110 ? both(second) : onlyA(second)));
    await site.push([counter(B, scrapes(110, 150))]);
    await site.put([COUNT], { name: "h", interval: "5m" });
    await remove(site, "g");
    await site.send(280, both);
    assert.deepEqual(await site.values("r", 40, 140, "reader"), new Set(["2"]));
    await site.assertRight(reader, 40, 200, "reader");
  }));

test("the steps of a deleted group keep their values if no other group has its rules [slow]", () =>
  Site.run([], async (site) => {
    await site.put([COUNT]);
    await site.put([{ ...COUNT, labels: { team: "x" } }], { name: "h" });
    await site.send(60, onlyA);
    await remove(site, "g");
    await lateB(site);
    assert.deepEqual(await site.values('r{team=""}', 15, 45, "h"), new Set(["1"]));
    assert.deepEqual(await site.values('r{team="x"}', 15, 45, "h"), new Set(["2"]));
  }));

for (const last of ["top", "r"]) {
  test(`groups that read each other follow each other's corrections, up to the rule ${last}`, () =>
    Site.run([], async (site) => {
      const middle = { record: "middle", expr: 'sum(r{level="1"}) * 10' };
      const top = { record: last, expr: "middle + 1", labels: { level: "3" } };
      await site.put([{ ...COUNT, labels: { level: "1" } }, top]);
      await site.put([middle], { name: "h" });
      await site.send(100, onlyA);
      await lateB(site);
      assert.deepEqual(await site.values("middle", 30, 200, "h"), new Set(["20"]));
      assert.deepEqual(await site.values(`${last}{level="3"}`, 45, 200), new Set(["21"]));
    }));
}

const FEW = { record: "few", expr: `${COUNT.expr} < 2` };

const OVERLAPS: Record<string, (site: Site) => Promise<unknown>> = {
  stays: async () => undefined,
  "is then deleted": (site) => remove(site, "g"),
  "then loses it": (site) => site.put([OTHER]),
};

for (const [what, finish] of Object.entries(OVERLAPS)) {
  test(`a series is withdrawn where a rule was added to a second group, and the first ${what}`, () =>
    Site.run([], async (site) => {
      await site.put([FEW, OTHER]);
      await site.send(40, onlyA);
      await site.put([FEW], { name: "h" });
      await site.send(100, onlyA);
      await finish(site);
      await site.send(120, onlyA);
      await lateB(site);
      assert.deepEqual(await site.points("count_over_time(few[5m])", 200, 220, "h"), {});
    }));
}

for (const when of ["while it runs", "during a restart"]) {
  test(`the steps that a longer query offset repeats are corrected, if the group gets it ${when}`, () =>
    Site.run([], async (site) => {
      const edited = { name: "g", interval: "15s", query_offset: "1m", rules: [COUNT, FEW] };
      await site.put(edited.rules);
      await site.send(100, onlyA);
      if (when === "during a restart") {
        await site.stop();
        await storage(site).put("t", "ns", groupOf(edited));
        await site.start();
      } else await site.put(edited.rules, edited);
      await site.send(170, onlyA);
      await lateB(site);
      assert.deepEqual(await site.values("min_over_time(r[5m])", 200, 220), new Set(["2"]));
      assert.deepEqual(await site.points("count_over_time(few[5m])", 200, 220), {});
    }));
}

for (const offset of ["55s", "1d"]) {
  test(`steps keep their text if the query offset is ${offset} for a moment`, () =>
    Site.run([], async (site) => {
      const edited = [{ ...COUNT, expr: `100 * ${COUNT.expr}` }];
      await site.put([COUNT]);
      await site.send(100, onlyA);
      await site.put(edited, { query_offset: offset });
      await site.send(120, onlyA);
      await site.put(edited, { query_offset: offset === "1d" ? "5s" : "10s" });
      await lateB(site);
      assert.deepEqual(await site.values("max_over_time(r[15s])", 30, 75), new Set(["2"]));
      assert.deepEqual(await site.values("min_over_time(r[15s])", 125, 200), new Set(["200"]));
    }));
}

test("a series has no gap if its group is deleted before a step, and created again after it", () =>
  Site.run([], async (site) => {
    await site.put([COUNT], ALIGNED);
    await site.send(98, onlyA);
    await remove(site, "g");
    await site.send(102, onlyA);
    await site.put([COUNT], ALIGNED);
    await lateB(site);
    const least = "min_over_time((r or vector(0))[15s:1s])";
    assert.deepEqual(await site.values(least, 30, 200), new Set(["2"]));
  }));

test("a group that gains its first recording rule during a restart does not warn of earlier times", () =>
  Site.run([], async (site) => {
    await site.put([{ alert: "A", expr: "none" }]);
    await site.send(60, onlyA);
    await site.stop();
    await storage(site).put("t", "ns", groupOf({ name: "g", interval: "15s", rules: [COUNT] }));
    await site.start();
    await site.send(100, onlyA);
    await lateB(site);
    assert.deepEqual(await site.values("min_over_time(r[5m])", 200, 220), new Set(["2"]));
    assert.equal((await site.rule("r")).warnings, undefined);
  }));

for (const names of ["ggg", "ghi"]) {
  test(`a series has no gap after two changes of its steps, in the groups ${names}`, () =>
    Site.run([], async (site) => {
      for (const [at, offset] of ["10s", "11s", "17s"].entries()) {
        if (at > 0 && names[at] !== "g") await remove(site, names[at - 1]!);
        await site.put([COUNT], { ...ALIGNED, name: names[at], query_offset: offset });
        await site.send(51 + 50 * at, onlyA);
      }
      await lateB(site);
      const least = "min_over_time((r or vector(0))[15s:1s])";
      assert.deepEqual(await site.values(least, 30, 200, names[2]), new Set(["2"]));
    }));
}

for (const offset of ["4s", "10s", "17s"]) {
  test(`a series has no gap if its sender is cut off just as its rule moves to a group with the offset ${offset} [slow]`, () =>
    Site.run([], async (site) => {
      const rule = { record: "r", expr: "count by (cluster) (count_over_time(c[10s]))" };
      await site.put([rule], ALIGNED);
      await site.send(103, (second) => (second <= 90 ? both(second) : onlyA(second)));
      await remove(site, "g");
      await site.put([rule], { ...ALIGNED, name: "h", query_offset: offset });
      await site.send(150, onlyA);
      const least = 'min_over_time((sum(r{cluster="b"}) or vector(0))[15s:1s])';
      assert.deepEqual(await site.values(least, 115, 130, "h"), new Set(["0"]));
      await lateB(site);
      assert.deepEqual(await site.values(least, 50, 200, "h"), new Set(["1"]));
    }));
}
