/** Samples that only lossless copies still have reach a plain Prometheus, and can become raw blocks again. */
import assert from "node:assert/strict";
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { compactAtOnce, listBlocks } from "./harness/compaction.ts";
import { blocksOf } from "./harness/manual.ts";
import { ManualSite, QUICK_COMPACTOR } from "./harness/manual-site.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const DAY_MS = 86_400_000;
const END_MS = (Math.floor(Date.now() / DAY_MS) - 3) * DAY_MS;
const DAYS = 8;
const TENANT = "team-a";

const SERIES = ["a", "b"].map((job, index) => ({
  labels: { __name__: "m", job },
  samples: Array.from({ length: DAYS * 288 }, (_, i) => ({
    timestampMs: END_MS - DAYS * DAY_MS + 300_000 * i + 1000 + (i % 7),
    value: index === 0 ? i / 4 : Math.round(1000 * Math.sin(i)),
  })),
}));

const STORED = SERIES.map(({ labels, samples }) => ({
  metric: labels,
  values: samples.map(({ timestampMs, value }) => [
    timestampMs / 1000,
    Object.is(value, -0) ? "-0" : String(value),
  ]),
}));

async function assertWhole(api: Api): Promise<true> {
  assert.deepEqual((await api.instant(`m[${DAYS}d]`, END_MS)).result, STORED);
  const { result } = await api.instant(`sum(count_over_time(m[${DAYS}d]))`, END_MS);
  assert.deepEqual(result, [{ metric: {}, value: [END_MS / 1000, String(2 * DAYS * 288)] }]);
  return true;
}

test("expired raw blocks come back for Prometheus, and for Mimir or Thanos", {
  skip: unlessInstalled("prometheus", "curl"),
}, async () => {
  await using site = await ManualSite.create();
  const apiOf = ({ url }: { url: string }) => new Api(`${url}/prometheus`, TENANT);
  {
    const flags = [`-blocks-storage.filesystem.dir=${join(site.data, "blocks")}`];
    await using muninn = await site.start(flags, site.at("earlier"));
    await muninn.deliver(TENANT, SERIES);
    await muninn.flush();
    await muninn.stop();
  }
  {
    await site.configure("limits: {compactor_retention_raw: 7d}\n");
    await using muninn = await site.start([...QUICK_COMPACTOR, ...compactAtOnce(300)]);
    await pollUntil("the older raw blocks to expire", 120_000, async () => {
      const [oldest] = await listBlocks(muninn, TENANT);
      return (oldest && oldest.minTime >= END_MS - 4 * DAY_MS) || undefined;
    });
    await pollUntil("every sample", 60_000, () => assertWhole(apiOf(muninn)));

    const folder = site.at("prometheus");
    await mkdir(folder);
    const [write] = blocksOf("migrate/export.md", "A whole tenant");
    await site.run(write, { "/var/tmp/team-a": join(folder, "prometheus-data") });
    const flags = ["--storage.tsdb.retention.time=100y"];
    const options = { folder, scrapeIntervalMs: 60_000, targets: {}, flags };
    await using prometheus = await Prometheus.start(options);
    await assertWhole(new Api(prometheus.url));
    await muninn.stop();
  }
  await site.configure("");
  for (const step of blocksOf("migrate/mimir-and-thanos.md", "Back to Mimir or Thanos"))
    await site.run(step);
  // Those systems read only the raw blocks.
  await rm(join(site.data, "blocks", TENANT, "downsampled"), { recursive: true });
  await rm(join(site.data, "blocks", TENANT, "bucket-index.json.gz"));
  await using muninn = await site.start(
    [`-blocks-storage.filesystem.dir=${join(site.data, "blocks")}`],
    site.at("other"),
  );
  await assertWhole(apiOf(muninn));
});
