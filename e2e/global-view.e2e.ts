/** Real Prometheus servers behind sidecars, queried as one. */
import assert from "node:assert/strict";
import { mkdir, readdir } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { ClusterNode } from "./harness/cluster-node.ts";
import { runTool } from "./harness/cluster-tool.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { HOUR_S, HOURS, INSTANCES, writeBlocks } from "./harness/promtool-blocks.ts";
import type { Labels } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const WAIT_MS = 60_000;
const TENANT = "team-a";

interface Reply {
  readonly status: number;
  readonly data: unknown;
  /** Warnings or error. */
  readonly notes: string;
}

async function ask(node: ClusterNode, path: string, parameters: Labels = {}): Promise<Reply> {
  const query = new URLSearchParams(parameters).toString();
  const url = `/prometheus/api/v1/${path}?${query}`;
  const { status, body } = await node.muninn.request(url, { tenant: TENANT });
  const { data, warnings = [], error = "" } = JSON.parse(body);
  return { status, data, notes: [...warnings, error].join("") };
}

/** `data`: "cluster/replica" of each series of `up`. */
async function up(node: ClusterNode, parameters: Labels = {}): Promise<Reply> {
  const reply = await ask(node, "query", { query: 'up{job="shared"}', ...parameters });
  const { result = [] } = (reply.data ?? {}) as { result?: { metric: Labels }[] };
  const names = result.map(({ metric }) => [metric["cluster"], metric["replica"]].join("/"));
  return { ...reply, data: names.sort() };
}

function complete(data: unknown): Reply {
  return { status: 200, data, notes: "" };
}

async function eventually(probe: () => Promise<unknown>, expected: unknown): Promise<void> {
  await pollUntil(
    JSON.stringify(expected),
    WAIT_MS,
    async () => {
      assert.deepEqual(await probe(), expected);
      return true;
    },
    200,
  );
}

/** Processes on one bucket; all join the first. */
class Site {
  readonly #stack: AsyncDisposableStack;
  readonly #folder: string;
  readonly #sharedPort = freePort();
  #seed: ClusterNode | undefined;

  constructor(stack: AsyncDisposableStack, folder: string) {
    this.#stack = stack;
    this.#folder = folder;
  }

