/** What the pages say of samples that have just been flushed to the bucket. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { tenantHeader } from "../testkit/tenant-header.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, newApp, portOf, push } from "./app-fixture.ts";

test("a plan counts the series of flushed blocks, which is no use of the metric", async (t) => {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const { app, server } = newApp({
    config: { storage: { ...defaultConfig().storage, backend: "s3" } },
    machine: { clock, openS3: () => bucket },
  });
  await during(clock, app.start());
  const request = (path: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${portOf(server)}${path}`, {
      method: "POST",
      headers: tenantHeader(path, "t"),
    });
  const series = ["a", "b", "c"].map((job) => namedSeries("up", { job }, [[clock.nowMs(), 1]]));
  await push(server, "t", 0, series);
  assert.equal((await during(clock, request("/ingester/flush?wait=true"))).status, 204);
  const record = t.mock.method(app.parts.metricUsage ?? assert.fail(), "record");
  const response = await request("/prometheus/api/v1/explain?query=up or absent(down)");
  const { data } = JSON.parse(await response.text());
  assert.match(data.text, /read 1: about 3 series, at least 3 chunks\nread 2: about 0 series/);
  assert.deepEqual(data.estimates[0], { series: 3, chunks: 3 });
  assert.equal(record.mock.callCount(), 0);
  await request("/prometheus/api/v1/series?match[]=up");
  assert.equal(record.mock.callCount(), 1);
  await during(clock, app.stop());
});
