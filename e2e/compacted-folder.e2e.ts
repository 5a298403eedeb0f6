/** Blocks with Prometheus' own tombstones go through the compactor, and Prometheus is then started on the tenant's folder. */
import assert from "node:assert/strict";
import { cp, glob, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { TOLERANCE } from "./harness/comparison.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { boundsFrom, HOUR_S, INSTANCES, writeBlocks } from "./harness/promtool-blocks.ts";
import { Api, difference } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const TENANT = "team-a";
const QUERY = "sum_over_time(temperature[5m])";

test("tombstones hold before and after compaction, Prometheus reads the compacted folder, and a deleted tenant is empty", {
  skip: unlessInstalled("promtool", "prometheus"),
}, async () => {
  await using folder = await temporaryFolder("compacted");
  const theirData = join(folder.path, "prometheus-data");
  const dataDirectory = join(folder.path, "muninn");
  const ourData = join(dataDirectory, "blocks", TENANT);
  const startS = await writeBlocks(folder.path, theirData);
  const bounds = boundsFrom(startS);
  const options = {
    folder: folder.path,
    scrapeIntervalMs: 60_000,
    targets: {},
    flags: ["--web.enable-admin-api", "--storage.tsdb.max-block-duration=2h"],
  };
  await using original = await Prometheus.start(options);
  const part = `start=${startS + 1000}&end=${startS + 3 * HOUR_S}`;
  for (const what of ['{instance="1"}', `{room="a"}&${part}`]) {
    const url = `${original.url}/api/v1/admin/tsdb/delete_series?match[]=${what}`;
    assert.equal((await fetch(url, { method: "POST" })).status, 204);
  }
  const expected = await new Api(original.url).range(QUERY, bounds);
  assert.equal(expected.result.length, INSTANCES - 1);
  const check = async (api: Api): Promise<void> =>
    assert.equal(difference(await api.range(QUERY, bounds), expected, TOLERANCE), undefined);
  await original.program.stop("SIGTERM");
  await cp(theirData, ourData, { recursive: true });

  await using reading = await Muninn.start({
    dataDirectory,
    flags: [`-compactor.disabled-tenants=${TENANT}`],
  });
  await check(new Api(`${reading.url}/prometheus`, TENANT));
  await reading.stop();

  const flags = [
    "-compactor.first-level-compaction-wait-period=0s",
    "-compactor.downsampling-enabled=true",
  ];
  await using muninn = await Muninn.start({ dataDirectory, flags });
  await pollUntil(
    "a round of compaction",
    60_000,
    async () => (await muninn.metric("cortex_compactor_runs_completed_total")) || undefined,
  );
  const ours = new Api(`${muninn.url}/prometheus`, TENANT);
  await check(ours);

  await rm(theirData, { recursive: true });
  await cp(ourData, theirData, { recursive: true });
  const downsampled = await readdir(join(ourData, "downsampled"));
  const live = await liveBlocks(ourData);
  // The blocks may lie on both sides of a midnight, and their copies may then be merged.
  const copies = await liveBlocks(join(ourData, "downsampled"));
  assert.ok(copies.length === live.length || copies.length === 1, copies.join());
  await using prometheus = await Prometheus.start(options);
  await check(new Api(prometheus.url));
  assert.deepEqual(await liveBlocks(theirData), live);
  assert.deepEqual(await readdir(join(theirData, "downsampled")), downsampled);

  // Aligned with its step, so that the results cache takes it.
  const aligned = { ...bounds, startMs: startS * 1000 };
  assert.equal((await ours.range(QUERY, aligned)).result.length, INSTANCES - 1);
  await muninn.request("/compactor/delete_tenant", { method: "POST", tenant: TENANT });
  assert.deepEqual((await ours.range(QUERY, aligned)).result, []);
  assert.deepEqual(await ours.get("label/room/values", { start: String(startS) }), []);
});

async function liveBlocks(cwd: string): Promise<string[]> {
  const having = (file: string) =>
    Array.fromAsync(glob(`*/${file}`, { cwd }), (path) => path.replace(file, ""));
  const marked = await having("deletion-mark.json");
  return (await having("meta.json")).filter((block) => !marked.includes(block)).sort();
}
