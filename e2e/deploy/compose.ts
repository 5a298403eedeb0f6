/** deploy/compose as `docker-compose config` renders it: its nodes, Redis and Prometheus run as processes. Grafana's files are only read. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { parse, stringify } from "yaml";
import { Containers } from "../harness/containers.ts";
import { freePort } from "../harness/free-port.ts";
import { ROOT, shell } from "../harness/installed.ts";
import { blocksOf, runBlock } from "../harness/manual.ts";
import { pollUntil } from "../harness/poll.ts";
import { Program } from "../harness/program.ts";
import { Api } from "../harness/query.ts";
import type { S3Server } from "../harness/s3-server.ts";
import { assertMonitoringWorks } from "./monitoring.ts";

interface Service {
  readonly build?: { readonly context: string; readonly dockerfile: string };
  readonly hostname: string;
  readonly command: readonly string[];
  readonly entrypoint: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly healthcheck: { readonly test: readonly string[] };
  readonly networks: { readonly default: { readonly aliases: readonly string[] } };
  readonly ports?: readonly { readonly host_ip: string }[];
  readonly volumes?: readonly {
    readonly type: string;
    readonly source: string;
    readonly target: string;
  }[];
}

interface PrometheusConfig {
  global: object;
  rule_files: string[];
  remote_write: { url: string; headers: Record<string, string>; queue_config?: object }[];
}

interface Datasource {
  readonly name: string;
  readonly url: string;
  readonly jsonData?: { readonly httpHeaderName1: string };
  readonly secureJsonData?: { readonly httpHeaderValue1: string };
}

/** The checkout's file that a service has at `path`. */
function mounted(service: Service, path: string): string {
  return (
    service.volumes?.find(({ target }) => target === path)?.source ??
    assert.fail(`nothing is mounted at ${path}`)
  );
}

