/** What queries see of rules' series between evaluations, through the whole application. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { during, push } from "../app/app-fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { start } from "./whole-app.ts";

const CONFIG = "/prometheus/config/v1/rules";
const GROUP = {
  name: "g",
  interval: "10s",
  query_offset: "0s",
  align_evaluation_time_on_interval: true,
};

for (const [interval, seconds, lookback] of [
  ["5m", 300, "5m"],
  ["4m55s", 295, "5m"],
  ["1m", 60, "1m"],
  ["55s", 55, "1m"],
  ["6m", 360, "6m"],
] as const) {
  test(`a series that is recorded every ${interval} is visible at every second with a lookback of ${lookback} [slow]`, async () => {
    const { call, data, evaluate, stop } = await start([`-querier.lookback-delta=${lookback}`]);
    await call("POST", `${CONFIG}/ns`, {
      name: "g",
      interval,
      rules: [{ record: "r", expr: "1" }],
    });
    const isVisible = async () => (await data("query?query=r")).result.length === 1;
    // In steps, or the query would time out on virtual time while its thread starts.
    for (let second = 0; second < seconds; second += 5) await evaluate(5000);
    const missing: number[] = [];
    for (let second = 0; second <= seconds + 15; second++) {
      if (!(await isVisible())) missing.push(second);
      await evaluate(1000);
    }
    assert.deepEqual(missing, []);
    await stop();
  });
}

for (const interval of ["1s", "10s"]) {
  test(`absent() every ${interval} never fires in a new tenant that has sent the series from the start [slow]`, async () => {
    const { server, clock, call, data, groups, posts, evaluate, stop } = await start([
      "-ruler.alertmanager-url=http://alertmanager.test:9093",
    ]);
    const send = () =>
      during(clock, push(server, "t", clock.nowMs(), [namedSeries("x", {}, [[clock.nowMs(), 1]])]));
    await send();
    const rules = [
      { alert: "Absent", expr: "absent(x)" },
      { alert: "Present", expr: "x" },
    ];
    await call("POST", `${CONFIG}/ns`, { name: "g", interval, rules });
    for (let second = 1; second <= 70; second++) {
      await evaluate(1000);
      if (second % 15 === 0) await send();
    }
    const names = posts.flatMap(({ body }) => body.match(/Absent|Present/g) ?? []);
    assert.deepEqual(new Set(names), new Set(["Present"]));
    assert.deepEqual((await data('query?query=ALERTS{alertname="Absent"}[5m]')).result, []);
    assert.deepEqual(
      (await groups())[0]?.rules.map(({ health }) => health),
      ["ok", "ok"],
    );
    await stop();
  });
}

test("a rule that moves to another group gets no stale marker, but a series that it lacks does [slow]", async () => {
  const { call, data, evaluate, toNextTen, stop } = await start();
  const series = (name: string) => `label_replace(vector(1), "of", "${name}", "", "")`;
  const put = (name: string, record: string, expr: string) =>
    call("POST", `${CONFIG}/ns`, { ...GROUP, name, rules: [{ record, expr }] });
  const names = async (query: string): Promise<string[]> =>
    (await data(`query?query=${query}`)).result.map(
      ({ metric }: { metric: { of: string } }) => metric.of,
    );
  await put("g", "r", `${series("kept")} or ${series("gone")}`);
  await toNextTen();
  await call("POST", `${CONFIG}/ns`, {
    ...GROUP,
    name: "h",
    interval: "7s",
    rules: [{ record: "r", expr: series("kept") }],
  });
  await put("g", "other", "1");
  for (let second = 0; second < 30; second++) {
    await evaluate(1000);
    assert.ok((await names("r")).includes("kept"));
  }
  assert.deepEqual(await names("r"), ["kept"]);
  assert.deepEqual(await names("count_over_time(r[29s:1s]) == 29"), ["kept"]);
  await stop();
});

test("`query` in a template reads the time of `$value` [slow]", async () => {
  const { call, data, evaluate, stop } = await start();
  const text = '{{ $value }} {{ query "vector(time())" | first | value }}';
  const rules = [{ alert: "A", expr: "vector(time())", annotations: { text } }];
  await call("POST", `${CONFIG}/ns`, { name: "g", interval: "10s", rules });
  for (let second = 0; second < 25; second += 5) await evaluate(5000);
  const [value, queried] = (await data("alerts")).alerts[0].annotations.text.split(" ");
  assert.ok(Number(value) > 0);
  assert.equal(queried, value);
  await stop();
});
