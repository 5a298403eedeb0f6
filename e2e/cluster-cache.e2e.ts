/** The results cache with a frontend, a querier and a store-gateway that each load the bucket index on their own. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";
import { seconds } from "./harness/query.ts";
import { BATCHES, HOUR_MS } from "./upgrade/model.ts";

test("results and lists that were read from blocks are cached", async () => {
  await using folder = await temporaryFolder("cluster-cache");
  const archive = join(import.meta.dirname, "upgrade/06bb0de.tar.gz");
  execFileSync("tar", ["-xzf", archive, "-C", folder.path]);
  await using cluster = await Cluster.start({
    ...{ ingesters: 1, distributors: 1, queriers: 1, frontends: 1, storeGateways: 1 },
    flags: [
      "-ingester.ring.replication-factor=1",
      `-blocks-storage.filesystem.dir=${join(folder.path, "blocks")}`,
    ],
  });
  const frontend = cluster.node("query-frontend-1");
  const { fromMs, toMs } = BATCHES.rewritten;
  const startMs = Math.ceil(fromMs / HOUR_MS) * HOUR_MS;
  const ofBlocks = { start: seconds(startMs), end: seconds(toMs) };
  const range = { start: seconds(startMs - 72 * HOUR_MS), end: seconds(toMs + 48 * HOUR_MS) };
  const hits = () => frontend.muninn.metric("cortex_frontend_query_result_cache_hits_total");
  for (const [path, parameters] of [
    ["query_range", { query: "load", step: "3600", ...ofBlocks }],
    ["label/__name__/values", range],
  ] as const) {
    const before = await hits();
    const ask = (): Promise<unknown> => frontend.api("team-b").get(path, parameters);
    const first = await ask();
    assert.match(JSON.stringify(first), /"load"/);
    await pollUntil(`a hit of ${path}`, 10_000, async () => {
      assert.deepEqual(await ask(), first);
      return (await hits()) > before || undefined;
    });
  }
});
