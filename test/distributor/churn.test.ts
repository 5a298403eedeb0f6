import assert from "node:assert/strict";
import { test } from "node:test";
import { UNSTORED_TENANTS_MAX } from "../../src/distributor/tenants.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { newFixture } from "./fixture.ts";

test("memory, tenants and metrics plateau under label and tenant churn [slow]", async () => {
  const options = { knownSeriesIdleMs: 20_000, tenantIdleMs: 20_000 };
  const { distributor, ingester, clock, registry } = newFixture(options, { ha: true });
  distributor.start();
  const levels: number[][] = [];
  for (let generation = 10; generation < 40; generation++) {
    const labels = (i: number) => ({ pod: `${generation}-${i}`, cluster: "c", __replica__: "a" });
    const body = writeBody(
      ...Array.from({ length: 400 }, (_, i) => namedSeries("m", labels(i), [[clock.nowMs(), 1]])),
    );
    for (const tenant of ["steady", `t${generation}`]) {
      assert.equal((await distributor.push(tenant, body)).status, 200);
    }
    const { kernelMemoryBytes, knownSeries, tenants } = distributor.status();
    const metrics = (await registry.metrics()).match(/^cortex_distributor_.*user=/gm) ?? [];
    levels.push([kernelMemoryBytes, knownSeries, tenants.size, metrics.length]);
    ingester.forget();
    await clock.advance(60_000);
  }
  assert.deepEqual(levels.at(-1), levels[2]);
  distributor.stop();
});

test("an HA replica that gets a new name with each rollout is never refused", async () => {
  const { distributor, clock, setLimits } = newFixture({}, { ha: true });
  setLimits({ haMaxClusters: 1 });
  distributor.start();
  for (let rollout = 0; rollout < 20; rollout++) {
    const labels = { cluster: "c", __replica__: `pod-${rollout}` };
    const outcome = await distributor.push(
      "t",
      writeBody(namedSeries("m", labels, [[clock.nowMs(), 1]])),
    );
    assert.equal(outcome.message, "");
    await clock.advance(5 * 60_000);
  }
  distributor.stop();
});

test("rejected pushes of ever new tenants leave a bounded state, and displace no tenant with samples [slow]", async () => {
  const { distributor, clock, registry } = newFixture({});
  const body = writeBody(namedSeries("m", {}, [[clock.nowMs(), 1]]));
  assert.equal((await distributor.push("steady", body)).status, 200);
  const invalid = writeBody(namedSeries("m", {}, [[clock.nowMs() + 86_400_000, 1]]));
  for (let i = 0; i < UNSTORED_TENANTS_MAX + 200; i++) {
    assert.equal((await distributor.push(`t${i}`, invalid)).status, 400);
  }
  const users = new Set((await registry.metrics()).match(/user=".*?"/g));
  assert.equal(users.size, UNSTORED_TENANTS_MAX + 1);
  assert.equal(distributor.status().tenants.get("steady")?.counts.samplesReceived, 1);
});
