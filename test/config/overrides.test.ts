import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Registry } from "prom-client";
import { parse } from "yaml";
import { loadConfig } from "../../src/config/load.ts";
import { Overrides } from "../../src/config/overrides.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

function warnings({ lines }: MemoryLogger): string[] {
  return lines
    .filter(({ level }) => level === "warn")
    .map(({ fields, message }) => `${message} ${JSON.stringify(fields)}`);
}

async function setUp(files: Readonly<Record<string, string>>, argv: readonly string[] = []) {
  const fileSystem = new MemoryFileSystem();
  const write = (path: string, text: string) =>
    fileSystem.writeFileAtomic(path, new TextEncoder().encode(text));
  for (const [path, text] of Object.entries(files)) await write(path, text);
  const loaded = await loadConfig({
    argv: [`-runtime-config.file=${Object.keys(files).join(",")}`, ...argv],
    readFile: async () => "",
    env: {},
  });
  assert.ok("config" in loaded);
  const clock = new TestClock();
  const logger = new MemoryLogger();
  const registry = new Registry();
  const overrides = new Overrides(loaded.config, { clock, fileSystem, logger, registry });
  const metric = async (name: string, labels: Record<string, string> = {}) => {
    const { values = [] } = (await registry.getSingleMetric(name)?.get()) ?? {};
    return values.find((entry) =>
      Object.entries(labels).every(([key, value]) => entry.labels[key] === value),
    )?.value;
  };
  return { overrides, clock, logger, registry, fileSystem, write, metric, config: loaded.config };
}

const teamA = "overrides:\n  team-a:\n    ingestion_rate: 5\n";

test("a tenant's override replaces single fields; others have the defaults", async () => {
  const { overrides, config } = await setUp({ "r.yaml": teamA }, [
    "-querier.max-query-lookback=1d",
  ]);
  await overrides.start();
  const limits = overrides.forTenant("team-a");
  assert.equal(limits.ingestionRate, 5);
  assert.equal(limits.ingestionBurstSize, -1);
  assert.equal(limits.maxQueryLookbackMs, 86_400_000);
  assert.equal(overrides.forTenant("someone"), config.limits);
  assert.ok(Object.isFrozen(limits));
  await overrides.stop();
});

test("a change is in force after the reload period; the version grows only if a limit changed", async () => {
  const { overrides, clock, write, config } = await setUp({ "r.yaml": teamA });
  await overrides.start();
  const { version } = overrides;

  await write("r.yaml", `# a comment\n${teamA}`);
  await clock.advance(config.runtimeConfig.reloadPeriodMs);
  assert.equal(overrides.version, version);

  await write("r.yaml", teamA.replace("5", "6"));
  await clock.advance(config.runtimeConfig.reloadPeriodMs - 1);
  assert.equal(overrides.forTenant("team-a").ingestionRate, 5);
  await clock.advance(1);
  assert.equal(overrides.forTenant("team-a").ingestionRate, 6);
  assert.equal(overrides.version, version + 1);

  await write("r.yaml", "overrides: {}\n");
  await clock.advance(20_000);
  assert.equal(overrides.forTenant("team-a").ingestionRate, -1);
  assert.equal(overrides.version, version + 2);

  await overrides.stop();
  assert.equal(clock.timersWaiting, 0);
});

test("the digest of shard sizes changes with them alone", async () => {
  const { overrides, write } = await setUp({ "r.yaml": "overrides: {}\n" });
  await overrides.start();
  const none = overrides.shardSizesDigest;
  await write("r.yaml", teamA);
  await overrides.reload();
  assert.equal(overrides.shardSizesDigest, none);
  await write("r.yaml", `${teamA}    ingestion_tenant_shard_size: 3\n`);
  await overrides.reload();
  assert.notEqual(overrides.shardSizesDigest, none);
  await overrides.stop();
  const other = await setUp({ "r.yaml": teamA }, ["-distributor.ingestion-tenant-shard-size=3"]);
  assert.notEqual(other.overrides.shardSizesDigest, none);
});

