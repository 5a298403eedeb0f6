/** Mimir's keys and flags: each is honoured, not applicable or refused, and nothing else is accepted. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { stringify } from "yaml";
import { whyInert } from "../../src/base/options/option.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { parseCommandLine } from "../../src/config/flags.ts";
import { configFlags, configKeys, lastPart } from "../../src/config/key-table.ts";
import { type Loaded, type LoadResult, loadConfig } from "../../src/config/load.ts";
import { CLASS_ROWS, classOfKey } from "../../src/config/mimir/classes.ts";
import { mimirFlags, mimirKeys } from "../../src/config/mimir/names.ts";
import { printConfig, userLimits } from "../../src/config/print.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { MIMIR_CONFIGS } from "../testkit/corpora.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";

function load(file: string, ...argv: readonly string[]): Promise<LoadResult> {
  return loadConfig({
    argv: ["-config.file=m.yaml", ...argv],
    readFile: async () => file,
    env: {},
  });
}

async function good(file: string, ...argv: readonly string[]): Promise<Loaded> {
  const loaded = await load(file, ...argv);
  assert.ok("config" in loaded, "errors" in loaded ? loaded.errors.join("\n") : "");
  return loaded;
}

async function errorsOf(file: string, ...argv: readonly string[]): Promise<readonly string[]> {
  const loaded = await load(file, ...argv);
  assert.ok("errors" in loaded, `it loads: ${file} ${argv.join(" ")}`);
  return loaded.errors;
}

function yamlOf(values: Iterable<readonly [key: string, value: unknown]>): string {
  const root: Record<string, unknown> = {};
  for (const [key, value] of values) {
    const parts = key.split(".");
    let node = root;
    for (const part of parts.slice(0, -1)) node = (node[part] ??= {}) as Record<string, unknown>;
    node[parts.at(-1) as string] = value;
  }
  return stringify(root);
}

/** One option takes all keys below this one. */
const STRUCTURE = "limits.ruler_alertmanager_client_config.";
const unlisted = [...mimirKeys].filter((key) => configKeys.find(key) === undefined);
const undeclared = unlisted.filter((key) => !key.startsWith(STRUCTURE));

test("every key of Mimir that is not declared is accepted when empty, changes nothing and is listed [slow]", async () => {
  assert.ok(mimirKeys.size > 2300 && mimirFlags.size > 2300);
  const { config, classified } = await good(yamlOf(unlisted.map((key) => [key, ""])));
  assert.deepEqual(config, defaultConfig());
  const listed = classified.filter(({ name }) => `${name}.` !== STRUCTURE);
  assert.deepEqual(listed.map(({ name }) => name).sort(), undeclared.toSorted());
  assert.ok(listed.every((one) => one.class === "not applicable" && one.reason !== ""));
});

test("every flag of Mimir sets an option or has a class, and takes a value if Mimir's does", () => {
  for (const [flag, { isBoolean }] of mimirFlags) {
    const option = configFlags.get(flag)?.option;
    if (option !== undefined) {
      assert.equal(option.kind.bareFlag !== undefined, isBoolean, flag);
      continue;
    }
    const { problems, unhonoured } = parseCommandLine(isBoolean ? [`-${flag}`] : [`-${flag}`, "1"]);
    assert.deepEqual([problems, unhonoured.map(({ name }) => name)], [[], [`-${flag}`]]);
  }
});

test("no row of the table is left over from a key that has been implemented since", () => {
  const values = ["", "true", "false", "x", "consul", "unix", "v1", "v2", "drop"];
  const keys = [...unlisted, "modules"];
  const used = new Set(keys.flatMap((key) => values.map((value) => classOfKey(key, () => value))));
  const unused = CLASS_ROWS.filter((row) => !used.has(row) && row.when?.isExact !== true);
  assert.deepEqual(unused, []);
});

