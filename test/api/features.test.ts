/** `/api/v1/features`, and the settings that it reports. */
import assert from "node:assert/strict";
import test from "node:test";
import { queryFixture } from "../querier/query-fixture.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";

const PROBES = [
  ["promql", "anchored", "rate(m[5m] anchored)"],
  ["promql", "smoothed", "m smoothed"],
  ["promql", "fill", "m + fill(0) n"],
  ["promql", "fill_left", "m + fill_left(0) n"],
  ["promql", "duration_expr", "rate(m[5m * 2])"],
  ["promql_functions", "first_over_time", "first_over_time(m[5m])"],
  ["promql_functions", "step", "step()"],
  ["promql_functions", "start_timestamp", "start_timestamp(m)"],
  ["promql_operators", "limitk", "limitk(1, m)"],
  ["promql_operators", "</", "m </ 1"],
] as const;

const STABLE = ["duration_expr", "first_over_time", "</"];

test("a feature is reported exactly if the tenant may use it", async () => {
  await using api = queryFixture([new MemoryQueryable({})]);
  for (const [functions, selectors, wanted] of [
    [[], [], []],
    [["step", "fill_left"], ["smoothed"], ["smoothed", "fill_left", "step"]],
    [["fill"], ["all"], ["anchored", "smoothed", "fill", "fill_left"]],
    [["promql-extended-range-selectors"], [], ["anchored", "smoothed"]],
    [["all"], [], ["anchored", "smoothed", "fill", "fill_left", "step", "limitk"]],
  ] as const) {
    api.setLimits({
      enabledPromqlExperimentalFunctions: functions,
      enabledPromqlExtendedRangeSelectors: selectors,
    });
    const { data } = (await api.get("features")).body;
    for (const [category, name, query] of PROBES) {
      const isOn = [...STABLE, ...wanted].includes(name);
      assert.equal(data[category][name], isOn, name);
      const { status } = await api.get(`parse_query?query=${encodeURIComponent(query)}`);
      assert.equal(status, isOn ? 200 : 400, query);
    }
  }
});
