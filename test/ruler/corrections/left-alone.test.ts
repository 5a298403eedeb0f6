/** Corrections leave alone what they cannot decide or do not own, and they come to an end. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { finishDeletions, readDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import { counter, Site, scrapes, timeOf } from "./site.ts";

const COUNT = { record: "r", expr: "count(count_over_time(c[20s]))" };
const [A, B, C] = [{ cluster: "a" }, { cluster: "b" }, { cluster: "c" }];
const ALIGNED = { align_evaluation_time_on_interval: true, interval: "10s" };
const ADMIN = "-admin-api.enabled";
const CORRECTED = "muninn_ruler_corrected_samples_total";

const onlyA = (second: number) => [counter(A, [second])];

async function deleteSeries(site: Site, selector: string, from: number, to: number): Promise<void> {
  const form = {
    "match[]": selector,
    start: `${timeOf(from) / 1000}`,
    end: `${timeOf(to) / 1000}`,
  };
  await site.call(
    "POST",
    `/prometheus/api/v1/admin/tsdb/delete_series?${new URLSearchParams(form).toString()}`,
  );
}

/** Sends b's samples of the first 200 seconds late, and waits three minutes. */
async function lateB(site: Site): Promise<void> {
  await site.push([counter(B, scrapes(0, 200))]);
  await site.send(site.second + 180, onlyA);
}

async function assertSettled(site: Site): Promise<void> {
  const corrected = await site.metric(CORRECTED);
  await site.send(site.second + 300, onlyA);
  assert.ok(corrected > 0);
  assert.equal(await site.metric(CORRECTED), corrected);
  assert.equal(await site.metric("muninn_ruler_group_dirty_steps"), 0);
}

test("steps whose input was deleted keep their values, and the rule says so [slow]", () =>
  Site.run([ADMIN], async (site) => {
    await site.put([COUNT]);
    await site.send(200, (second) => [A, C].map((labels) => counter(labels, [second])));
    await deleteSeries(site, 'c{cluster="c"}', 0, 80);
    await lateB(site);
    assert.deepEqual(await site.values("r", 15, 95), new Set(["2"]));
    assert.deepEqual(await site.values("r", 105, 190), new Set(["3"]));
    const [warning = ""] = (await site.rule("r")).warnings ?? [];
    assert.match(
      warning,
      /^late samples from \S+ to \S+ were not applied, because series deletion \w+ may have/,
    );
  }));

test("a deleted recorded series does not come back, whether the deletion is pending or has ended [slow]", () =>
  Site.run([ADMIN], async (site) => {
    await site.put([{ record: "r", expr: "count_over_time(c[20s]) * scalar(count(c))" }]);
    await site.send(200, onlyA);
    await deleteSeries(site, 'r{cluster="b"}', -60, 100);
    await finishDeletions(
      site.bucket,
      "t",
      await readDeletions(site.bucket, "t"),
      site.clock.nowMs(),
    );
    await deleteSeries(site, 'r{cluster="a"}', -60, 100);
    await lateB(site);
    assert.deepEqual(await site.points("r", 0, 100), {});
    assert.equal(Object.keys(await site.points("r", 105, 190)).length, 2);
    assert.deepEqual(await site.values("r", 105, 190), new Set(["4"]));
    assert.equal(await site.metric("muninn_ruler_corrections_failed_total"), 0);
  }));

test("steps whose input may have expired keep their values, and only late samples make the rule say so [slow]", () =>
  Site.run(["-querier.max-query-lookback=1h"], async (site) => {
    await site.put([{ ...COUNT, expr: "count(count_over_time(c[2h]))" }]);
    await site.send(100, onlyA);
    await site.stop();
    await site.start();
    await site.send(200, onlyA);
    assert.equal((await site.rule("r")).warnings, undefined);
    await lateB(site);
    assert.deepEqual(await site.values("r", 15, 185), new Set(["1"]));
    assert.match(
      (await site.rule("r")).warnings?.[0] ?? "",
      /not applied, because .* max_query_lookback of 1h/,
    );
  }));

test("a step at which the rule now fails keeps its value [slow]", () =>
  Site.run([], async (site) => {
    await site.put([{ record: "r", expr: "count_over_time(c[20s])" }], { limit: 1 });
    await site.send(200, onlyA);
    await lateB(site);
    assert.deepEqual(Object.keys(await site.points("r", 15, 190)), ['{"cluster":"a"}']);
    assert.match(
      (await site.rule("r")).warnings?.[0] ?? "",
      /because the rule fails: exceeded limit of 1/,
    );
  }));