export async function checkCompose(folder: string, s3: S3Server): Promise<void> {
  const keys = join(folder, "keys.env");
  await writeFile(keys, `S3_ACCESS_KEY=${s3.accessKeyId}\nS3_SECRET_KEY=${s3.secretAccessKey}\n`);
  const rendered = await runBlock(blocksOf("start/cluster.md", "Docker Compose")[0], {
    directory: ROOT,
    replace: {
      "docker compose up --build": `docker-compose --env-file=${keys} config --format=json`,
    },
  });
  const { services } = JSON.parse(rendered) as { services: Record<string, Service> };
  const service = (name: string): Service => services[name] ?? assert.fail(`no service ${name}`);
  for (const { ports = [], volumes = [], build } of Object.values(services)) {
    for (const port of ports) assert.equal(port.host_ip, "127.0.0.1");
    for (const { type, source } of volumes)
      assert.ok(type !== "bind" || existsSync(source), source);
    assert.ok(build === undefined || existsSync(join(build.context, build.dockerfile)));
  }
  const nodes = Object.values(services).filter(({ hostname }) => hostname !== undefined);
  assert.equal(nodes.length, 3);
  for (const { command } of nodes) assert.ok(command.includes("-server.http-listen-address=::"));

  await using stack = new AsyncDisposableStack();
  const containers = stack.use(new Containers());
  const run = (command: string, ...words: readonly string[]): Program =>
    stack.adopt(new Program({ name: command, command, arguments: words }), async (program) => {
      await program.stop("SIGKILL");
    });

  await s3.makeBucket(/-name (\S+)/.exec(service("create-bucket").entrypoint.join(" "))?.[1] ?? "");
  const [shellName = "", ...script] = service("create-secret").entrypoint;
  const secretVolume = join(folder, mounted(service("create-secret"), "/data"));
  await mkdir(secretVolume);
  await shell(secretVolume, shellName, ...script);
  containers.addresses.set("s3:8333", s3.endpoint);
  const redisPort = await freePort();
  containers.addresses.set("redis:6379", `127.0.0.1:${redisPort}`);
  run(
    "redis-server",
    ...service("redis").command,
    "--bind",
    "127.0.0.1",
    "--port",
    String(redisPort),
    "--dir",
    folder,
  );

  const alertmanager = stack.use(await mockAlertmanager());
  containers.addresses.set("alertmanager:9093", alertmanager.address);
  // The browser's address of a node, which only appears in links.
  containers.addresses.set("localhost:8080", "localhost:8080");

  for (const { hostname } of nodes) await containers.addHost(hostname);
  for (const { hostname, command, environment, volumes = [] } of nodes) {
    const mounts = volumes.map(
      ({ type, source, target }) =>
        [target, type === "bind" ? source : join(folder, source)] as const,
    );
    // Only so that the compactor's metrics are there in seconds.
    const sooner = ["-compactor.cleanup-interval=3s"];
    containers.launch({
      hostname,
      arguments: [...command, ...sooner],
      environment,
      mounts: Object.fromEntries(mounts),
    });
  }
  for (const { hostname, healthcheck } of nodes) {
    const [, command, ...words] = healthcheck.test.map((word) =>
      word.replace("http://127.0.0.1:8080", containers.url(hostname)),
    );
    assert.equal(command, "node");
    await containers.until(
      hostname,
      async () => (await run(process.execPath, ...words).exited).code === 0,
    );
  }

  const prometheus = service("prometheus");
  const configText = await readFile(mounted(prometheus, "/etc/prometheus/prometheus.yml"), "utf8");
  const urls = nodes.map(({ hostname }) => containers.url(hostname));
  const alias = stack.use(await roundRobin(urls));
  containers.addresses.set(`${nodes[0]?.networks.default.aliases[0]}:8080`, alias.address);
  const config = parse(containers.translate(configText)) as PrometheusConfig;
  config.global = { scrape_interval: "2s", evaluation_interval: "2s" };
  config.rule_files = config.rule_files.map((path) => mounted(prometheus, path));
  for (const remote of config.remote_write)
    remote.queue_config = { ...remote.queue_config, batch_send_deadline: "1s" };
  await mkdir(join(folder, "prometheus"));
  await writeFile(join(folder, "prometheus.yml"), stringify(config));
  const address = `127.0.0.1:${await freePort()}`;
  containers.addresses.set("prometheus:9090", address);
  run(
    "prometheus",
    `--config.file=${folder}/prometheus.yml`,
    `--storage.tsdb.path=${folder}/prometheus`,
    `--web.listen-address=${address}`,
  );

  const grafana = service("grafana");
  const provisioned = async (kind: string): Promise<unknown> =>
    parse(
      containers.translate(
        await readFile(mounted(grafana, `/etc/grafana/provisioning/${kind}/muninn.yaml`), "utf8"),
      ),
    );
  const { datasources } = (await provisioned("datasources")) as { datasources: Datasource[] };
  assert.deepEqual(
    datasources.map(({ name }) => name),
    ["Prometheus", "Muninn"],
  );
  for (const { name, url, jsonData, secureJsonData } of datasources) {
    assert.equal(jsonData?.httpHeaderName1, name === "Muninn" ? "X-Scope-OrgID" : undefined);
    const api = new Api(url, secureJsonData?.httpHeaderValue1);
    await pollUntil(
      `three nodes to be up in ${name}`,
      120_000,
      async () => {
        const { result } = await api.instant('sum(up{job="muninn"}) == 3', Date.now());
        return result.length === 1 || undefined;
      },
      500,
    );
  }
  await pollUntil(
    "the example alert to reach Alertmanager",
    120_000,
    async () =>
      alertmanager.summaries.some((text) => /^demo: \d nodes are up/.test(text)) || undefined,
    500,
  );
  const { providers } = (await provisioned("dashboards")) as {
    providers: { options: { path: string } }[];
  };
  const dashboard = mounted(grafana, `${providers[0]?.options.path}/muninn.json`);
  await assertMonitoringWorks(dashboard, `http://${address}`, urls);
  assert.match(
    await shell(
      folder,
      "redis-cli",
      "-h",
      "127.0.0.1",
      "-p",
      String(redisPort),
      "info",
      "commandstats",
    ),
    /cmdstat_m?get/,
  );
}

async function mockAlertmanager(): Promise<Disposable & { address: string; summaries: string[] }> {
  const summaries: string[] = [];
  const server = createServer((incoming, outgoing) => {
    void json(incoming).then(
      (alerts) => {
        for (const { labels, annotations } of alerts as Record<string, Record<string, string>>[]) {
          summaries.push(`${labels?.["tenant"]}: ${annotations?.["summary"]}`);
        }
        outgoing.end();
      },
      () => outgoing.destroy(),
    );
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    summaries,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}

/** The name that all nodes share. */
async function roundRobin(urls: readonly string[]): Promise<Disposable & { address: string }> {
  let count = 0;
  const server = createServer((incoming, outgoing) => {
    const { method, url, headers } = incoming;
    const onward = request(
      `${urls[count++ % urls.length]}${url}`,
      { method, headers },
      (answer) => {
        answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers));
      },
    );
    incoming.pipe(onward.on("error", () => outgoing.destroy()));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}
