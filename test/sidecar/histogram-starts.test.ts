/** Histogram chunks of the encodings 5 and 6, which have start times, by both ways through a sidecar. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeHistogramChunk } from "../../src/kernel/host/histogram-chunks.ts";
import { Prometheus } from "../../src/sidecar/prometheus.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { encodeReadFrame, READ_CONTENT_TYPE } from "../../src/wire/remote-read.ts";
import { blocksQueryable, TENANT, TestTenant } from "../compactor/fixture.ts";
import { ask, frontendFixture } from "../query-frontend/frontend-fixture.ts";
import { FOREIGN_ULID, foreignFiles } from "../testkit/foreign-block.ts";
import { histogramStFixtures } from "../testkit/histogram-fixtures.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { DIRECTORY, HOUR_MS, newFixture } from "./fixture.ts";

/** An hour after the chunks begin. */
const AT_MS = 1_700_000_000_000 + HOUR_MS;

function seriesOf(hasStarts: boolean) {
  return histogramStFixtures().map(({ encoding, bytes, plain }, i) => ({
    id: String(10 + i),
    times: Array.from(decodeHistogramChunk(encoding - 3, plain).timestampsMs, Number),
    encoded: hasStarts ? { encoding, bytes } : { encoding: encoding - 3, bytes: plain },
  }));
}

async function results(select: Queryable["select"], { clock }: TestTenant): Promise<string[]> {
  const source = Object.assign(new MemoryIngester(), { select });
  await using fixture = frontendFixture(source, { clock, splitIntervalMs: HOUR_MS });
  const found: string[] = [];
  for (const name of ["count_over_time", "sum_over_time", "rate"]) {
    const query = `${name}({n!=""}[2h])`;
    const outcome = await ask(fixture.querier, { query, startMs: AT_MS, endMs: AT_MS, stepMs: 1 });
    found.push(outcome.answer?.json ?? assert.fail(`${query}: ${outcome.failure}`));
  }
  return found;
}

async function byRemoteRead(hasStarts: boolean): Promise<string[]> {
  const frames = seriesOf(hasStarts).map(({ id, times, encoded: { encoding, bytes } }) => {
    const chunk = { minTimeMs: times[0]!, maxTimeMs: times.at(-1)!, encoding, data: bytes };
    return encodeReadFrame({ labels: [{ name: "n", value: id }], chunks: [chunk] }, 0);
  });
  const response = { status: 200, contentType: READ_CONTENT_TYPE, body: Buffer.concat(frames) };
  const prometheus = new Prometheus(
    { url: "http://prometheus", timeoutMs: 1 },
    { request: () => assert.fail("only remote read is used"), exchange: async () => response },
  );
  return await results((_, request) => prometheus.select(request), new TestTenant());
}

async function byUpload(hasStarts: boolean): Promise<string[]> {
  const series = seriesOf(hasStarts).map(({ id, times, encoded }) => ({
    labels: [["n", id] as const],
    chunks: [{ samples: times.map((timeMs) => [timeMs, 0] as const), encoded }],
  }));
  const { files, bucket, newSidecar } = newFixture();
  await files.makeDirectory(`${DIRECTORY}/${FOREIGN_ULID}/chunks`);
  for (const [path, bytes] of foreignFiles({ series })) {
    await files.writeFileAtomic(`${DIRECTORY}/${FOREIGN_ULID}/${path}`, bytes);
  }
  await newSidecar().ship();
  const tenant = new TestTenant();
  for await (const { key } of bucket.list(`team-a/${FOREIGN_ULID}/`)) {
    await tenant.bucket.put(key.replace("team-a", TENANT), (await bucket.get(key, 1 << 20))!);
  }
  const blocks = blocksQueryable(tenant);
  return await results(blocks.select.bind(blocks), tenant);
}

for (const [way, resultsOf] of Object.entries({ read: byRemoteRead, uploaded: byUpload })) {
  test(`histograms with start times that are ${way} give the results of those without [slow]`, async () => {
    const encodings = new Set(seriesOf(true).map(({ encoded }) => encoded.encoding));
    assert.deepEqual(encodings, new Set([5, 6]));
    const expected = await resultsOf(false);
    assert.match(expected[0]!, /"130"/);
    assert.match(expected[2]!, /"buckets"/);
    assert.deepEqual(await resultsOf(true), expected);
  });
}