  get bucket(): string {
    return join(this.#folder, "bucket");
  }

  async prometheus(name: string, externalLabels: Labels): Promise<Prometheus> {
    const folder = join(this.#folder, name);
    await mkdir(folder, { recursive: true });
    // Nobody listens there: it only gives them a series in common.
    const targets = { shared: `127.0.0.1:${await this.#sharedPort}` };
    const options = { folder, scrapeIntervalMs: 1000, targets, externalLabels };
    return this.#stack.use(await Prometheus.start(options));
  }

  tsdb(name: string): string {
    return join(this.#folder, name, "prometheus-data");
  }

  async node(name: string, target: string, prometheus?: Prometheus): Promise<ClusterNode> {
    const flags = [
      `-blocks-storage.filesystem.dir=${this.bucket}`,
      "-ingester.ring.replication-factor=1",
      "-ingester.ring.observe-period=100ms",
      ...(this.#seed ? [`-memberlist.join=127.0.0.1:${this.#seed.place.gossipPort}`] : []),
      ...(prometheus === undefined
        ? []
        : [
            `-sidecar.tenant=${TENANT}`,
            `-sidecar.tsdb-path=${this.tsdb(name)}`,
            `-sidecar.prometheus-url=${prometheus.url}`,
            "-sidecar.ship-interval=1s",
          ]),
    ];
    const dataDirectory = join(this.#folder, `muninn-${name}`);
    const place = await ClusterNode.freePlace();
    const node = this.#stack.use(new ClusterNode({ name, target, dataDirectory, place, flags }));
    this.#seed ??= node;
    await node.launch();
    return node;
  }
}

test("every querier reads every sidecar, and says so when one is missing", {
  skip: unlessInstalled("prometheus", "promtool"),
}, async (t) => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await temporaryFolder("global-view"));
  const site = new Site(stack, folder.path);
  const startS = await writeBlocks(folder.path, site.tsdb("us"), { hours: HOURS, stepS: 300 });
  const [euPrometheus, usPrometheus, twinPrometheus] = await Promise.all([
    site.prometheus("eu", { cluster: "eu", replica: "a" }),
    site.prometheus("us", { cluster: "us", replica: "a" }),
    site.prometheus("twin", { cluster: "eu", replica: "a" }),
  ]);
  const eu = await site.node("eu", "sidecar,querier", euPrometheus);
  await eu.muninn.ready();
  const history = {
    query: "sum(count_over_time(temperature[10h]))",
    time: String(startS + HOURS * HOUR_S),
  };
  const historyOn = async (node: ClusterNode): Promise<Reply> => {
    const reply = await ask(node, "query", history);
    const { result = [] } = (reply.data ?? {}) as { result?: { value: unknown[] }[] };
    return { ...reply, data: result.map(({ value }) => Number(value[1])) };
  };
  const allSamples = complete([INSTANCES * HOURS * 12]);

  await t.test("a sidecar and a querier need no ingester", async () => {
    await eventually(() => up(eu), complete(["eu/a"]));
    assert.deepEqual(await historyOn(eu), complete([]));
  });

  const us = await site.node("us", "sidecar", usPrometheus);
  const frontend = await site.node("frontend", "query-frontend,querier");
  await Promise.all([us.muninn.ready(), frontend.muninn.ready()]);

  await t.test("both are in every answer", async () => {
    await eventually(() => up(frontend), complete(["eu/a", "us/a"]));
    for (const node of [eu, frontend, eu, frontend]) {
      assert.deepEqual(await up(node), complete(["eu/a", "us/a"]));
    }
    const deduplicated = await up(frontend, { "replicaLabels[]": "cluster" });
    assert.deepEqual(deduplicated, complete(["/a"]));
  });

  await t.test("uploaded blocks count once, whether or not the querier knows of them", async () => {
    const blocks = async (path: string): Promise<string[]> =>
      (await readdir(path)).filter((name) => /^[0-9A-Z]{26}$/.test(name));
    await pollUntil("uploads", WAIT_MS, async () => {
      const uploads = await us.metric("thanos_shipper_uploads_total");
      return uploads >= (await blocks(site.tsdb("us"))).length || undefined;
    });
    // The first listed the bucket before the uploads, and will not again for 15 minutes.
    assert.deepEqual(await historyOn(eu), allSamples);
    assert.deepEqual(await historyOn(frontend), allSamples);
  });

  await t.test("label queries take any selector", async () => {
    const cases = [
      ['{cluster="eu",job=~".*"}', ["eu"]],
      ['{cluster=~"eu|us",job!="none"}', ["eu", "us"]],
      ['{"service.name"="x"}', []],
      ['{"service.name"!="x",cluster="us"}', ["us"]],
    ] as const;
    for (const [selector, clusters] of cases) {
      const match = { "match[]": selector };
      assert.deepEqual(await ask(frontend, "label/cluster/values", match), complete(clusters));
      for (const path of ["labels", "series", "label/job/values"]) {
        const { status, data, notes } = await ask(frontend, path, match);
        const isFound = (data as unknown[]).length > 0;
        assert.deepEqual([status, notes, isFound], [200, "", clusters.length > 0], path + selector);
      }
    }
    assert.deepEqual(await ask(frontend, "label/service.name/values"), complete([]));
    assert.deepEqual(await up(frontend, { query: '{"service.name"="x"}' }), complete([]));
  });

  await t.test("a label policy applies to a sidecar's own and external labels", async () => {
    const eu = { extra_label: "cluster=eu" };
    assert.deepEqual(await up(frontend, eu), complete(["eu/a"]));
    assert.deepEqual(await ask(frontend, "label/cluster/values", eu), complete(["eu"]));
    const others = { "extra_filters[]": '{job!="shared"}' };
    assert.deepEqual(await up(frontend, others), complete([]));
    const { data: jobs, notes } = await ask(frontend, "label/job/values", others);
    assert.deepEqual([(jobs as string[]).includes("shared"), notes], [false, ""]);
  });

  await t.test("a second source with the same labels is refused, and queries warn", async () => {
    const twin = await site.node("twin", "sidecar", twinPrometheus);
    const reply = await pollUntil("a warning", WAIT_MS, async () => {
      const answer = await up(frontend);
      return answer.notes === "" ? undefined : answer;
    });
    assert.deepEqual([reply.status, reply.data], [200, ["eu/a", "us/a"]]);
    assert.match(reply.notes, /is rejected because another Prometheus has the same labels/);
    const ready = await pollUntil("its start to end", WAIT_MS, async () => {
      const answer = await twin.muninn.request("/ready");
      return /starting|waiting to start/.test(answer.body) ? undefined : answer;
    });
    assert.equal(ready.status, 503);
    assert.match(ready.body, /global\.external_labels/);
    assert.equal(await twin.metric("muninn_sidecar_refused"), 1);
    await twin.stop();
    await eventually(() => up(frontend), complete(["eu/a", "us/a"]));
  });

  const assertLacksUs = async (node: ClusterNode): Promise<void> => {
    const refused = await up(node);
    assert.equal(refused.status, 503);
    assert.match(refused.notes, /cluster="us".*partial_response=true/);
    const partial = await up(node, { partial_response: "true" });
    assert.deepEqual([partial.status, partial.data], [200, ["eu/a"]]);
    assert.match(partial.notes, /may be missing.*cluster="us"/);
    assert.equal((await ask(node, "labels")).status, 503);
    assert.deepEqual(
      await up(node, { query: 'up{job="shared",cluster="eu"}' }),
      complete(["eu/a"]),
    );
  };

  await t.test("a sidecar that is killed or stopped is an error or a warning", async () => {
    const endS = (Math.floor(Date.now() / 1000 / HOUR_S) - 1) * HOUR_S;
    const range = { query: "up", start: String(endS - HOUR_S), end: String(endS), step: "60" };
    assert.equal((await ask(frontend, "query_range", range)).status, 200);
    await us.kill();
    assert.equal((await ask(frontend, "query_range", range)).status, 503, "not from the cache");
    await assertLacksUs(frontend);
    await us.start();
    await eventually(() => up(frontend), complete(["eu/a", "us/a"]));
    await us.stop();
    await assertLacksUs(frontend);
  });

  await t.test(
    "it is still missed after all others have restarted, until it is forgotten",
    async () => {
      await frontend.stop();
      await eu.stop();
      await eu.start();
      await assertLacksUs(eu);
      const ring = ["--ring-name=sidecar", `--url=${eu.muninn.url}`];
      const { output } = await runTool("ring", "list", ...ring);
      const instance = [
        `--instance-id=${/team-a-us-a-\w+/.exec(output)?.[0]}`,
        `--address=127.0.0.1:${us.place.rpcPort}`,
      ];
      const evicted = await runTool("ring", "evict", ...ring, ...instance, "--force");
      assert.equal(evicted.code, 0, output + evicted.output);
      assert.deepEqual(await up(eu), complete(["eu/a"]));
      assert.deepEqual(await historyOn(eu), allSamples);
    },
  );

  await t.test("a Prometheus that is down is an error too", async () => {
    await euPrometheus.program.stop("SIGKILL");
    const reply = await up(eu);
    assert.equal(reply.status, 503);
    assert.match(reply.notes, /request to Prometheus failed/);
  });
});

test("an HA pair behind sidecars is counted once with default limits", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await temporaryFolder("sidecar-pair"));
  const site = new Site(stack, folder.path);
  const replica = async (name: string, target: string): Promise<ClusterNode> =>
    site.node(name, target, await site.prometheus(name, { cluster: "eu", __replica__: name }));
  const first = await replica("a", "sidecar,query-frontend,querier");
  const second = await replica("b", "sidecar,querier");
  for (const node of [first, second]) {
    await node.muninn.ready();
    await eventually(() => up(node, { dedup: "false" }), complete(["eu/", "eu/"]));
    assert.deepEqual(await up(node), complete(["eu/"]));
  }
});
