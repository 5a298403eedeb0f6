/** Generated queries over native histograms that change their layout and type: Muninn and Prometheus give the same. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { request } from "undici";
import {
  histogramData,
  histogramQuery,
  SCRAPE_MS,
  SCRAPES,
} from "../test/promql/generator/histogram-data.ts";
import { assertNearPoints, numberedPoints } from "../test/promql/near-points.ts";
import type { Answer } from "../test/promql/script-runner.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { encodeBody, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { writtenSeries } from "./harness/script-client.ts";

const SEED = 1;
const TENANT = "histograms";
const HOUR_MS = 3_600_000;

test("queries over native histograms agree with Prometheus", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("promql-histograms");
  await using muninn = await Muninn.start({ dataDirectory: folder.path });
  await using prometheus = await Prometheus.start({
    ...{ folder: folder.path, scrapeIntervalMs: HOUR_MS, targets: {} },
    configuration: { scrape_configs: [] },
    flags: ["--enable-feature=native-histograms", "--web.enable-remote-write-receiver"],
  });
  // Within one hour: the two cut chunks at different times across a block's end, and `==` sees a chunk's empty buckets.
  const startMs = (Math.floor(Date.now() / HOUR_MS) - 1) * HOUR_MS + 60_000;
  const data = histogramData(SEED, startMs);
  for (let i = 0; i < SCRAPES; i++) {
    const scrape = data.map(({ labels, samples }) => writtenSeries(labels, [samples[i]!]));
    const pushed = await muninn.push(TENANT, scrape);
    assert.equal(pushed.status, 200, pushed.body);
    const written = await request(`${prometheus.url}/api/v1/write`, {
      method: "POST",
      headers: WRITE_HEADERS,
      body: encodeBody(scrape),
    });
    assert.equal(written.statusCode, 204, await written.body.text());
  }
  const endMs = startMs + SCRAPES * SCRAPE_MS;
  let filled = 0;
  for (const generated of new Set(fc.sample(histogramQuery, { seed: SEED, numRuns: 600 }))) {
    // Prometheus 3.5 skips the buckets of a query's first selector if only counts and sums are used, and then misses resets.
    const query = `nothing or (${generated})`;
    const range = { start: `${startMs / 1000 + 7}`, end: `${endMs / 1000}`, step: "21" };
    const path = `/api/v1/query_range?${new URLSearchParams({ query, ...range }).toString()}`;
    const ours = JSON.parse(
      (await muninn.request(`/prometheus${path}`, { tenant: TENANT })).body,
    ) as Partial<Answer>;
    const theirs = (await (
      await request(`${prometheus.url}${path}`)
    ).body.json()) as Partial<Answer>;
    assert.ok(
      ours.data !== undefined && theirs.data !== undefined,
      `${query}: ${JSON.stringify(ours)}`,
    );
    const wanted = numberedPoints(theirs.data);
    assertNearPoints(numberedPoints(ours.data), wanted, query);
    const notesOf = ({ warnings = [], infos = [] }: Partial<Answer>) =>
      new Set([...warnings, ...infos]);
    assert.deepEqual(notesOf(ours), notesOf(theirs), query);
    if (wanted.size > 0) filled++;
  }
  assert.ok(filled > 250, `${filled} results have points`);
});
