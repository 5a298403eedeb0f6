/** Blocks of Prometheus 3.5 with native histograms, and with an encoding that cannot be decoded (test/compactor/testdata/README.md), through the whole program. */
import assert from "node:assert/strict";
import { cp, readdir, readFile, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { relabelHistograms } from "../test/testkit/relabel-chunks.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const TESTDATA = join(import.meta.dirname, "../test/compactor/testdata/histograms");
const START_S = Date.UTC(2026, 0, 1) / 1000;

/** Copies the first `count` replicas as if uploaded long ago, with their histogram chunks labelled as `encoding`. */
async function adopt(tenant: string, count: number, encoding: number): Promise<void> {
  for (const ulid of (await readdir(TESTDATA)).sort().slice(0, count)) {
    await cp(join(TESTDATA, ulid), join(tenant, ulid), { recursive: true });
    await utimes(join(tenant, ulid, "meta.json"), START_S, START_S);
    const path = join(tenant, ulid, "chunks/000001");
    const bytes = await readFile(path);
    relabelHistograms(bytes, encoding);
    await writeFile(path, bytes);
  }
}

test("compaction merges histograms and keeps undecodable chunks, at every resolution", async () => {
  await using folder = await temporaryFolder("foreign-chunks");
  const bucket = join(folder.path, "blocks");
  await adopt(join(bucket, "differing"), 3, 7);
  await adopt(join(bucket, "histograms"), 3, 2);
  await adopt(join(bucket, "identical"), 2, 7);
  const filesOf = async (tenant: string, name: string) =>
    (await readdir(join(bucket, tenant), { recursive: true })).filter((path) =>
      path.endsWith(`/${name}`),
    );
  {
    await using compactor = await Muninn.start({ dataDirectory: folder.path });
    const metrics = await pollUntil("a round of compaction", 60_000, async () => {
      const { body } = await compactor.request("/metrics");
      return /^cortex_compactor_runs_(completed|failed)_total\S* 1$/m.test(body) ? body : undefined;
    });
    assert.match(metrics, /^muninn_compactor_unsupported_chunk_failures_total 1$/m);
    assert.match(metrics, /^cortex_compactor_group_compactions_failures_total 1$/m);
  }
  assert.deepEqual(await filesOf("differing", "deletion-mark.json"), []);
  assert.equal((await filesOf("differing", "no-compact-mark.json")).length, 3);
  // Two sources, the merged block and its lossless copy.
  assert.equal((await filesOf("identical", "meta.json")).length, 4);
  assert.equal((await filesOf("histograms", "meta.json")).length, 5);

  await using muninn = await Muninn.start({
    dataDirectory: folder.path,
    flags: [
      "-query-frontend.parallelize-shardable-queries=true",
      "-query-frontend.query-sharding-target-series-per-shard=0",
    ],
  });
  // Each twice: the second answer may come from the results cache.
  for (const resolution of ["0s", "0s", "auto", "auto", "1h", "1h"]) {
    const ask = (tenant: string, metric: string) =>
      muninn.request(
        `/prometheus/api/v1/query_range?query=sum(count_over_time(${metric}[1d]))&start=${START_S + 21_600}&end=${START_S + 43_200}&step=6h&max_source_resolution=${resolution}`,
        { tenant },
      );
    for (const tenant of ["differing", "identical", "histograms"]) {
      const floats = await ask(tenant, "requests");
      assert.match(floats.body, /"468"/);
      assert.doesNotMatch(floats.body, /warnings/);
      for (const metric of ["latency", "mixed"]) {
        const { status, body } = await ask(tenant, metric);
        assert.equal(status, tenant === "histograms" ? 200 : 422, body);
        assert.match(body, tenant === "histograms" ? /"468"/ : /unsupported encoding 7 /);
      }
    }
  }
});
