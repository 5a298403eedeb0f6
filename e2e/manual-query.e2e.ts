/** The commands and files of docs/query and of the monitoring page, taken from the pages. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { copyFile, readFile, writeFile } from "node:fs/promises";
import { userInfo } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { blocksOf, runBlock, startBlock } from "./harness/manual.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { startNginxWith, unlessProxies } from "./harness/proxies.ts";
import { Api, type VectorResult } from "./harness/query.ts";
import { encodeBody, type Series, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const TENANT = "team-a";
const EXAMPLE_URL = "http://localhost:8080";
const WAIT_MS = 60_000;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const skip = unlessInstalled("curl", "jq");

function run(block: string | undefined, url: string): Promise<string> {
  return runBlock(block, { replace: { [EXAMPLE_URL]: url } });
}

function series(labels: Record<string, string>, timesMs = [Date.now()]): Series {
  return { labels, samples: timesMs.map((timestampMs, value) => ({ timestampMs, value })) };
}

function minutes(count: number, endMs: number): number[] {
  return Array.from({ length: count }, (_, i) => endMs - (count - i) * MINUTE_MS);
}

/** Runs a block that starts the server, and sends it `data`. */
async function serve(block: string | undefined, data: readonly Series[], flags = "") {
  const stack = new AsyncDisposableStack();
  const directory = stack.use(await temporaryFolder("manual-query")).path;
  const port = await freePort();
  const listen = `-server.http-listen-address=127.0.0.1 -server.http-listen-port=${port}`;
  const replace = { "muninn -": `muninn ${listen} ${flags} -` };
  stack.adopt(startBlock(block, { directory, replace }), async (it) => {
    await it.stop();
  });
  const url = `http://127.0.0.1:${port}`;
  await pollUntil("a stored push", 4 * WAIT_MS, async () => {
    const headers = { ...WRITE_HEADERS, "x-scope-orgid": TENANT };
    const body = Buffer.from(encodeBody(data));
    const response = await fetch(`${url}/api/v1/push`, { method: "POST", headers, body });
    assert.equal(response.status, 200, await response.text());
    return true;
  });
  const api = new Api(`${url}/prometheus`, TENANT);
  const query = async (text: string) => (await api.get("query", { query: text })) as VectorResult;
  return { url, query, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

test("Grafana's data source, the cardinality commands and the search for slow queries", {
  skip,
}, async () => {
  await using folder = await temporaryFolder("manual-query");
  const runtimeFile = join(folder.path, "runtime.yaml");
  await writeFile(runtimeFile, "overrides: {}\n");
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [`-runtime-config.file=${runtimeFile}`, "-runtime-config.reload-period=100ms"],
  });
  const { url } = muninn;
  const times = minutes(4, Date.now());
  await muninn.deliver(TENANT, [
    ...["/a", "/b", "/c"].map((path) => series({ __name__: "http_requests_total", path }, times)),
    series({ __name__: "up" }),
    series({ __name__: "forgotten" }),
  ]);
  await muninn.deliver("team-b", [series({ __name__: "up" })]);

  const [provisioning = ""] = blocksOf("query/grafana.md", "Connect Grafana", "yaml");
  const [source] = parse(provisioning.replace(EXAMPLE_URL, url)).datasources;
  const headers = { [source.jsonData.httpHeaderName1]: source.secureJsonData.httpHeaderValue1 };
  const viaSource = await fetch(`${source.url}/api/v1/query?query=up`, { headers });
  assert.match(await viaSource.text(), /"__name__":"up"/);
  const names = await run(blocksOf("query/grafana.md", "Connect Grafana")[0], url);
  assert.deepEqual(JSON.parse(names).data, ["forgotten", "http_requests_total", "up"]);
  const both = await run(blocksOf("query/grafana.md", "Several tenants")[0], url);
  assert.match(both, /"__tenant_id__":"team-a".*"__tenant_id__":"team-b"/);

  const [ranking, stats] = blocksOf("query/speed.md", "Find slow queries");
  assert.ok(JSON.parse(await run(stats, url)).storage.ingesters.series >= 3);
  const slow = "sum(rate(http_requests_total[5m]))";
  const ranked: { query: string; cached_steps: number }[] = JSON.parse(await run(ranking, url));
  assert.equal(ranked.find(({ query }) => query === slow)?.cached_steps, 0);

  const [list, kill = ""] = blocksOf("query/speed.md", "Stop a slow query");
  const endless = encodeURIComponent(
    "max_over_time(quantile_over_time(0.5, vector(time())[1d:1s])[1d:1s])",
  );
  const stopped = muninn.request(`/prometheus/api/v1/query?query=${endless}`, { tenant: TENANT });
  const id = await pollUntil(
    "the query",
    WAIT_MS,
    async () => /^(\w{26})\tteam-a\t/.exec(await run(list, url))?.[1],
  );
  assert.deepEqual(JSON.parse(await run(kill.replace(/(?<=kill=)\w+/, id), url)), { killed: id });
  assert.equal((await stopped).status, 422);

  const [metrics, labels] = blocksOf("query/cardinality.md", "Which metrics make the most series?");
  assert.match(await run(metrics, url), /^3 http_requests_total\n/);
  assert.match(await run(labels, url), /^3 path\n/);
  const growth = await run(blocksOf("query/cardinality.md", "Which metrics are growing?")[0], url);
  assert.equal(JSON.parse(growth).total.started, 5);
  const rule = await run(blocksOf("query/cardinality.md", "Unused metrics")[0], url);
  assert.match(rule, /forgotten/);
  assert.doesNotMatch(rule, /http_requests_total/);

  await writeFile(runtimeFile, blocksOf("query/speed.md", "Block a query", "yaml").join(""));
  const ask = (query: string, days: number) => {
    const parameters = new URLSearchParams({ query, start: "0", end: `${days * 86_400}` });
    return muninn.request(`/prometheus/api/v1/query_range?step=1h&${parameters.toString()}`, {
      tenant: TENANT,
    });
  };
  await pollUntil("the rules", WAIT_MS, async () =>
    (await ask(slow, 1)).body.includes("use job:http_requests:rate5m") ? true : undefined,
  );
  assert.equal((await ask("node_cpu_seconds_total", 31)).status, 400);
  assert.equal((await ask("node_cpu_seconds_total", 1)).status, 200);
});

