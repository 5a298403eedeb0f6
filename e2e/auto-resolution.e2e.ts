import assert from "node:assert/strict";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const DAY_MS = 86_400_000;
const START_MS = Date.UTC(2024, 0, 1);

test("pushed history answers from 1 h data while the ingester still has its blocks", async () => {
  await using folder = await temporaryFolder("auto");
  await using muninn = await Muninn.start({
    dataDirectory: folder.path,
    flags: [
      // With the default deletion delay: the index must still list the ingester's blocks.
      "-compactor.first-level-compaction-wait-period=0s",
      "-blocks-storage.bucket-store.ignore-deletion-marks-delay=1ms",
      "-compactor.cleanup-interval=500ms",
      "-compactor.compaction-interval=1s",
      "-blocks-storage.bucket-store.sync-interval=1s",
      "-query-frontend.cache-results=false",
    ],
  });
  const samples = Array.from({ length: 2880 }, (_, i) => ({
    timestampMs: START_MS + i * 60_000,
    value: i,
  }));
  assert.equal(
    (await muninn.push("a", [{ labels: { __name__: "c_total" }, samples }])).status,
    200,
  );
  await muninn.flush();
  const path = `/prometheus/api/v1/query?query=increase(c_total[1y])&time=${(START_MS + 2 * DAY_MS) / 1000}&stats=all`;
  const value = await pollUntil(
    "a result from 1 h data alone",
    60_000,
    async () => {
      const { data } = JSON.parse((await muninn.request(path, { tenant: "a" })).body);
      return data?.stats.storage.blocks?.resolutions.join() === "1h"
        ? Number(data.result[0].value[1])
        : undefined;
    },
    500,
  );
  assert.ok(Math.abs(value - 2880) < 1e-6, String(value));
});
