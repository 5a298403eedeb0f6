/** npm `prometheus-query`, a client of Prometheus that others wrote, works with Muninn as it is. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { PrometheusDriver } from "prometheus-query";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";

const STEP_MS = 15_000;
const END_MS = Math.floor(Date.now() / STEP_MS) * STEP_MS;
const START_MS = END_MS - 40 * STEP_MS;

const SERIES = ["api", "web"].map((job, i) => ({
  labels: { __name__: "requests_total", job },
  samples: Array.from({ length: 41 }, (_, step) => ({
    timestampMs: START_MS + step * STEP_MS,
    value: step * 15 * (i + 1),
  })),
}));

let folder: TemporaryFolder;
let muninn: Muninn;

before(async () => {
  folder = await temporaryFolder("query-client");
  muninn = await Muninn.start({ dataDirectory: folder.path });
  const { status, body } = await muninn.push("team", SERIES);
  assert.equal(status, 200, body);
});

after(async () => {
  await muninn?.[Symbol.asyncDispose]();
  await folder?.[Symbol.asyncDispose]();
});

for (const preferPost of [false, true]) {
  describe(`prometheus-query by ${preferPost ? "POST" : "GET"}`, () => {
    const warnings: unknown[] = [];
    let client: PrometheusDriver;

    before(() => {
      client = new PrometheusDriver({
        endpoint: `${muninn.url}/prometheus`,
        headers: { "x-scope-orgid": "team" },
        preferPost,
        warningHook: (warning) => warnings.push(warning),
      });
    });

    test("instantQuery", async () => {
      const vector = await client.instantQuery('requests_total{job="web"}', END_MS);
      assert.equal(vector.resultType, "vector");
      const [{ metric, value }] = vector.result;
      assert.equal(String(metric), 'requests_total{job="web"}');
      assert.deepEqual({ ...value }, { time: new Date(END_MS), value: 1200 });
      const scalar = await client.instantQuery("1 / 4", new Date(END_MS), "5s");
      assert.equal(scalar.resultType, "scalar");
      assert.deepEqual(scalar.result, [END_MS / 1000, "0.25"]);
    });

    test("rangeQuery", async () => {
      const query = "sum by (job) (rate(requests_total[1m]))";
      const { resultType, result } = await client.rangeQuery(query, END_MS - 60_000, END_MS, 30);
      assert.equal(resultType, "matrix");
      assert.deepEqual(
        result.map(({ metric, values }) => [
          metric.labels,
          values.map(({ value }: { value: number }) => value),
        ]),
        [
          // 1 and 2, rounded as in Prometheus.
          [{ job: "api" }, new Array(3).fill(0.9999999999999999)],
          [{ job: "web" }, new Array(3).fill(1.9999999999999998)],
        ],
      );
    });

    test("series, labelNames, labelValues", async () => {
      const series = await client.series('{job=~"a.*"}', START_MS, END_MS);
      assert.deepEqual(series.map(String), ['requests_total{job="api"}']);
      assert.deepEqual(await client.labelNames(), ["__name__", "job"]);
      assert.deepEqual(await client.labelNames(["requests_total"], START_MS, END_MS), [
        "__name__",
        "job",
      ]);
      assert.deepEqual(await client.labelValues("job"), ["api", "web"]);
      assert.deepEqual(
        await client.labelValues("job", ['requests_total{job!="api"}'], START_MS, END_MS),
        ["web"],
      );
    });

    test("metadata, rules, alerts, targets: there are none", async () => {
      assert.deepEqual(await client.metadata("requests_total", 5), {});
      assert.deepEqual(await client.rules(), []);
      assert.deepEqual(await client.alerts(), []);
      assert.partialDeepStrictEqual(await client.targets("active"), { activeTargets: [] });
      assert.deepEqual(await client.targetsMetadata('{job="api"}'), []);
      assert.partialDeepStrictEqual(await client.alertmanagers(), { activeAlertmanagers: [] });
    });

    test("status", async () => {
      assert.equal((await client.statusBuildinfo()).application, "Muninn");
      // The settings may name other tenants.
      await assert.rejects(client.status(), { httpStatus: 403 });
      const operator = new PrometheusDriver({ endpoint: `${muninn.url}/prometheus`, preferPost });
      assert.match((await operator.status()).yaml, /^target:/);
      assert.equal((await operator.statusFlags()).target, "all");
      assert.equal((await client.statusTSDB()).headStats.numSeries, 2);
    });

    test("errors arrive as what they are", async () => {
      await assert.rejects(client.instantQuery("sum("), (error: object) => {
        assert.partialDeepStrictEqual(error, {
          httpStatus: 400,
          prometheus: {
            errorType: "bad_data",
            error: 'invalid parameter "query": 1:5: parse error: unclosed left parenthesis',
          },
        });
        return true;
      });
      assert.deepEqual(warnings, []);
    });
  });
}