test("a replica label joins the series of a pair", async () => {
  const pair = ["0", "1"].map((replica) => series({ __name__: "up", replica }));
  await using server = await serve(blocksOf("query/grafana.md", "Deduplicate replicas")[0], pair);
  const { result } = await server.query("up");
  assert.deepEqual(
    result.map(({ metric }) => metric),
    [{ __name__: "up" }],
  );
});

test("experimental functions are enabled by name", { skip }, async () => {
  const [start, features] = blocksOf("query/promql.md", "Experimental features");
  await using server = await serve(start, [series({ __name__: "up" })]);
  assert.equal((await server.query("limitk(1, up)")).result.length, 1);
  const listed = await run(features, server.url);
  assert.match(listed, /"sort_by_label":true/);
  assert.match(listed, /"mad_over_time":false/);
});

test("sharding is turned on and counted", async () => {
  const data = Array.from({ length: 40 }, (_, i) => series({ __name__: "up", pod: `${i}` }));
  const [start] = blocksOf("query/speed.md", "Shard heavy queries");
  const always = "-query-frontend.query-sharding-target-series-per-shard=0";
  await using server = await serve(start, data, always);
  assert.equal((await server.query("count(up)")).result[0]?.value[1], "40");
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  assert.match(metrics, /^cortex_frontend_query_sharding_rewrites_succeeded_total\{.*\} 1$/m);
});

test("a long query reads samples, and the shared caches are used", {
  skip: unlessInstalled("curl", "jq", "redis-server", "memcached"),
}, async () => {
  await using folder = await temporaryFolder("manual-query");
  await using stack = new AsyncDisposableStack();
  const [redis, memcached] = [`${await freePort()}`, `${await freePort()}`];
  for (const [command, words] of [
    ["redis-server", ["--bind", "127.0.0.1", "--port", redis, "--dir", folder.path]],
    ["memcached", ["-l", "127.0.0.1", "-p", memcached, "-u", userInfo().username]],
  ] as const) {
    const program = new Program({ name: command, command, arguments: words });
    stack.defer(async () => {
      await program.stop("SIGKILL");
    });
  }
  const [caches = ""] = blocksOf("query/speed.md", "Caches", "yaml");
  const configFile = join(folder.path, "muninn.yaml");
  await writeFile(
    configFile,
    caches
      .replace("10.0.0.5:6379", `127.0.0.1:${redis}`)
      .replace("10.0.0.5:11211", `127.0.0.1:${memcached}`),
  );
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [
      `-config.file=${configFile}`,
      "-compactor.first-level-compaction-wait-period=0s",
      "-blocks-storage.bucket-store.ignore-deletion-marks-delay=1ms",
      "-compactor.cleanup-interval=500ms",
      "-compactor.compaction-interval=1s",
      "-blocks-storage.bucket-store.sync-interval=1s",
    ],
  });
  const endMs = (Math.floor(Date.now() / DAY_MS) - 10) * DAY_MS;
  await muninn.deliver(TENANT, [series({ __name__: "http_requests_total" }, minutes(2880, endMs))]);
  await muninn.flush();
  const [long] = blocksOf("query/downsampling.md", "See what a query read");
  const isExact = async () => JSON.parse(await run(long, muninn.url)).join() === "raw" || undefined;
  await pollUntil("a result from blocks", WAIT_MS, isExact, 500);

  const api = new Api(`${muninn.url}/prometheus`, TENANT);
  await pollUntil("hits in both caches", WAIT_MS, async () => {
    await api.range("http_requests_total", { startMs: endMs - DAY_MS, endMs, stepMs: MINUTE_MS });
    const { body } = await muninn.request("/metrics");
    for (const name of ["results-cache", "chunks-cache"]) {
      assert.match(body, new RegExp(`^thanos_cache_hits_total\\{name="${name}"\\} [1-9]`, "m"));
      assert.match(body, new RegExp(`^thanos_cache_operations_total\\{name="${name}"`, "m"));
    }
    return true;
  });
});