test("a bad file: old limits, one warning for each change, metric 0, the error on the page; then well again", async () => {
  const { overrides, clock, logger, write, metric } = await setUp({ "r.yaml": teamA });
  await overrides.start();
  const { version, sha256 } = overrides.status();
  assert.equal(await metric("cortex_runtime_config_last_reload_successful"), 1);

  await write("r.yaml", "overrides:\n  team-a:\n    ingestion_rat: 7\n");
  await clock.advance(30_000);
  assert.equal(overrides.forTenant("team-a").ingestionRate, 5);
  assert.equal(overrides.version, version);
  assert.equal(await metric("cortex_runtime_config_last_reload_successful"), 0);
  assert.equal(await metric("cortex_runtime_config_hash", { sha256: sha256 ?? "" }), 1);
  const said =
    "r.yaml:3:5: overrides.team-a.ingestion_rat: unknown key; did you mean overrides.team-a.ingestion_rate?";
  assert.deepEqual(overrides.status().errors, [said]);
  assert.ok(overrides.page("full").includes(`#   ${said}\n`));
  assert.equal(warnings(logger).length, 1, "three readings, one warning");
  assert.ok(warnings(logger)[0]?.includes(said));

  await write("r.yaml", "overrides: [");
  await clock.advance(20_000);
  assert.equal(warnings(logger).length, 2);
  assert.equal(overrides.forTenant("team-a").ingestionRate, 5);

  await write("r.yaml", teamA);
  await clock.advance(10_000);
  assert.equal(await metric("cortex_runtime_config_last_reload_successful"), 1);
  assert.deepEqual(overrides.status().errors, []);
  assert.equal(overrides.version, version, "the same limits as all the time");
  assert.doesNotMatch(overrides.page("full"), /failed/);
  await overrides.stop();
});

test("a file that vanishes is a bad file", async () => {
  const { overrides, clock, logger, fileSystem } = await setUp({ "r.yaml": teamA });
  await overrides.start();
  await fileSystem.remove("r.yaml");
  await clock.advance(10_000);
  assert.equal(overrides.forTenant("team-a").ingestionRate, 5);
  assert.equal(warnings(logger).length, 1);
  await overrides.stop();
});

test("a bad file at the start ends it", async () => {
  const { overrides, clock } = await setUp({ "r.yaml": "overrides: {a: {ingestion_rate: x}}" });
  await assert.rejects(
    overrides.start(),
    /r\.yaml:1:33: overrides\.a\.ingestion_rate: "x" is not a number/,
  );
  assert.equal(clock.timersWaiting, 0);
});

test("of several files the later wins key by key, and any mistake in one leaves all as they were", async () => {
  const { overrides, clock, write } = await setUp({
    "a.yaml":
      "overrides: {t: {ingestion_rate: 1, max_global_series_per_user: 2}, u: {ingestion_rate: 3}}",
    "b.yaml": "overrides: {t: {ingestion_rate: 4}}",
  });
  await overrides.start();
  assert.equal(overrides.forTenant("t").ingestionRate, 4);
  assert.equal(overrides.forTenant("t").maxGlobalSeriesPerUser, 2);
  assert.equal(overrides.forTenant("u").ingestionRate, 3);

  await write("a.yaml", "overrides: {t: {ingestion_rate: 9, max_global_series_per_user: 9}}");
  await write("b.yaml", "nonsense: 1");
  await clock.advance(10_000);
  assert.equal(overrides.forTenant("t").maxGlobalSeriesPerUser, 2);
  await overrides.stop();
});

test("impossible limits of one tenant are refused like a typing mistake", async () => {
  const { overrides } = await setUp({
    "r.yaml": "overrides:\n  a: {}\n  b:\n    ingestion_burst_factor: 0.5\n",
  });
  await assert.rejects(
    overrides.start(),
    /r\.yaml:3:3: overrides\.b\.ingestion_burst_factor: 0\.5 must be 0/,
  );
});

test("top-level keys are checked", async () => {
  const { overrides } = await setUp({ "r.yaml": "override: {a: {}}" });
  await assert.rejects(
    overrides.start(),
    /r\.yaml:1:1: override: unknown key; did you mean overrides\?/,
  );
});

test("instance limits change too", async () => {
  const { overrides, clock, write } = await setUp({
    "r.yaml":
      "ingester_limits: {max_series: 7}\ndistributor_limits: {max_inflight_push_requests: 3}",
  });
  await overrides.start();
  assert.equal(overrides.instanceLimits.ingester.maxSeries, 7);
  assert.equal(overrides.instanceLimits.ingester.maxInflightPushRequests, 30_000);
  assert.equal(overrides.instanceLimits.distributor.maxInflightPushRequests, 3);
  const { version } = overrides;
  await write("r.yaml", "ingester_limits: {max_series: 8}");
  await clock.advance(20_000);
  assert.equal(overrides.instanceLimits.ingester.maxSeries, 8);
  assert.equal(overrides.instanceLimits.distributor.maxInflightPushRequests, 2000);
  assert.equal(overrides.version, version + 1);
  await overrides.stop();
});