test("a sender's series with the rule's name are not withdrawn [slow]", () =>
  Site.run([], async (site) => {
    const rule = { record: "r", expr: "count by (cluster) (count_over_time(c[20s]))" };
    await site.put([rule], ALIGNED);
    // One series has a label that the rule drops, and the other has samples between the steps.
    const pushed = (second: number) => [
      counter({ pod: "p" }, [second], "r"),
      counter(C, [second - 5, second], "r"),
    ];
    await site.send(200, (second) => [...onlyA(second), ...pushed(second)]);
    const before = await site.points('r{cluster!~"a|b"}', 10, 190);
    await lateB(site);
    assert.equal(Object.keys(before).length, 2);
    assert.deepEqual(await site.points('r{cluster!~"a|b"}', 10, 190), before);
    await site.assertRight({ ...rule, record: 'r{cluster=~"a|b"}' }, 10, 190);
  }));

test("rules that record the same name neither withdraw nor overwrite each other's series [slow]", () =>
  Site.run([], async (site) => {
    const of = (cluster: string, factor = 1) => ({
      record: "r",
      expr: `${factor} * count_over_time(c{cluster=~"${cluster}"}[20s])`,
    });
    await site.put([of("a"), of("b")], ALIGNED);
    await site.put([of("b|c", 100)], { ...ALIGNED, name: "other" });
    await site.send(200, onlyA);
    await site.push([counter(C, scrapes(0, 200))]);
    await lateB(site);
    assert.deepEqual(await site.values('r{cluster="a"}', 20, 190), new Set(["2"]));
    assert.equal((await site.values('r{cluster="b"}', 20, 190)).size, 1);
    assert.deepEqual(await site.values('r{cluster="c"}', 20, 190), new Set(["200"]));
    await assertSettled(site);
  }));

test("a result that may lack samples corrects nothing, and the rule shows the steps that wait [slow]", (t) =>
  Site.run([], async (site) => {
    await site.put([COUNT]);
    await site.send(200, onlyA);
    const querier = site.app.parts.querier?.querier ?? assert.fail("it has a querier");
    const vector = querier.vector.bind(querier);
    const doubt = { samples: [], warnings: ["samples may be missing"], mayLackSamples: true };
    const mock = t.mock.method(querier, "vector", (...call: Parameters<typeof vector>) =>
      call[1].range ? Promise.resolve(doubt) : vector(...call),
    );
    await lateB(site);
    assert.deepEqual(await site.values("r", 15, 185), new Set(["1"]));
    const { correcting, warnings } = await site.rule("r");
    assert.match(
      warnings?.[0] ?? "",
      /retried: its result may be incomplete: samples may be missing/,
    );
    assert.equal(correcting?.steps, await site.metric("muninn_ruler_group_dirty_steps"));
    const page = await site.call("GET", "/ruler/rules?tenant=t&namespace=ns&group=g", undefined, {
      accept: "text/html",
    });
    assert.match(page, /Correcting 1\d steps from 2023-/);
    mock.mock.restore();
    await site.send(site.second + 70, onlyA);
    assert.deepEqual(await site.values("r", 15, 185), new Set(["2"]));
    assert.equal((await site.rule("r")).warnings, undefined);
  }));

test("a series that the tenant's limit refuses does not hold up the correction of others [slow]", () =>
  Site.run(["-ingester.max-global-series-per-user=4"], async (site) => {
    const late = [{ cluster: "a", pod: "2" }, B];
    await site.put([{ record: "r", expr: `count by (cluster) (count_over_time(c[20s]))` }]);
    await site.send(400, onlyA);
    await site.push(late.map((labels) => counter(labels, scrapes(0, 400))));
    await site.send(580, onlyA);
    assert.deepEqual(await site.values("r", 15, 390), new Set(["2"]));
    const { warnings = [], correcting } = await site.rule("r");
    assert.match(warnings.join(), /^late samples .* not applied, because .*max-series-per-user$/);
    assert.equal(correcting, undefined);
  }));

test("an outage after a deletion causes no warning about the steps from before it [slow]", () =>
  Site.run([ADMIN], async (site) => {
    await site.put([COUNT]);
    await site.send(200, (second) => [A, C].map((labels) => counter(labels, [second])));
    await deleteSeries(site, 'c{cluster="c"}', 0, 80);
    await site.send(600, onlyA);
    await site.stop();
    await site.until(800);
    await site.start();
    await site.push([counter(A, scrapes(600, 800))]);
    await site.send(980, onlyA);
    await site.assertRight(COUNT, 200, 950);
    assert.equal((await site.rule("r")).warnings, undefined);
  }));
