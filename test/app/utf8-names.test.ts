import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { wireSeries } from "../testkit/remote-write.ts";
import { type AppFixture, during, newApp, push } from "./app-fixture.ts";

const METRIC = "http.server/duration µs";
/** The last two sort one way as UTF-8 and the other way as UTF-16. */
const LABELS = { __name__: METRIC, 'a"b\n': "1", "k8s.pod": "p", "\uf900": "2", "\u{10000}": "3" };

async function api(
  { server, clock }: AppFixture,
  path: string,
  query: Record<string, string> = {},
) {
  const request = { url: `/prometheus/api/v1/${path}`, query, headers: { "x-scope-orgid": "t" } };
  const response = await during(clock, server.app.inject(request));
  assert.equal(response.statusCode, 200, response.body);
  return response.json().data;
}

test("UTF-8 names are stored and found, in the head and in blocks [slow]", async () => {
  const fixture = newApp();
  const { app, server, clock } = fixture;
  await app.start();
  const series = wireSeries(Object.entries(LABELS).reverse(), [[clock.nowMs(), 7]]);
  const time = String(clock.nowMs() / 1000);
  assert.equal((await push(server, "t", 0, [series])).status, 200);
  const selector = `{"${METRIC}", "k8s.pod"="p", "a\\"b\\n"=~"1|2", "\u{10000}"="3"}`;
  const metricsOf = async (query: string) =>
    (await api(fixture, "query", { query, time })).result.map(
      (one: { metric: object }) => one.metric,
    );
  for (let round = 0; round < 2; round++) {
    assert.deepEqual(await metricsOf(selector), [LABELS]);
    assert.deepEqual(await metricsOf(`sum by ("\u{10000}", "\uf900") (${selector})`), [
      { "\uf900": "2", "\u{10000}": "3" },
    ]);
    assert.deepEqual(await api(fixture, "series", { "match[]": selector }), [LABELS]);
    assert.deepEqual(await api(fixture, "labels"), Object.keys(LABELS));
    assert.deepEqual(await api(fixture, "label/__name__/values"), [METRIC]);
    const paths = {
      U__k8s_2e_pod: "p",
      "k8s.pod": "p",
      U___10000_: "3",
      "%EF%A4%80": "2",
      U__a_22_b_a_: "1",
    };
    for (const [name, value] of Object.entries(paths)) {
      assert.deepEqual(await api(fixture, `label/${name}/values`), [value], name);
    }
    const flushed = server.app.inject({ method: "POST", url: "/ingester/flush?wait=true" });
    assert.equal((await during(clock, flushed)).statusCode, 204);
    assert.match(await app.registry.metrics(), /^cortex_ingester_memory_series 0$/m);
  }
});

test("an error shows such a series as a selector, and `legacy` rejects it", async () => {
  const limits = { ...defaultConfig().limits, nameValidationScheme: "legacy" } as const;
  for (const [config, expected] of [
    [{}, String.raw`series: '{"${METRIC}", "a\"b\n"="1", "k8s.pod"="p", `],
    [{ limits }, "err-mimir-metric-name-invalid"],
  ] as const) {
    const { app, server, clock } = newApp({ config });
    await app.start();
    const twice = wireSeries(Object.entries(LABELS), [
      [clock.nowMs(), 1],
      [clock.nowMs(), 2],
    ]);
    const { status, body } = await push(server, "t", 0, [twice]);
    assert.equal(status, 400);
    assert.ok(body.includes(expected), body);
  }
});