test("ignored settings are listed in one warning; an Alertmanager gets its own", async () => {
  const { warnings } = await good(
    yamlOf([
      ["ruler.rule_path", "/rules"],
      ["alertmanager.data_dir", "/alerts"],
      ["distributor.pool.health_check_ingesters", true],
      ["ingester.ring.kvstore.consul.host", "unused"],
    ]),
    "-usage-stats.enabled=false",
    "-target=all,alertmanager",
  );
  assert.equal(warnings.length, 2);
  assert.match(
    warnings[0] ?? "",
    /has no Alertmanager.*Ignored: alertmanager\.data_dir, -target=alertmanager$/,
  );
  assert.match(
    warnings[1] ?? "",
    /: ruler\.rule_path, distributor\.pool\.health_check_ingesters, ingester\.ring\.kvstore\.consul\.host, -usage-stats\.enabled$/,
  );
});

test("what is unsafe to ignore is refused, by key and by flag, with what to use instead", async () => {
  for (const [key, value, instead] of [
    ["ingester.ring.kvstore.store", "consul", /use memberlist/],
    ["compactor.sharding_ring.kvstore.store", "etcd", /use memberlist/],
    ["store_gateway.sharding_ring.kvstore.store", "multi", /use memberlist/],
    ["blocks_storage.backend", "swift", /use s3/],
    ["common.storage.backend", "swift", /use s3/],
    ["ingest_storage.enabled", "true", /Kafka.*replication_factor/],
    ["memberlist.tls_enabled", "true", /memberlist\.encryption_keys/],
    ["vault.enabled", "yes", /as files/],
  ] as const) {
    const [flag] = [...mimirFlags].find(([, one]) => one.key === key) ?? [];
    const errors = [
      ...(await errorsOf(yamlOf([[key, value]]))),
      ...(await errorsOf("", `-${flag}=${value}`)),
    ];
    assert.deepEqual(
      errors.map((error) => error.split(": ")[1]),
      [key, `-${flag}`],
    );
    for (const error of errors) assert.match(error, instead);
  }
});

test("the same settings are harmless when off, overridden, or about a part that does not run", async () => {
  await good("ingest_storage: {enabled: false, kafka: {address: 'kafka:9092'}}");
  await good("ingest_storage: {enabled: true}", "-ingest-storage.enabled=false");
  await good("ingester: {ring: {kvstore: {store: consul}}}", "-ingester.ring.store=memberlist");
  const noRuler = "-ruler.enabled=false";
  await good("common: {storage: {backend: gcs}}\nblocks_storage: {backend: filesystem}", noRuler);
  await good("ruler_storage: {backend: gcs}\nruler: {ring: {kvstore: {store: etcd}}}", noRuler);
  await good("common: {storage: {backend: swift}}\nblocks_storage: {backend: filesystem}", noRuler);
  await errorsOf("common: {storage: {backend: filesystem}}\nblocks_storage: {backend: swift}");
  await errorsOf(
    "distributor: {ring: {kvstore: {store: etcd}}}",
    "-ingester.ring.store=memberlist",
  );
  await errorsOf("ingest_storage:\n  enabled: ${UNSET:true}", "-config.expand-env");
});

test("Mimir's flags and older keys reach the options that mean the same", async () => {
  const { config, warnings } = await good(
    yamlOf([
      ["querier.query_ingesters_within", "5h"],
      ["distributor.ha_tracker.ha_tracker_failover_timeout", "1m"],
      ["query_scheduler.max_outstanding_requests_per_tenant", 800],
    ]),
    "-server.grpc-listen-port=9096",
    "-store.max-query-length=1d",
    "-common.storage.s3.max-connections-per-host=7",
    "-distributor.ring.store=inmemory",
  );
  assert.deepEqual(warnings, []);
  assert.equal(config.limits.queryIngestersWithinMs, 5 * 3_600_000);
  assert.equal(config.limits.haTrackerFailoverTimeoutMs, 60_000);
  assert.equal(config.queryFrontend.maxOutstandingPerTenant, 800);
  assert.equal(config.server.rpcListenPort, 9096);
  assert.equal(config.limits.maxPartialQueryLengthMs, 86_400_000);
  assert.equal(config.storage.s3.http.maxConnectionsPerHost, 7);
  assert.equal(config.ring.store, "inmemory");
});

