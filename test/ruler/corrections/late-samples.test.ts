/** Recorded series come to equal their expressions, with default settings. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { histogram, histogramMessage } from "../../testkit/histograms.ts";
import { namedSeries } from "../../testkit/remote-write.ts";
import { counter, Site, scrapes, timeOf } from "./site.ts";

const TOTAL = { record: "total", expr: "round(sum(rate(c[1m])))" };
const BY_CLUSTER = { record: "cluster:c", expr: "sum by (cluster) (rate(c[1m]))" };
const [A, B] = [{ cluster: "a" }, { cluster: "b" }];
const COMPARED = "muninn_ruler_compared_steps_total";
const CORRECTED = "muninn_ruler_corrected_samples_total";

const both = (second: number) => [counter(A, [second]), counter(B, [second])];
const onlyA = (second: number) => [counter(A, [second])];

/** Both clusters send from before the start, and b is cut off from second 60 until `to`. Its backlog is still to come. */
async function cutOff(site: Site, to: number): Promise<void> {
  await site.push([A, B].map((labels) => counter(labels, scrapes(-120, 0))));
  await site.send(60, both);
  await site.send(to, onlyA);
}

for (const length of [600, 200]) {
  test(`a total is right within three minutes of the backlog of a cluster that was cut off for ${length} s [slow]`, () =>
    Site.run([], async (site) => {
      const end = 60 + length;
      await site.put([TOTAL, BY_CLUSTER]);
      await cutOff(site, end);
      assert.deepEqual(await site.values("total", 130, end - 30), new Set(["90"]));
      await site.push([counter(B, scrapes(60, end))]);
      await site.send(end + 180, both);
      assert.deepEqual(await site.values("total", 15, end + 150), new Set(["180"]));
      await site.assertRight(BY_CLUSTER, 15, end + 150);
      const { warnings, correcting } = await site.rule("total");
      assert.deepEqual([warnings, correcting], [undefined, undefined]);
    }));
}

test("the first push of a tenant may be a backlog, and no step from before the rule is made [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL]);
    await site.until(150);
    await site.push([counter(A, scrapes(-600, 150))]);
    await site.send(330, onlyA);
    await site.assertRight(TOTAL, 15, 300);
    assert.deepEqual(await site.points("total", -600, -15), {});
    assert.equal((await site.rule("total")).warnings, undefined);
  }));

test("a relay may lack one target for a minute, and deliver it newest first [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL]);
    await cutOff(site, 120);
    await site.send(150, both);
    for (const second of scrapes(60, 120).reverse()) await site.push([counter(B, [second])]);
    await site.send(330, both);
    assert.deepEqual(await site.values("total", 15, 300), new Set(["180"]));
  }));

test("punctual senders cause no comparison, also with rules that read rules [slow]", () =>
  Site.run([], async (site) => {
    await site.put([
      BY_CLUSTER,
      { record: "both", expr: "sum(cluster:c)" },
      { alert: "A", expr: "both" },
    ]);
    await site.put([{ record: "average", expr: "avg_over_time(both[5m])" }], { name: "reader" });
    await site.send(120, both);
    // Until it is first asked, an ingester keeps only a summary.
    const compared = await site.metric(COMPARED);
    await site.send(600, both);
    assert.deepEqual([await site.metric(COMPARED), await site.metric(CORRECTED)], [compared, 0]);
  }));

test("late samples of other metrics cause no comparison [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL]);
    await site.send(300, (second) => [...both(second), counter(A, [second - 60], "other")]);
    assert.equal(await site.metric(COMPARED), 0);
  }));

test("a sender that is always late needs few revisions [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL]);
    await site.send(900, (second) => [counter(A, [second]), counter(B, [second - 50])]);
    await site.assertRight(TOTAL, 15, 700);
    // The two inputs and the recorded series have at most two revisions beside them.
    assert.ok((await site.metric("cortex_ingester_memory_series")) <= 5);
  }));

