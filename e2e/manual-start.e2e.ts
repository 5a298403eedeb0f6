/** The commands of the pages on security, on settings and on migrating. */
import assert from "node:assert/strict";
import { copyFile, mkdir, readdir, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { parse, stringify } from "yaml";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { blocksOf, runBlock, startBlock } from "./harness/manual.ts";
import { ages, ManualSite } from "./harness/manual-site.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { HOUR_S, HOURS, INSTANCES, writeBlocks } from "./harness/promtool-blocks.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const TLS = join(import.meta.dirname, "../test/testkit/tls");
const WAIT_MS = 120_000;

/** Starts the page's `muninn` command on a free port of loopback. */
async function serve(block: string | undefined, directory: string, stack: AsyncDisposableStack) {
  const port = await freePort();
  const listen = `-server.http-listen-address=127.0.0.1 -server.http-listen-port=${port}`;
  const program = startBlock(block, { directory, replace: { "muninn -": `muninn ${listen} -` } });
  stack.defer(async () => {
    await program.stop();
  });
  await pollUntil("a start", WAIT_MS, () => program.exit ?? program.output.match(/msg=ready/)?.[0]);
  assert.equal(program.exit, undefined, program.output);
  return `127.0.0.1:${port}`;
}

test("credentials and TLS admit the page's Prometheus and operator, and no one else", {
  skip: unlessInstalled("prometheus", "curl"),
}, async () => {
  await using folder = await temporaryFolder("manual-security");
  await using stack = new AsyncDisposableStack();
  const directory = folder.path;
  await copyFile(join(TLS, "server.pem"), join(directory, "server.pem"));
  await copyFile(join(TLS, "server.key.pem"), join(directory, "server.key"));
  const [create, start, check] = blocksOf("operate/security.md", "Turn on credentials and TLS");
  await runBlock(create, { directory });
  const address = await serve(start, directory, stack);
  const options = {
    directory,
    replace: { "muninn-1:8080": address },
    environment: { CURL_CA_BUNDLE: join(TLS, "ca.pem"), no_proxy: "*" },
  };

  const [packaged = "", snippet = ""] = blocksOf(
    "operate/security.md",
    "Turn on credentials and TLS",
    "yaml",
  );
  const [entry] = parse(snippet).remote_write;
  await using _prometheus = await Prometheus.start({
    folder: directory,
    scrapeIntervalMs: 500,
    targets: {},
    remoteWriteUrl: `https://${address}${new URL(entry.url).pathname}`,
    remoteWrite: {
      authorization: entry.authorization,
      tls_config: { ca_file: join(TLS, "ca.pem") },
    },
  });
  await pollUntil(
    "its labels",
    WAIT_MS,
    async () => (await runBlock(check, options)).includes('"job"') || undefined,
    250,
  );
  await writeFile(join(directory, "muninn.yaml"), packaged.replaceAll("/etc/muninn", directory));
  await runBlock("muninn tool config check muninn.yaml", options);

  const [add, revoke, status = ""] = blocksOf("operate/security.md", "Rotate or revoke a token");
  const untilStatus = (token: string, code: string): Promise<boolean> =>
    pollUntil(
      `${code} for ${token}`,
      WAIT_MS,
      async () => {
        const printed = await runBlock(status.replace("grafana.token", token), options);
        return printed.trim() === code || undefined;
      },
      250,
    );
  await runBlock(add, options);
  await untilStatus("grafana.new.token", "200");
  await untilStatus("grafana.token", "200");
  assert.match(await runBlock(revoke, options), /Removed.* grafana .* prometheus .* grafana /s);
  await untilStatus("grafana.token", "401");
  await untilStatus("grafana.new.token", "200");
  for (const token of ["grafana.token", "grafana.new.token"]) {
    assert.equal((await stat(join(directory, token))).mode & 0o777, 0o600);
  }

  await copyFile(join(directory, "prometheus.token"), join(directory, "ops.token"));
  await assert.rejects(runBlock(check, options), /error: 403/);
  await writeFile(join(directory, "ops.token"), "wrong");
  await assert.rejects(runBlock(check, options), /error: 401/);
});

test("the history and other blocks are imported with their external labels", {
  skip: unlessInstalled("promtool"),
}, async () => {
  await using folder = await temporaryFolder("manual-import");
  await using stack = new AsyncDisposableStack();
  const directory = folder.path;
  const startS = await writeBlocks(directory, join(directory, "blocks"));
  const configuration = { global: { external_labels: { cluster: "old" } } };
  await writeFile(join(directory, "prometheus.yml"), stringify(configuration));
  const [start, history] = blocksOf("migrate/from-prometheus.md", "Import the history");
  const [others] = blocksOf("migrate/from-prometheus.md", "Import other blocks");
  const address = await serve(start, directory, stack);
  const replace = {
    "localhost:8080": address,
    "/var/lib/prometheus/metrics2": "blocks",
    "/etc/prometheus/": "",
  };

  const api = new Api(`http://${address}/prometheus`, "team-a");
  const endMs = (startS + HOURS * HOUR_S) * 1000;
  for (const [block, cluster] of [
    [history, "old"],
    [others, "eu-1"],
  ]) {
    const output = await runBlock(block, {
      directory,
      replace,
      environment: { TMPDIR: directory },
    });
    assert.match(output, /The counts match/);
    const query = `sum(count_over_time(temperature{cluster="${cluster}"}[1d]))`;
    assert.deepEqual((await api.instant(query, endMs)).result, [
      { metric: {}, value: [endMs / 1000, String((INSTANCES * HOURS * HOUR_S) / 30)] },
    ]);
  }
});

test("Mimir's configuration is checked, and lists the blocks that were flushed", async () => {
  await using folder = await temporaryFolder("manual-mimir");
  const directory = folder.path;
  const bucket = join(directory, "bucket");
  const write = (name: string, content: object): Promise<void> =>
    writeFile(join(directory, name), stringify(content));
  const storage = { blocks_storage: { backend: "filesystem", filesystem: { dir: bucket } } };
  const [check, list] = blocksOf("migrate/mimir-and-thanos.md", "From Mimir");
  await write("overrides.yaml", { overrides: { "team-a": { ingestion_rate: 50_000 } } });
  await write("mimir.yaml", { ...storage, ingester: { ring: { kvstore: { store: "consul" } } } });
  await assert.rejects(runBlock(check, { directory }), /not stored in Consul.*use memberlist/);
  await write("mimir.yaml", storage);
  await assert.rejects(runBlock(check, { directory }), /cluster\.secret.*http_listen_address/s);
  const own = { cluster: { secret: "none" }, server: { http_listen_address: "127.0.0.1" } };
  await write("mimir.yaml", { ...storage, ...own });
  await runBlock(check, { directory });

  await using muninn = await Muninn.start({
    dataDirectory: join(directory, "data"),
    flags: [`-config.file=${join(directory, "mimir.yaml")}`],
  });
  const samples = [{ timestampMs: Date.now(), value: 1 }];
  await muninn.deliver("team-a", [{ labels: { __name__: "up" }, samples }]);
  await muninn.flush();
  const block = (await readdir(join(bucket, "team-a"))).find((name) => /^\w{26}$/.test(name));
  assert.ok(block !== undefined && (await runBlock(list, { directory })).includes(block));
});

test("moved data is all there, also without the folders that a full disk may lose", async () => {
  await using site = await ManualSite.create();
  await site.fillBucket([[4]]);
  await using first = await site.start();
  await site.push(first, 0);
  const ring = await first.request("/ingester/ring", { headers: { accept: "application/json" } });
  assert.match(ring.body, /"state":"ACTIVE"/);
  assert.match(ring.body, /"safe":false,"verdict":"never"/);
  await first.stop();

  // The test stops and starts the process in place of systemd.
  const moved = site.at("moved");
  await mkdir(site.at("units"));
  const replace = {
    "sudo systemctl": "true",
    "sudo ": "",
    "/data/muninn": moved,
    "/etc/systemd/system": site.at("units"),
  };
  await site.run(blocksOf("operate/settings.md", "Change the port or move the data")[0], replace);
  const [check] = blocksOf("operate/settings.md", "Change a setting");
  assert.match(await site.run(check, replace), /honoured/);
  assert.equal(parse(await readFile(site.at("muninn.yaml"), "utf8")).data_dir, moved);
  await site.run(`rm -r /var/lib/muninn ${moved}/compactor ${moved}/tsdb-sync`);
  await using second = await site.start([], moved);
  assert.deepEqual(await ages(second), { days: [4, 0], warning: "" });
});

test("samples are exported as JSON and from a block", {
  skip: unlessInstalled("curl"),
}, async () => {
  await using site = await ManualSite.create();
  await using muninn = await site.start();
  const timestampMs = Date.now() - 60_000;
  const samples = [{ timestampMs, value: 7 }];
  await muninn.deliver("team-a", [{ labels: { __name__: "up" }, samples }]);
  const json = site.at("up.json");
  await site.run(blocksOf("migrate/export.md", "A few series as JSON")[0], { "up.json": json });
  assert.deepEqual(JSON.parse(await readFile(json, "utf8")).data.result, [
    { metric: { __name__: "up" }, values: [[timestampMs / 1000, "7"]] },
  ]);

  const [write, , dump] = blocksOf("migrate/export.md", "A whole tenant");
  const directory = { "/var/tmp/team-a": site.at("export") };
  await site.run(write, directory);
  const [id = ""] = await readdir(site.at("export"));
  const text = site.at("samples.txt");
  await site.run(dump, { ...directory, "01ARZ3NDEKTSV4RRFFQ69G5FAV": id, "samples.txt": text });
  assert.equal(await readFile(text, "utf8"), `{__name__="up"} 7 ${timestampMs}\n`);
});