test("without files there is nothing to read and all have the defaults", async () => {
  const { overrides, clock, config } = await setUp({});
  await overrides.start();
  assert.equal(clock.timersWaiting, 0);
  assert.equal(overrides.forTenant("a"), config.limits);
  assert.match(overrides.page("full"), /^# files: none/);
});

test("the page is YAML of all limits, or with diff of the overridden ones", async () => {
  const { overrides } = await setUp({ "r.yaml": teamA });
  await overrides.start();
  assert.deepEqual(parse(overrides.page("diff")), {
    overrides: { "team-a": { ingestion_rate: 5 } },
  });
  const full = parse(overrides.page("full")) as {
    overrides: Record<string, Record<string, unknown>>;
  };
  assert.equal(full.overrides["team-a"]?.["ingestion_rate"], 5);
  assert.equal(full.overrides["team-a"]?.["out_of_order_time_window"], "14d");
  await overrides.stop();
});

test("metrics: hash as sha256sum prints it, defaults, overrides of tenants that have some", async () => {
  const { overrides, clock, write, metric } = await setUp({ "r.yaml": teamA });
  await overrides.start();
  const sha256 = createHash("sha256").update(teamA).digest("hex");
  assert.equal(await metric("cortex_runtime_config_hash", { sha256 }), 1);
  const rate = { limit_name: "ingestion_rate" };
  assert.equal(await metric("cortex_limits_defaults", rate), -1);
  assert.equal(await metric("cortex_limits_overrides", { ...rate, user: "team-a" }), 5);
  assert.equal(await metric("cortex_limits_overrides", { ...rate, user: "someone" }), undefined);

  await write("r.yaml", "overrides: {}\n");
  await clock.advance(20_000);
  assert.equal(await metric("cortex_runtime_config_hash", { sha256 }), undefined);
  assert.equal(await metric("cortex_limits_overrides", { ...rate, user: "team-a" }), undefined);
  await overrides.stop();
});

test("the examples in config/ load", async () => {
  const example = (name: string) =>
    readFileSync(join(import.meta.dirname, "../../config", name), "utf8");
  const { overrides } = await setUp({ "r.yaml": example("runtime-overrides.yaml") });
  await overrides.start();
  assert.equal(overrides.forTenant("team-b").ingestionRate, 100_000);
  assert.equal(overrides.forTenant("team-b").outOfOrderTimeWindowMs, 30 * 86_400_000);
  await overrides.stop();
  for (const name of ["muninn.yaml", "single-tenant.yaml"]) {
    const loaded = await loadConfig({
      argv: [`-config.file=${name}`, "-config.expand-env"],
      readFile: async () => example(name),
      env: {},
    });
    assert.ok("config" in loaded, "errors" in loaded ? loaded.errors.join("\n") : "");
    assert.deepEqual(loaded.warnings, []);
  }
});

const twoTenants =
  "# Limits\noverrides:\n  a:\n    ingestion_rate: 5000\n  b:\n    query_replica_labels:\n      - x\n      - y\n";

test("a file that is cut at any byte while it is rewritten changes no limit", async () => {
  const { overrides, clock, write } = await setUp({ "r.yaml": twoTenants });
  await overrides.start();
  const { version } = overrides;
  for (let length = 0; length < twoTenants.length; length++) {
    await write("r.yaml", twoTenants.slice(0, length));
    await clock.advance(10_000);
    assert.equal(overrides.version, version, JSON.stringify(twoTenants.slice(0, length)));
  }
  // The new text differs before the place where it is cut.
  const changed = twoTenants.replace("5000", "7000");
  for (const cut of ["000", "  b:", "y\n"]) {
    await write("r.yaml", changed.slice(0, changed.indexOf(cut)));
    await clock.advance(10_000);
    assert.equal(overrides.version, version, cut);
  }
  await write("r.yaml", changed);
  await clock.advance(10_000);
  assert.equal(overrides.forTenant("a").ingestionRate, 7000);
  await overrides.stop();
});

test("a removal takes effect once the file has stayed the same for five seconds", async () => {
  const { overrides, clock, write } = await setUp({ "r.yaml": twoTenants }, [
    "-runtime-config.reload-period=1s",
  ]);
  await overrides.start();
  await write("r.yaml", twoTenants.slice(0, twoTenants.indexOf("  b:")));
  await clock.advance(5_000);
  assert.deepEqual(overrides.forTenant("b").queryReplicaLabels, ["x", "y"]);
  assert.match(overrides.page("diff"), /^# a change is held back/m);
  assert.match(overrides.pauseReason ?? "", /held back/);
  await clock.advance(1_000);
  assert.equal(overrides.pauseReason, undefined);
  assert.deepEqual(overrides.forTenant("b").queryReplicaLabels, []);
  assert.doesNotMatch(overrides.page("diff"), /held back/);
  await overrides.stop();
});

test("an emptied file keeps the overrides and is reported; one that was empty at start is fine", async () => {
  const { overrides, clock, write, metric } = await setUp({ "r.yaml": teamA, "empty.yaml": "" });
  await overrides.start();
  await write("r.yaml", teamA.replace("5", "6"));
  await clock.advance(10_000);
  assert.deepEqual(overrides.status().errors, []);
  await write("r.yaml", "\n");
  await clock.advance(600_000);
  assert.equal(overrides.forTenant("team-a").ingestionRate, 6);
  assert.equal(await metric("cortex_runtime_config_last_reload_successful"), 0);
  assert.deepEqual(overrides.status().errors, [
    'r.yaml: the file is empty; to remove all overrides write "overrides: {}"',
  ]);
  await overrides.stop();
});

test("limits pause deletion while a file is empty or its reload fails", async () => {
  const { overrides, clock, write } = await setUp({ "r.yaml": "" });
  await overrides.start();
  assert.match(overrides.pauseReason ?? "", /r.yaml is empty/);
  for (const [text, pauseReason] of [
    ["# overrides follow\n", /r.yaml is empty/],
    ["overrides:\n", /r.yaml is empty/],
    ["overrides: {}\n", /^$/],
    ["overrides: [\n", /failed to reload: r.yaml/],
    ["overrides:\n  a:\n", /^r.yaml:2:3: overrides.a has no value/],
    ["overrides:\n  a:\n    # ingestion_rate:\n", /overrides.a has no value/],
    ["overrides:\n  a:\n    <<:\n", /failed to reload: .*<<: must be a mapping/],
    ["overrides:\n  a:\n    <<: long\n  b: {}\n", /failed to reload: .*<<: must be a mapping/],
    ["overrides:\n  a: &long {}\n  b:\n    <<: *long\n", /^$/],
    ["overrides:\ningester_limits: {}\n", /: overrides has no value/],
    ["overrides:\n  a:\n    <<: [long]\n", /failed to reload: .*<<: must be a mapping/],
    ["overrides:\n  a:\n    <<:\n      - ", /failed to reload: .*<<: must be a mapping/],
    ["overrides:\n  a: &long {}\n  b:\n    <<: [*long]\n", /^$/],
    ["overrides:\n  a: &long\n", /overrides.a has no value/],
    ["overrides:\n  a:\n  b: {}\n", /^$/],
    ["ingester_limits:\n  max_series: 5\noverrides:\n", /: overrides has no value/],
    ["overrides:\n  a:\n    ingestion_rate:", /overrides.a.ingestion_rate has no value/],
    ["overrides:\n  a:\n    compactor_retention_raw: null\n", /^$/],
    [
      "overrides:\n  a:\n    compactor_retention_raw:\n",
      /^r.yaml:3:5: overrides.a.compactor_retention_raw has no value/,
    ],
    [teamA, /^$/],
  ] as const) {
    await write("r.yaml", text);
    await clock.advance(60_000);
    assert.match(overrides.pauseReason ?? "", pauseReason);
  }
  await overrides.stop();
});

test("overrides without effect are logged once and not shown as in force", async () => {
  const text = `${teamA}    max_active_series_per_user: 7
    alertmanager_max_alerts_count: 1
    subquery_spin_off_enabled: true
    max_query_length: 2d
multi_kv_config: {primary: memberlist}
`;
  const { overrides, clock, logger, write, metric } = await setUp({ "r.yaml": text });
  await overrides.start();
  await write("r.yaml", text.replace("5", "6"));
  await clock.advance(10_000);
  const [inert, rules, ignored, ...others] = warnings(logger);
  assert.match(
    inert ?? "",
    /"active series limit": overrides\.team-a\.max_active_series_per_user \(r\.yaml:4/,
  );
  assert.match(rules ?? "", /has no Alertmanager.*team-a\.alertmanager_max_alerts_count/);
  assert.match(ignored ?? "", /: overrides\.team-a\.subquery_spin_off_enabled, multi_kv_config/);
  assert.deepEqual(others, []);
  assert.deepEqual(parse(overrides.page("diff")), {
    overrides: { "team-a": { ingestion_rate: 6, max_partial_query_length: "2d" } },
  });
  assert.match(overrides.page("diff"), /^# warning: .*max_active_series_per_user/m);
  assert.match(overrides.page("full"), /^ +max_active_series_per_user: 0 # no effect$/m);
  const labels = { user: "team-a", limit_name: "ruler_max_rules_per_rule_group" };
  assert.equal(await metric("cortex_limits_overrides", labels), 0);
  await overrides.stop();
});

test("an override that is unsafe to ignore is refused", async () => {
  const { overrides } = await setUp({
    "r.yaml": "overrides: {a: {blocked_requests: [{path: /}]}}",
  });
  await assert.rejects(overrides.start(), /overrides\.a\.blocked_requests: .*use blocked_queries/);
});

test("accept_ha_samples in an override warns where a distributor has no HA tracker", async () => {
  const warned = async (...argv: string[]): Promise<string> => {
    const files = { "r.yaml": "overrides: {a: {accept_ha_samples: true}}" };
    const { overrides, logger } = await setUp(files, argv);
    await overrides.start();
    await overrides.stop();
    return warnings(logger).join();
  };
  const off = "-distributor.ha-tracker.enable=false";
  assert.match(await warned(off), /overrides\.a\.accept_ha_samples: has no effect unless/);
  assert.equal(await warned(), "");
  assert.equal(await warned(off, "-target=ingester"), "");
});

test("a requested reload that removes a setting applies once the file has settled, long before the period", async () => {
  const { overrides, clock, write } = await setUp(
    { "r.yaml": `${teamA}    ingestion_burst_size: 7\n` },
    ["-runtime-config.reload-period=1h"],
  );
  await overrides.start();
  await write("r.yaml", teamA);
  await overrides.reloadOnRequest();
  assert.equal(overrides.forTenant("team-a").ingestionBurstSize, 7);
  await clock.advance(6000);
  assert.equal(overrides.forTenant("team-a").ingestionBurstSize, -1);
  await overrides.stop();
});

test("a 0 that does not mean unlimited takes effect, with a warning wherever it is set", async () => {
  const { overrides, write, logger } = await setUp({ "r.yaml": teamA });
  await overrides.start();
  const keys =
    "ingestion_rate ingestion_burst_size creation_grace_period max_global_exemplars_per_user".split(
      " ",
    );
  const zeros = `{${keys.map((key) => `${key}: 0`).join(", ")}}`;
  await write("r.yaml", `overrides: {team-a: ${zeros}}\n`);
  await overrides.reload();
  assert.equal(overrides.forTenant("team-a").ingestionRate, 0);
  const load = async (...argv: string[]): Promise<string> => {
    const loaded = await loadConfig({ argv, readFile: async () => `limits: ${zeros}`, env: {} });
    return "config" in loaded ? loaded.warnings.join("\n") : assert.fail(loaded.errors.join());
  };
  for (const text of [JSON.stringify(logger.lines), await load("-config.file=m.yaml")]) {
    for (const key of keys) assert.match(text, new RegExp(`${key}: 0 does not mean unlimited`));
  }
  assert.match(await load("-distributor.ingestion-rate-limit=0"), /0 does not mean unlimited/);
  await overrides.stop();
});

test("a size without a unit and a misspelt function in an override are warned of", async () => {
  const { overrides, logger } = await setUp({
    "r.yaml": `${teamA}    max_fetched_chunk_bytes_per_query: 512
    enabled_promql_experimental_functions: limitK
`,
  });
  await overrides.start();
  const text = JSON.stringify(logger.lines);
  assert.match(text, /team-a.max_fetched_chunk_bytes_per_query: 512 has no unit/);
  assert.match(text, /team-a.enabled_promql_experimental_functions: .*did you mean limitk/);
  await overrides.stop();
});