test("values as Mimir's parser and its /config page write them", async () => {
  const { config } = await good(
    `multitenancy_enabled: no
limits: {ingestion_rate: 1_000_000, blocked_queries: [{pattern: up, note: slow}]}
distributor: {max_recv_msg_size: 1.048576e+07, ring: {heartbeat_period: 0s}}
memberlist: {bind_addr: []}
server:
  http_listen_port: \${UNSET:}`,
    "-config.expand-env",
  );
  assert.equal(config.auth.multitenancyEnabled, false);
  assert.equal(config.limits.ingestionRate, 1e6);
  assert.equal(config.limits.blockedQueries[0]?.pattern, "up");
  assert.equal(config.distributor.maxRecvMsgSizeBytes, 10 << 20);
  const { distributorRing, memberlist, server } = defaultConfig();
  assert.deepEqual(
    [config.distributorRing, config.memberlist, config.server],
    [distributorRing, memberlist, server],
  );
});

test("of different ring stores the ingester ring's decides", async () => {
  const store = async (...stores: (readonly [string, string])[]): Promise<string> =>
    (await good(yamlOf(stores.map(([ring, name]) => [`${ring}.kvstore.store`, name])))).config.ring
      .store;
  const gossiping = ["distributor.ring", "memberlist"] as const;
  assert.equal(await store(gossiping, ["ingester.ring", "inmemory"]), "inmemory");
  assert.equal(await store(gossiping, ["querier.ring", "inmemory"]), "memberlist");
});

test("a misspelt name is an error in every section, with a suggestion only if one is close", async () => {
  assert.deepEqual(
    await errorsOf(
      "ruler: {rule_pth: x}\nlimits: {max_global_cardinality: 1}\nquerier: {workers: 1}\ntracing: 1",
      "-usage-stats.enabeld",
      "-ingester.ring.flush-period=1",
    ),
    [
      "command line: -usage-stats.enabeld: unknown flag; did you mean -usage-stats.enabled?",
      "command line: -ingester.ring.flush-period: unknown flag",
      "m.yaml:1:9: ruler.rule_pth: unknown key; did you mean ruler.rule_path?",
      "m.yaml:2:10: limits.max_global_cardinality: unknown key",
      "m.yaml:3:11: querier.workers: unknown key",
      "m.yaml:4:1: tracing: unknown key",
    ],
  );
});

test("targets", async () => {
  const targets = async (...argv: string[]) => (await good("", ...argv)).config.target;
  assert.deepEqual(await targets("-target=write"), ["distributor", "ingester"]);
  assert.deepEqual(await targets("-target=read,querier"), ["query-frontend", "querier"]);
  assert.deepEqual(await targets("-target=backend", "-target=ruler"), [
    "store-gateway",
    "compactor",
    "ruler",
  ]);
  const idle = await good("target: query-scheduler");
  assert.deepEqual(idle.config.target, []);
  assert.match(idle.warnings.join(), /Ignored: target=query-scheduler$/);
});

test("a file that moves only tsdb.dir moves a new write-ahead log too, and an existing one stays", async () => {
  const walOf = async (existing: string, ...flags: string[]): Promise<string[]> => {
    const disk = new MemoryFileSystem();
    await disk.makeDirectory(existing);
    const argv = ["-blocks-storage.tsdb.dir=/data/tsdb", ...flags];
    const realPath = async (path: string): Promise<string> => path;
    const loaded = await loadConfig({ argv, readFile: async () => "", env: {}, disk, realPath });
    assert.ok("config" in loaded);
    return [loaded.config.ingester.wal.dir, ...loaded.warnings];
  };
  assert.deepEqual(await walOf("/data"), ["/data/tsdb/~wal"]);
  assert.deepEqual(await walOf("/data", "-data-dir=/data"), ["/data/wal"]);
  assert.deepEqual(await walOf("/data/tsdb/~wal", "-data-dir=/data"), ["/data/tsdb/~wal"]);
  assert.match(
    (await walOf("./data/wal")).join(),
    /^\.\/data\/wal,.*move it to \/data\/tsdb\/~wal$/,
  );
});

