/** Native histograms through the results cache, and across a crash. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { histogram, histogramMessage } from "../test/testkit/histograms.ts";
import { namedSeries, writeBody } from "../test/testkit/remote-write.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";

const MINUTE_MS = 60_000;
const END_MS = Math.floor(Date.now() / MINUTE_MS) * MINUTE_MS - 30 * MINUTE_MS;
const HOUR = { startMs: END_MS - 59 * MINUTE_MS, endMs: END_MS, stepMs: MINUTE_MS };

async function pushHour(muninn: Muninn): Promise<void> {
  const histograms = Array.from({ length: 60 }, (_, n) =>
    histogramMessage(histogram({ sum: n, positiveBuckets: [n, 2] }), HOUR.startMs + n * MINUTE_MS),
  );
  const body = writeBody({ ...namedSeries("h", {}, []), histograms });
  const pushed = await muninn.pushBody("t", body);
  assert.equal(pushed.status, 200, pushed.body);
}

function apiOf(muninn: Muninn): Api {
  return new Api(`${muninn.url}/prometheus`, "t");
}

test("cached histograms are served whole and in part", async () => {
  await using folder = await temporaryFolder("histogram-cache");
  const flags = ["-ingester.out-of-order-time-window=0"];
  await using muninn = await Muninn.start({ dataDirectory: folder.path, flags });
  await pushHour(muninn);
  const points = async (bounds: typeof HOUR): Promise<unknown[]> => {
    const { result } = await apiOf(muninn).range("h", bounds);
    return (result[0] as unknown as { histograms: unknown[] }).histograms;
  };
  const hits = () => muninn.metric("cortex_frontend_query_result_cache_hits_total");
  const expected = await points(HOUR);
  assert.equal(expected.length, 60);
  // Nothing is reused within a minute of a start or a late sample.
  await pollUntil(
    "a cache hit",
    150_000,
    async () => {
      const again = await points(HOUR);
      return (await hits()) > 0 ? again : undefined;
    },
    1000,
  ).then((cached) => assert.deepEqual(cached, expected));
  const before = await hits();
  const part = { ...HOUR, startMs: HOUR.startMs + 7 * MINUTE_MS, endMs: END_MS - 3 * MINUTE_MS };
  assert.deepEqual(await points(part), expected.slice(7, -3));
  assert.ok((await hits()) > before);
});

test("histograms survive a kill", async () => {
  await using folder = await temporaryFolder("histogram-kill");
  const dataDirectory = folder.path;
  await using first = await Muninn.start({ dataDirectory });
  await pushHour(first);
  const expected = await apiOf(first).instant("h[2h]", END_MS);
  assert.equal(expected.result.length, 1);
  await first.stop("SIGKILL");
  await using again = await Muninn.start({ dataDirectory });
  assert.deepEqual(await apiOf(again).instant("h[2h]", END_MS), expected);
});
