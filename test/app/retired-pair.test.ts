/** The uploads of an HA pair whose sidecars are gone. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { newUlid } from "../../src/base/ulid.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { during } from "./app-fixture.ts";
import { DAY_MS, newSite, TENANT } from "./bucket-fixture.ts";

test("a pair's history is counted once without its sidecars, from the first query on [slow]", async () => {
  const { clock, newBucket, start } = newSite();
  const [bucket, random, timeMs] = [newBucket(), new SeededRandom(1), clock.nowMs() - DAY_MS];
  const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf([[timeMs, 1]])) }];
  for (const replica of ["a", "b"]) {
    await putBlock(bucket, { tenant: TENANT, ulid: newUlid(timeMs, random) }, series, {
      minTimeMs: timeMs,
      maxTimeMs: timeMs + 1,
      externalLabels: { cluster: "eu", __replica__: replica },
    });
  }
  const ruled = await start(bucket);
  const request = { query: "sum(up)", timeMs };
  const { querier } = ruled.app.parts.querier ?? assert.fail();
  const { samples } = await during(
    clock,
    querier.vector(TENANT, request, new AbortController().signal),
  );
  assert.deepEqual(
    samples.map(({ value }) => value),
    [1],
  );
  await ruled.stop();

  const { call, stop } = await start(bucket);
  const sum = async (more = ""): Promise<unknown> => {
    const range = `start=${timeMs / 1000}&end=${timeMs / 1000 + 60}&step=60${more}`;
    const { body } = await call(`/prometheus/api/v1/query_range?query=sum(up)&${range}`);
    return JSON.parse(body).data.result[0].values.at(-1)[1];
  };
  assert.deepEqual([await sum(), await sum(), await sum("&dedup=false")], ["1", "1", "2"]);
  await stop();
});
