/** With default settings, a member of a cluster stops while it keeps an HA standby's samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { namedSeries } from "../testkit/remote-write.ts";
import { SHAPES } from "./deletion-fixture.ts";
import { newLateSite } from "./late-fixture.ts";

test("a distributor that stops passes a standby's samples on, and only those of a failover are stored [slow]", async () => {
  const site = await newLateSite(SHAPES["a cluster"]);
  const { clock } = site;
  const startMs = Math.ceil(clock.nowMs() / 1000) * 1000;
  const scrape = async (second: number, replica: string, ...clusters: string[]): Promise<void> => {
    const timeMs = startMs + 1000 * second;
    await clock.advance(Math.max(0, timeMs - clock.nowMs()));
    for (const cluster of clusters) {
      const series = namedSeries("m", { cluster, __replica__: replica }, [[timeMs, second]]);
      const { status, body } = await site.tryPush(series);
      assert.ok(status === 200 || status === 202, body);
    }
  };
  for (const second of [0, 5, 10, 15]) {
    await scrape(second, "a", "failing", "healthy");
    await scrape(second + 4, "b", "failing", "healthy");
  }
  await site.at(0).stop();
  site.all.shift();
  for (let second = 20; second <= 50; second += 5) {
    await scrape(second, "a", "healthy");
    await scrape(second + 4, "b", "failing", "healthy");
  }
  await clock.advance(2000);
  const seconds = async (cluster: string): Promise<number[]> => {
    const { data } = await site.read(`query?query=m{cluster="${cluster}"}[5m]`);
    return data.result.flatMap(({ values }) => values.map(([, value]) => Number(value)));
  };
  assert.deepEqual(await seconds("failing"), [0, 5, 10, 15, 19, 24, 29, 34, 39, 44, 49, 54]);
  assert.deepEqual(await seconds("healthy"), [0, 5, 10, 15, 20, 25, 30, 35, 40, 45, 50]);
  await site.stop();
});