test("with a storage prefix the bucket's directory may hold the others", async () => {
  const file = "data_dir: /data\ncommon: {storage: {filesystem: {dir: /data}}}";
  await good(file, "-blocks-storage.storage-prefix=blocks");
  assert.match((await errorsOf(file, "-blocks-storage.storage-prefix=wal")).join(), /overlaps/);
});

test("an option that another one switches off warns", async () => {
  for (const [argv, needed] of [
    [
      [
        "-common.storage.s3.bucket-name=b",
        "-common.storage.s3.endpoint=e",
        "-blocks-storage.backend=filesystem",
      ],
      "-blocks-storage.backend=s3",
    ],
    [
      ["-query-frontend.results-cache.redis.endpoint=r:1"],
      "-query-frontend.results-cache.backend=redis",
    ],
    [["-memberlist.join=a", "-ingester.ring.store=inmemory"], "-ingester.ring.store=memberlist"],
  ] as const) {
    const warned = async (...more: string[]): Promise<string[]> =>
      (await good("", ...argv, ...more)).warnings
        .filter((warning) => warning.includes("has no effect unless"))
        .map((warning) => warning.split(": ")[1] ?? "");
    assert.deepEqual(await warned(), [argv[0].split("=")[0]]);
    assert.deepEqual(await warned(needed), []);
  }
});

test("a cluster that forgets departures before their samples are old gets a warning", async () => {
  const warned = async (timeout: string): Promise<boolean> => {
    const flags = ["-memberlist.join=a", `-memberlist.left-ingesters-timeout=${timeout}`];
    return (await good("", ...flags)).warnings.some((text) => text.includes("is shorter than"));
  };
  assert.deepEqual([await warned("5m"), await warned("13h")], [true, false]);
});

test("options without effect are marked wherever they are shown", () => {
  const inert = placedOptions
    .filter(({ option }) => whyInert(option) !== undefined)
    .map(({ option }) => option.yaml);
  const marked = printConfig(defaultConfig(), "full").matchAll(/(\w+): .* # no effect$/gm);
  assert.deepEqual(
    [...marked].map(([, key]) => key),
    inert.map(lastPart),
  );
  assert.deepEqual(
    userLimits(defaultConfig().limits)["limits_without_effect"],
    inert.filter((key) => key.startsWith("limits.")).map(lastPart),
  );
});

test("names from Mimir's builds between releases are accepted", async () => {
  await good(`
common: { instrument_ref_leaks: { percentage: 1 } }
blocks_storage:
  tsdb: { otel_persist_resource_attributes: true }
  bucket_store: { index_header_lazy_loading_concurrency: 4 }
`);
  await good("", "-common.instrument-reference-leaks.percentage=1");
});

test("a relabel rule keeps text that looks like a number as it is written", async () => {
  const { config } = await good(`
limits:
  metric_relabel_configs:
    - { action: drop, source_labels: [le], regex: 1.0 }
    - { target_label: a, <<: { regex: True, replacement: 007, separator: 0x10 } }
    - { action: hashmod, target_label: b, modulus: 0x10, replacement: }
`);
  assert.deepEqual(config.limits.metricRelabelConfigs, [
    { action: "drop", source_labels: ["le"], regex: "1.0" },
    { target_label: "a", regex: "True", replacement: "007", separator: "0x10" },
    { action: "hashmod", target_label: "b", modulus: 16, replacement: "" },
  ]);
});

test("public files load, unless they need Consul or leave the bucket unnamed [slow]", {
  skip: MIMIR_CONFIGS.skip,
}, async () => {
  const names = readdirSync(MIMIR_CONFIGS.folder).filter((name) => name.endsWith(".yaml"));
  assert.notEqual(names.length, 0);
  for (const name of names) {
    const text = readFileSync(join(MIMIR_CONFIGS.folder, name), "utf8");
    if (/^\s*store: consul/m.test(text)) {
      assert.match((await errorsOf(text)).join(), /use memberlist/, name);
    } else if (/backend: s3/.test(text) && !/bucket_name/.test(text)) {
      assert.match((await errorsOf(text)).join(), /bucket_name: must be set/, name);
      await good(text, "-target=querier", "-blocks-storage.backend=filesystem");
    } else await good(text, "-config.expand-env");
  }
});