test("series appear, end and are withdrawn as their expression says, also histograms [slow]", () =>
  Site.run([], async (site) => {
    const rules = [
      { record: "missing", expr: 'absent_over_time(c{cluster="b"}[20s])' },
      { record: "seen", expr: "count_over_time(c[20s])" },
      { record: "h:sum", expr: "sum(last_over_time(h[20s]))" },
      { record: "ranged", expr: "count_over_time(c[20s] @ end())" },
    ];
    const histograms = (labels: Record<string, string>, seconds: number[]) => ({
      ...namedSeries("h", labels, []),
      histograms: seconds.map((second) =>
        histogramMessage(
          histogram({ positiveBuckets: [1, 0, second + 1], sum: second }),
          timeOf(second),
        ),
      ),
    });
    await site.put(rules);
    await site.send(200, (second) => [...onlyA(second), histograms(A, [second])]);
    await site.push([counter(B, scrapes(60, 120)), histograms(B, scrapes(60, 120))]);
    await site.send(380, (second) => [...onlyA(second), histograms(A, [second])]);
    for (const rule of rules.slice(0, 3)) await site.assertRight(rule, 15, 350);
    assert.deepEqual(await site.points("ranged", 15, 350), await site.points("seen", 15, 350));
    // A restart compares everything again, and finds nothing to change.
    await site.stop();
    await site.start();
    await site.send(500, onlyA);
    assert.deepEqual([(await site.metric(COMPARED)) > 80, await site.metric(CORRECTED)], [true, 0]);
  }));

test("rules and groups that read corrected series follow, and so does a rule that reads itself [slow]", () =>
  Site.run([], async (site) => {
    const average = { record: "average", expr: "avg_over_time(total[2m])" };
    const second = { record: "second", expr: "average * 2" };
    const third = { record: "third", expr: "max_over_time(second[1m])" };
    await site.put([TOTAL, average, { record: "sum", expr: "total + (sum or vector(0))" }]);
    await site.put([second], { name: "second", interval: "20s" });
    await site.put([third], { name: "third", interval: "30s" });
    await cutOff(site, 260);
    await site.push([counter(B, scrapes(60, 260))]);
    await site.send(440, both);
    await site.assertRight(average, 15, 410);
    await site.assertRight(second, 40, 410, "second");
    await site.assertRight(third, 70, 400, "third");
    assert.deepEqual(await site.values("sum - sum offset 15s", 30, 410), new Set(["180"]));
  }));

test("a group follows the late samples of its source tenants [slow]", () =>
  Site.run(["-tenant-federation.enabled", "-ruler.tenant-federation.enabled"], async (site) => {
    await site.put([TOTAL], { source_tenants: ["t", "u"] });
    await site.push([counter(A, scrapes(-120, 0))]);
    await site.send(200, onlyA);
    await site.push([counter(B, scrapes(-120, 200))], "u");
    await site.send(380, onlyA);
    assert.deepEqual(await site.values("total", 15, 190), new Set(["180"]));
  }));

for (const restart of [65, 95]) {
  test(`a restart at second ${restart} loses no correction of a cut from second 60 to 120 [slow]`, () =>
    Site.run([], async (site) => {
      await site.put([TOTAL]);
      await cutOff(site, restart);
      await site.stop();
      await site.start();
      await site.send(120, onlyA);
      await site.push([counter(B, scrapes(60, 120))]);
      await site.send(300, both);
      assert.deepEqual(await site.values("total", 15, 270), new Set(["180"]));
    }));
}

test("a backlog just before kill -9 is applied after the restart [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL]);
    await cutOff(site, 260);
    await site.push([counter(B, scrapes(60, 260))]);
    await site.kill();
    await site.start();
    await site.send(440, both);
    assert.deepEqual(await site.values("total", 15, 410), new Set(["180"]));
  }));

test("an outage of five hours is made up once the backlog has come [slow]", () =>
  Site.run([], async (site) => {
    const end = 5 * 3600;
    await site.put([TOTAL], { interval: "1m" });
    await cutOff(site, 60);
    await site.stop();
    await site.clock.advance(1000 * (end - site.second));
    await site.start();
    await site.send(end + 200, () => []);
    await site.push([A, B].map((labels) => counter(labels, scrapes(60, end + 200))));
    await site.send(end + 380, both);
    assert.deepEqual(await site.values("total", 60, end + 300), new Set(["180"]));
    await site.assertRight(TOTAL, 60, end + 300);
  }));

test("steps are corrected with the text that was in force, also if the edit came with a restart [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL]);
    await cutOff(site, 200);
    await site.put([{ ...TOTAL, expr: `2 * ${TOTAL.expr}` }]);
    await site.kill();
    await site.start();
    await site.send(400, onlyA);
    await site.push([counter(B, scrapes(60, 400))]);
    await site.send(580, both);
    assert.deepEqual(await site.values("total", 15, 170), new Set(["180"]));
    assert.deepEqual(await site.values("total", 220, 550), new Set(["360"]));
  }));