test("Prometheus loads the alerts and scrapes Muninn, whose health can be read", {
  skip: unlessInstalled("curl", "jq", "prometheus"),
}, async () => {
  await using folder = await temporaryFolder("manual-query");
  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "data") });
  const alerts = join(import.meta.dirname, "../deploy/monitoring/alerts.yaml");
  await copyFile(alerts, join(folder.path, "alerts.yaml"));
  const [scrape = ""] = blocksOf("operate/monitoring.md", "Alerts and dashboard", "yaml");
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 2000,
    targets: {},
    configuration: parse(scrape.replaceAll(/10\.0\.0\.\d:8080/g, `127.0.0.1:${muninn.port}`)),
  });
  assert.match(JSON.stringify(await new Api(prometheus.url).get("rules")), /MuninnDown/);
  const [check] = blocksOf("operate/monitoring.md", "Alerts and dashboard");
  const replace = { "http://localhost:9090": prometheus.url };
  const isUp = async () => /,"1"\]/.test(await runBlock(check, { replace })) || undefined;
  await pollUntil("a scrape", WAIT_MS, isUp, 500);
  // The machine's disk may be nearly full.
  const health = await run(blocksOf("operate/monitoring.md", "Status pages")[0], muninn.url);
  assert.match(health, /^(?:good|warn)\n$/);
});

test("usage can be saved and summed, and explains a gap", {
  skip: unlessInstalled("curl", "jq"),
}, async () => {
  await using folder = await temporaryFolder("manual-query");
  const flags = ["-compactor.cleanup-interval=1s"];
  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "data"), flags });
  await muninn.deliver(TENANT, [series({ __name__: "a" }), series({ __name__: "b" })]);
  const early = { labels: { __name__: "a" }, samples: [{ timestampMs: 4e12, value: 1 }] };
  assert.equal((await muninn.push(TENANT, [early])).status, 400);
  await muninn.flush();
  const [save, sum] = blocksOf("operate/monitoring.md", "Usage by tenant");
  const isCounted = async () =>
    /^\S+ team-a 2 open$/m.test(await run(sum, muninn.url)) || undefined;
  await pollUntil("the tenant's samples", WAIT_MS, isCounted, 500);
  const file = join(folder.path, "usage.csv");
  await runBlock(save, { replace: { [EXAMPLE_URL]: muninn.url, "usage.csv": file } });
  assert.match(await readFile(file, "utf8"), /^[\d-]+,"team-a",open,/m);
  const [gap] = blocksOf("operate/monitoring.md", "Why is there a gap yesterday?");
  assert.match(await run(gap, muninn.url), /^\S+ too-far-in-future: 1 pushes, 1 samples$/m);
});

test("nginx serves pushes, queries, tools and pages below a path", {
  skip: unlessProxies(),
}, async () => {
  await using folder = await temporaryFolder("manual-query");
  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "data") });
  const [example = ""] = blocksOf("operate/monitoring.md", "Behind a proxy", "nginx");
  const location = example.replace(EXAMPLE_URL, muninn.url);
  await using nginx = await startNginxWith(folder.path, location, "/metrics");
  const url = `${nginx.url}/metrics`;

  const many = Array.from({ length: 1000 }, () =>
    series({ __name__: "up", id: randomBytes(750).toString("hex") }),
  );
  const body = Buffer.from(encodeBody(many));
  assert.ok(body.length > 2 ** 20, "over nginx's default limit");
  // As from a page in a browser: the origin must match the Host header, port included.
  const headers = { ...WRITE_HEADERS, "x-scope-orgid": TENANT, origin: nginx.url };
  const pushed = await fetch(`${url}/api/v1/push`, { method: "POST", headers, body });
  assert.equal(pushed.status, 200, await pushed.text());
  const counted = await new Api(`${url}/prometheus`, TENANT).get("query", { query: "count(up)" });
  assert.equal((counted as VectorResult).result[0]?.value[1], "1000");
  assert.match(await runBlock(`muninn tool ring list --url=${url}`), /ACTIVE/);
  const page = await fetch(`${url}/status`, { headers: { accept: "text/html" } });
  assert.match(await page.text(), /href="\/metrics\/ingester\/tenants"/);
});
