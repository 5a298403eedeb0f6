/**
 * Prometheus scrapes native histograms and exemplars, and sends them to three nodes: as remote write 1.0 to one tenant and as 2.0 to
 * another. Both must then respond as it does. More queries by hand:
 *
 *     SEED=$RANDOM RUNS=3000 node --test e2e/histograms.e2e.ts
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import { request } from "undici";
import { Cluster } from "./harness/cluster.ts";
import { compactAtOnce, compacted, listBlocks } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, labelKey, seconds } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { Target } from "./harness/target.ts";
import { CONTENT_TYPE, page } from "./histograms/exposition.ts";
import { QUERIES, responseDifference } from "./histograms/queries.ts";

const SEED = Number(process.env["SEED"] ?? 1);
const RUNS = Number(process.env["RUNS"] ?? 150);
/** More than one chunk holds. */
const SCRAPES = 150;
const PROTOCOLS = { v1: "prometheus.WriteRequest", v2: "io.prometheus.write.v2.Request" };
const TENANTS = Object.keys(PROTOCOLS);
/** Prometheus 3.5 sends custom buckets without their bounds in 1.0, so only 2.0 gets this metric. */
const CUSTOM = "app_custom";
const ALL = '{job="app"}';

interface Question {
  readonly path: string;
  readonly parameters: Record<string, string>;
}

test("native histograms, exemplars and metadata of a real Prometheus, by both protocols", {
  skip: unlessInstalled("prometheus"),
}, async (t) => {
  await using folder = await temporaryFolder("histograms");
  const bucket = `-blocks-storage.filesystem.dir=${join(folder.path, "bucket")}`;
  await using cluster = await Cluster.start({ all: 3, flags: [bucket] });
  const first = cluster.node("all-1");
  let scrapes = 0;
  await using target = await Target.start((n) => {
    scrapes = n;
    return page(n);
  }, CONTENT_TYPE);
  const startMs = Date.now();
  await using prometheus = await startPrometheus(folder.path, target, first.muninn);
  await pollUntil(`${SCRAPES} scrapes`, 180_000, async () =>
    scrapes > SCRAPES ? true : undefined,
  );
  target.stop();
  const endMs = Date.now();
  const everything = ['{job="app", __name__!~".*_custom"}', CUSTOM].map((selector) => ({
    path: "query",
    parameters: { query: `${selector}[10m]`, time: seconds(endMs) },
  }));

  let answered = 0;
  const differences = async (muninn: Muninn, question: Question): Promise<string[]> => {
    const theirs = await ask(prometheus.url, question);
    if (theirs.data?.result.length) answered++;
    const found: string[] = [];
    for (const tenant of JSON.stringify(question).includes(CUSTOM) ? ["v2"] : TENANTS) {
      const ours = await ask(`${muninn.url}/prometheus`, question, tenant);
      const text = responseDifference(question.parameters["query"] ?? "", ours, theirs);
      if (text !== undefined) found.push(`${tenant} ${JSON.stringify(question)} ${text}`);
    }
    return found;
  };
  // A later scrape, which failed, shows that the earlier ones have left Prometheus.
  for (const tenant of TENANTS) {
    await pollUntil(`all samples of ${tenant}`, 60_000, async () => {
      const query = `timestamp(up) > ${seconds(endMs + 1000)}`;
      const { result } = await first.api(tenant).instant(query, Date.now());
      return result.length > 0 ? true : undefined;
    });
  }
  let stage = 0;
  const queriesAgree = async (muninn: Muninn): Promise<void> => {
    const found: string[] = [];
    answered = 0;
    for (const question of [...everything, ...(await questions(startMs, endMs, SEED + stage++))]) {
      found.push(...(await differences(muninn, question)));
    }
    assert.equal(found.length, 0, found.slice(0, 20).join("\n"));
    assert.ok(answered > RUNS / 4, `only ${answered} responses of Prometheus have data`);
  };
  const exemplarsAgree = async (): Promise<void> => {
    const expected = await exemplarsOf(new Api(prometheus.url), endMs);
    assert.equal(expected.size, 2);
    for (const tenant of TENANTS) {
      assert.deepEqual(await exemplarsOf(first.api(tenant), endMs), expected, tenant);
    }
  };

  await t.test("from the head", async () => {
    const all = JSON.stringify(
      await Promise.all(everything.map((one) => ask(prometheus.url, one))),
    );
    for (const name of ["latency", "weighted", "queue", "custom", "changing"]) {
      assert.match(all, new RegExp(`"app_${name}"[^}]*}(,"values":[^}]*)?,"histograms":`));
    }
    await queriesAgree(first.muninn);
    await exemplarsAgree();
  });
  await t.test("metadata", async () => {
    for (const metric of ["app_latency", "app_queue", "app.requests"]) {
      const expected = await new Api(prometheus.url).get("metadata", { metric });
      assert.deepEqual(Object.keys(expected as object), [metric]);
      for (const tenant of TENANTS) {
        assert.deepEqual(await first.api(tenant).get("metadata", { metric }), expected, tenant);
      }
    }
  });
  await t.test("after kill -9 of all nodes", async () => {
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await Promise.all(cluster.nodes.map((node) => node.launch()));
    await cluster.settled();
    await queriesAgree(first.muninn);
    await exemplarsAgree();
  });
  await t.test("after a flush", async () => {
    for (const node of cluster.nodes) await node.muninn.flush();
    await queriesAgree(first.muninn);
    await exemplarsAgree();
  });
  await t.test("after compaction, from the bucket alone", async () => {
    // Prometheus goes on sending `up` to the first node, and queries would warn of what is not flushed.
    await first.stop();
    for (const node of cluster.nodes.filter((one) => one !== first)) {
      await node.muninn.flush();
      await node.kill();
    }
    const dataDirectory = join(folder.path, "alone");
    {
      const flags = [bucket, ...compactAtOnce()];
      await using compactor = await Muninn.start({ dataDirectory, flags });
      await compacted(compactor);
      for (const tenant of TENANTS) {
        // Two if the test ran across the end of a block range.
        await pollUntil("the replicas' blocks to be merged", 30_000, async () =>
          (await listBlocks(compactor, tenant)).length <= 2 ? true : undefined,
        );
      }
    }
    await using muninn = await Muninn.start({
      dataDirectory,
      flags: [
        bucket,
        "-querier.query-store-after=0",
        "-blocks-storage.bucket-store.ignore-blocks-within=0",
      ],
    });
    await queriesAgree(muninn);
  });
});