for (const [edit, rule, more, sum] of [
  ["grouping", { ...BY_CLUSTER, expr: "sum(rate(c[1m]))" }, {}, "180"],
  ["labels", { ...BY_CLUSTER, labels: { team: "x" } }, {}, "180"],
  ["name", { ...BY_CLUSTER, record: "other" }, {}, undefined],
  ["interval", { ...BY_CLUSTER, expr: `topk(1, ${BY_CLUSTER.expr})` }, { interval: "41s" }, "90"],
] as const) {
  test(`a series that a correction adds ends with its text, after an edit of the ${edit} [slow]`, () =>
    Site.run([], async (site) => {
      await site.put([BY_CLUSTER]);
      await cutOff(site, 200);
      await site.put([rule], more);
      await site.send(260, onlyA);
      await site.push([counter(B, scrapes(60, 260))]);
      await site.send(380, both);
      assert.deepEqual(await site.values("sum(cluster:c)", 30, 170), new Set(["180"]));
      assert.deepEqual(await site.values("sum(cluster:c)", 200, 350), new Set(sum && [sum]));
    }));
}

test("the series of a text end with it, if the edit comes before the first evaluation after an outage [slow]", () =>
  Site.run([], async (site) => {
    await site.put([BY_CLUSTER]);
    await cutOff(site, 60);
    await site.stop();
    await site.until(500);
    await site.start();
    await site.put([{ ...BY_CLUSTER, expr: "sum(rate(c[1m]))" }]);
    await site.push([A, B].map((labels) => counter(labels, scrapes(60, 500))));
    await site.send(680, both);
    assert.deepEqual(await site.values("sum(cluster:c)", 15, 650), new Set(["180"]));
  }));

test("a series that a correction adds has no gap where another group continues it [slow]", () =>
  Site.run([], async (site) => {
    await site.put([BY_CLUSTER]);
    await cutOff(site, 200);
    await site.put([BY_CLUSTER], { name: "h", interval: "41s" });
    await site.put([TOTAL]);
    await site.send(260, onlyA);
    await site.push([counter(B, scrapes(60, 260))]);
    await site.send(380, both);
    const least = 'min_over_time((count(cluster:c{cluster="b"}) or vector(0))[15s:1s])';
    assert.deepEqual(await site.values(least, 60, 350), new Set(["1"]));
  }));

test("steps that the ingesters refuse are corrected in a block [slow]", () =>
  Site.run(["-ingester.out-of-order-time-window=0"], async (site) => {
    const rules = [TOTAL, { record: "average", expr: "avg_over_time(total[2m])" }];
    await site.put(rules);
    await cutOff(site, 260);
    await site.push([counter(B, scrapes(60, 160))]);
    await site.send(400, onlyA);
    await site.push([counter(B, scrapes(160, 400))]);
    await site.send(640, both);
    for (const rule of rules) await site.assertRight(rule, 15, 600);
    assert.deepEqual(await site.values("total", 15, 600), new Set(["180"]));
  }));

test("a warm results cache does not serve the old values [slow]", () =>
  Site.run([], async (site) => {
    await site.put([TOTAL], {
      interval: "1m",
      align_evaluation_time_on_interval: true,
      query_offset: "1m",
    });
    await cutOff(site, 1500);
    for (let query = 0; query < 2; query++)
      assert.deepEqual(await site.values("total", 180, 600), new Set(["90"]));
    assert.ok((await site.metric("cortex_frontend_query_result_cache_hits_total")) > 0);
    await site.push([counter(B, scrapes(60, 1500))]);
    assert.deepEqual(await site.values("total", 180, 600), new Set(["90"]));
    await site.send(1680, both);
    assert.deepEqual(await site.values("total", 180, 600), new Set(["180"]));
  }));

test("a backfill replaces wrong values, which neither a restart nor late samples bring back [slow]", () =>
  Site.run([], async (site) => {
    await site.put([{ ...TOTAL, expr: "sum by (cluster) (c) * 0 or vector(1)" }]);
    await cutOff(site, 260);
    await site.put([TOTAL]);
    const steps = await site.backfill({ start: `${timeOf(0) / 1000}` });
    assert.ok((steps.at(-1)?.replaced ?? 0) > 40);
    await site.assertRight(TOTAL, 15, 240);
    await site.kill();
    await site.start();
    await site.send(400, onlyA);
    await site.assertRight(TOTAL, 15, 370);
    await site.push([counter(B, scrapes(60, 400))]);
    await site.send(580, both);
    await site.assertRight(TOTAL, 15, 550);
    const again = await site.backfill({
      start: `${timeOf(0) / 1000}`,
      end: `${timeOf(550) / 1000}`,
    });
    assert.deepEqual([again.at(-1)?.samples, again.at(-1)?.block], [0, undefined]);
  }));
