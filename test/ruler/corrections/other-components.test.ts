/** Corrections work together with imports, retention and the previous release. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { putBlock } from "../../testkit/bucket-block.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { counter, Site, scrapes, timeOf } from "./site.ts";

const COUNT = { record: "r", expr: "count(count_over_time(c[20s]))" };
const [A, B] = [{ cluster: "a" }, { cluster: "b" }];
const CORRECTED = "muninn_ruler_corrected_samples_total";

const onlyA = (second: number) => [counter(A, [second])];

test("an imported block corrects the steps that read it", () =>
  Site.run(["-compactor.block-upload-enabled"], async (site) => {
    await site.put([COUNT]);
    await site.send(100, onlyA);
    const values = Float64Array.from(scrapes(0, 100), timeOf);
    const chunks = cutChunks({ timestampsMs: BigInt64Array.from(values, BigInt), values });
    const [folder, ulid] = [new MemoryBucket(), "01HZZZZZZZZZZZZZZZZZZZZZZ7"];
    await putBlock(folder, { tenant: "t", ulid }, [{ labels: { __name__: "c", ...B }, chunks }], {
      minTimeMs: timeOf(0),
      maxTimeMs: timeOf(100),
    });
    assert.deepEqual(await site.values("r", 15, 85), new Set(["1"]));
    const post = async (action: string, path?: string) => {
      const body = path && Buffer.from((await folder.get(`t/${ulid}/${path}`, 1 << 20))!);
      await site.call("POST", `/api/v1/upload/block/${ulid}/${action}`, body);
    };
    await post("start", "meta.json");
    for (const path of ["index", "chunks/000001"]) await post(`files?path=${path}`, path);
    await post("finish");
    await site.send(280, onlyA);
    assert.deepEqual(await site.values("r", 15, 100), new Set(["2"]));
    await site.assertRight(COUNT, 15, 250);
  }));

test("no revision is written while a member of release 0.5.0 is alive, and the steps are corrected afterwards [slow]", (t) =>
  Site.run([], async (site) => {
    const rings = site.app.parts.rings ?? assert.fail("it has rings");
    const { instance } = rings.ingester.view.members[0]!;
    const old = { instance: { ...instance, id: "old", metadata: {} }, isAlive: true };
    const all = [...rings.all, { view: { members: [old] } }] as typeof rings.all;
    const mock = t.mock.getter(rings, "all", () => all);
    await site.put([COUNT]);
    await site.send(100, onlyA);
    await site.push([counter(B, scrapes(0, 100))]);
    await site.send(300, onlyA);
    const before = [await site.values("r", 15, 85), await site.metric(CORRECTED)];
    old.isAlive = false;
    await site.send(370, onlyA);
    mock.mock.restore();
    assert.deepEqual(before, [new Set(["1"]), 0]);
    assert.deepEqual(await site.values("r", 15, 85), new Set(["2"]));
  }));

test("raw series stay until a slow correction has applied their late samples [slow]", (t) =>
  Site.run(["-config.file=muninn.yaml"], async (site) => {
    await site.put([COUNT], { interval: "1m" });
    await site.send(200, onlyA);
    await site.push([counter(B, scrapes(0, 200))]);
    await site.call("POST", "/ingester/flush");
    await site.stop();
    await site.clock.advance(5 * 3_600_000);
    site.yaml = "limits: {compactor_series_retention: [{selector: c, period: 1h}]}";
    await site.start();
    const querier = site.app.parts.querier?.querier ?? assert.fail("it has a querier");
    const vector = querier.vector.bind(querier);
    const doubt = { samples: [], warnings: ["samples may be missing"], mayLackSamples: true };
    const mock = t.mock.method(querier, "vector", (...call: Parameters<typeof vector>) =>
      call[1].range ? Promise.resolve(doubt) : vector(...call),
    );
    const isPaused = async () => (await site.metric("muninn_compactor_deletion_paused")) === 1;
    // At first the ruler has not heard of the samples, and then its correction fails.
    for (const second of [0, 300]) {
      await site.until(site.second + second);
      await site.compact();
      assert.ok(await isPaused());
    }
    assert.deepEqual(await site.values("r", 15, 190), new Set(["1"]));
    mock.mock.restore();
    await site.until(site.second + 240);
    assert.deepEqual(await site.values("r", 15, 190), new Set(["2"]));
    const recorded = await site.points("r", 15, 300);
    await site.compact();
    assert.ok(!(await isPaused()));
    await site.until(site.second + 400);
    assert.deepEqual(await site.points("c", 15, 300), {});
    // These come too late, and alone they would give 1.
    await site.push([counter({ cluster: "c" }, scrapes(0, 200))]);
    await site.until(site.second + 130);
    assert.deepEqual(await site.points("r", 15, 300), recorded);
    assert.match((await site.rule("r")).warnings?.join() ?? "", /compactor_series_retention for c/);
  }));

test("a ruler that is stopped holds the raw series for only a day, and dropping them changes no recorded value [slow]", () =>
  Site.run(["-config.file=muninn.yaml"], async (site) => {
    await site.put([COUNT], { interval: "1m" });
    await site.send(200, onlyA);
    await site.push([counter(B, scrapes(0, 200))]);
    await site.send(330, onlyA);
    const recorded = await site.points("r", 15, 300);
    assert.deepEqual(await site.values("r", 15, 190), new Set(["2"]));
    // The ruler stops before it has applied these samples, and returns when the input has expired.
    await site.push([counter({ cluster: "c" }, scrapes(0, 200))]);
    await site.call("POST", "/ingester/flush");
    await site.stop();
    await site.clock.advance(2 * 86_400_000);
    site.yaml = "limits: {compactor_series_retention: [{selector: c, period: 1d}]}";
    await site.start();
    for (let run = 0; run < 3; run++) await site.compact();
    await site.until(site.second + 400);
    assert.deepEqual(await site.points("c", 15, 300), {});
    assert.deepEqual(await site.points("r", 15, 300), recorded);
  }));
