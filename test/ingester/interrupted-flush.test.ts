import assert from "node:assert/strict";
import { test } from "node:test";
import { IngesterFixture } from "./ingester-fixture.ts";

const TENANTS = ["a", "b", "c"];

for (const flush of [false, true]) {
  test(`a stop ${flush ? "with" : "without"} a flush of its own ends a flush after one tenant`, async () => {
    const fixture = await IngesterFixture.start();
    const samples: [number, number][] = [[fixture.clock.nowMs(), 1]];
    for (const name of TENANTS) await fixture.push(name, [{ labels: { __name__: "m" }, samples }]);
    const flushing = assert.rejects(fixture.ingester.flush(), { code: "stopping" });
    await fixture.during(fixture.ingester.stop({ flush }));
    await flushing;
    const cuts = fixture.registry.getSingleMetric("cortex_ingester_memory_series_removed_total");
    const cutTenants = (await cuts?.get())?.values.map(({ labels }) => labels["user"]);
    assert.deepEqual(cutTenants, flush ? TENANTS : ["a"]);
  });
}