function startPrometheus(folder: string, target: Target, muninn: Muninn): Promise<Prometheus> {
  return Prometheus.start({
    folder,
    scrapeIntervalMs: 200,
    targets: {},
    flags: ["--enable-feature=native-histograms,exemplar-storage,metadata-wal-records"],
    configuration: {
      scrape_configs: [
        {
          job_name: "app",
          convert_classic_histograms_to_nhcb: true,
          static_configs: [{ targets: [target.address] }],
        },
      ],
      remote_write: Object.entries(PROTOCOLS).map(([tenant, message]) => ({
        url: `${muninn.url}/api/v1/push`,
        headers: { "X-Scope-OrgID": tenant },
        protobuf_message: message,
        send_native_histograms: true,
        send_exemplars: true,
        write_relabel_configs:
          tenant === "v1" ? [{ action: "drop", source_labels: ["__name__"], regex: CUSTOM }] : [],
        metadata_config: { send_interval: "2s" },
        queue_config: { batch_send_deadline: "300ms", max_shards: 1 },
      })),
    },
  });
}

async function questions(startMs: number, endMs: number, seed: number): Promise<Question[]> {
  const [start, end] = [seconds(startMs), seconds(endMs)];
  const generated = fc.tuple(QUERIES, fc.option(fc.integer({ min: 1, max: 100 }), { freq: 2 }));
  return (await fc.sample(generated, { numRuns: RUNS, seed })).map(([query, percent]): Question => {
    if (percent === null)
      return { path: "query_range", parameters: { query, start, end, step: "0.9" } };
    const time = seconds(startMs + Math.floor(((endMs - startMs) * percent) / 100));
    return { path: "query", parameters: { query, time } };
  });
}

async function ask(base: string, { path, parameters }: Question, tenant = "none") {
  const url = `${base}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`;
  const { body } = await request(url, { headers: { "x-scope-orgid": tenant } });
  return (await body.json()) as Parameters<typeof responseDifference>[1];
}

async function exemplarsOf(api: Api, endMs: number): Promise<Map<string, unknown>> {
  const parameters = { query: ALL, start: "0", end: seconds(endMs) };
  const all = (await api.get("query_exemplars", parameters)) as {
    seriesLabels: Record<string, string>;
    exemplars: unknown;
  }[];
  return new Map(all.map(({ seriesLabels, exemplars }) => [labelKey(seriesLabels), exemplars]));
}
