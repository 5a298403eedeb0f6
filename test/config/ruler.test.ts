import assert from "node:assert/strict";
import { test } from "node:test";
import { notifierOptions } from "../../src/app/ruler-options.ts";
import { ruleBucketOptions, ruleFolderIn, s3Options } from "../../src/bucket/open-bucket.ts";
import { isClusterMember } from "../../src/config/cluster-checks.ts";
import { type Loaded, loadConfig } from "../../src/config/load.ts";
import { printConfig } from "../../src/config/print.ts";
import { S3Requests } from "../../src/objstore/s3/requests.ts";
import { notifierConfigProblems } from "../../src/ruler/notify/config.ts";

async function load(file: string, ...flags: readonly string[]): Promise<Loaded> {
  const argv = ["-config.file=m.yaml", "-config.expand-env", ...flags];
  const loaded = await loadConfig({
    argv,
    readFile: async () => file,
    env: { PASSWORD: "hunter2" },
  });
  assert.ok("config" in loaded, "errors" in loaded ? loaded.errors.join("\n") : "");
  return loaded;
}

test("ruler settings that cannot be honoured are refused by name", async () => {
  for (const [file, name] of [
    ["ruler_storage: {backend: gcs}", "ruler_storage.gcs.bucket_name"],
    ["ruler_storage: {backend: s3}", "ruler_storage.s3.bucket_name"],
    ["ruler_storage: {backend: swift}", "ruler_storage.backend"],
    ["ruler_storage: {backend: local}", "ruler_storage.local.directory"],
    ["ruler_storage: {backend: s3, s3: {bucket_name: b}}", "ruler_storage.s3.endpoint"],
    [
      "common: {storage: {backend: swift}}\nblocks_storage: {backend: filesystem}",
      "ruler_storage.backend",
    ],
    ["ruler: {evaluation_interval: soon}", "ruler.evaluation_interval"],
    ["ruler: {external_url: {a: b}}", "ruler.external_url"],
    ["ruler: {external_url: muninn.example}", "ruler.external_url"],
    ["ruler: {alertmanager_url: 'alertmanager:9093'}", "ruler.alertmanager_url"],
    ["ruler: {alertmanager_client: {tls_cert_path: c}}", "ruler.alertmanager_client"],
    ["limits: {ruler_tenant_shard_size: all}", "limits.ruler_tenant_shard_size"],
    [
      "limits: {ruler_alertmanager_client_config: {tls_enabled: maybe}}",
      "limits.ruler_alertmanager_client_config.tls_enabled",
    ],
    [
      "limits: {ruler_alertmanager_client_config: {alertmanager_url: b}}",
      "limits.ruler_alertmanager_client_config",
    ],
    ["ruler: {ring: {heartbeat_period: 2m}}", "ruler.ring.heartbeat_timeout"],
  ] as const) {
    await assert.rejects(load(file), (error: Error) => error.message.includes(`: ${name}: `), file);
  }
  const { config } = await load(
    "ruler: {rule_path: /r, ring: {kvstore: {store: etcd}}, query_frontend: {address: q:9095}}",
  );
  assert.equal(config.ruler.enabled, true);
});

test("an S3 error of rule storage names the settings that it uses", async () => {
  const blocks = "blocks_storage: {backend: s3, s3: {endpoint: e, bucket_name: b}}\n";
  const own = "ruler_storage: {backend: s3, s3: {endpoint: e, bucket_name: r}}";
  for (const [file, expected] of [
    [blocks, /check blocks_storage\.s3\.bucket_name/],
    [blocks + own, /check ruler_storage\.s3\.bucket_name/],
  ] as const) {
    const { config } = await load(file);
    const options = s3Options(ruleBucketOptions(config), { forTenant: () => config.limits });
    // Explaining an error needs no connection.
    const requests = new S3Requests("bucket", options, undefined as never, undefined as never);
    const error = Object.assign(new Error("none"), { name: "NoSuchBucket", $metadata: {} });
    assert.match(String(requests.explained("listing", error)), expected);
  }
});

test("rule storage inherits from common.storage, and is otherwise the bucket of the blocks", async () => {
  const placeOf = async (file: string) => {
    const { backend, s3, filesystem, storagePrefix } = ruleBucketOptions((await load(file)).config);
    return [backend === "s3" ? `${s3.endpoint}/${s3.bucketName}` : filesystem.dir, storagePrefix];
  };
  const common = "common: {storage: {backend: s3, s3: {endpoint: e}}}\n";
  const blocks = "blocks_storage: {storage_prefix: blocks, s3: {bucket_name: b}}\n";
  assert.deepEqual(await placeOf("data_dir: /d"), ["/d/blocks", ""]);
  assert.deepEqual(await placeOf("ruler_storage: {filesystem: {dir: /r}}"), ["/r", ""]);
  assert.deepEqual(await placeOf(common + blocks), ["e/b", "blocks"]);
  assert.deepEqual(await placeOf(`${common + blocks}ruler_storage: {s3: {bucket_name: r}}`), [
    "e/r",
    "",
  ]);
});

test("the folder of rule storage inside the bucket of the blocks is known", async () => {
  const folderOf = async (rules: string) => {
    const { config } = await load(
      `blocks_storage: {filesystem: {dir: /b}}\nruler_storage: ${rules}`,
    );
    return ruleFolderIn(config.storage, config.rulerStorage);
  };
  assert.equal(await folderOf("{filesystem: {dir: /b/ruler/x}}"), "ruler");
  assert.equal(await folderOf("{storage_prefix: mine}"), "mine");
  assert.equal(await folderOf("{backend: local, local: {directory: /b/files/}}"), "files");
});

test("the limit overrides the Alertmanager settings of the process, and secrets are not printed", async () => {
  const { config } = await load(
    `limits:\n  ruler_alertmanager_client_config:\n    alertmanager_url: http://b\n    basic_auth_password: \${PASSWORD}`,
    "-ruler.alertmanager-url=http://me:hunter2@a",
    "-ruler.alertmanager-client.basic-auth-username=me",
  );
  const limits = { forTenant: () => config.limits, version: 1 };
  const { alertmanagerUrl, client } = notifierOptions(config, limits).tenantConfig("t");
  assert.deepEqual(
    [alertmanagerUrl, client.basicAuthUsername, client.basicAuthPassword],
    ["http://b", "", "hunter2"],
  );
  assert.doesNotMatch(printConfig(config, "full"), /hunter2/);
});

async function tenantClient(overrides: string) {
  const flags = ["url=http://a", "client.basic-auth-username=me", "client.basic-auth-password=pw"];
  const { config } = await load("", ...flags.map((one) => `-ruler.alertmanager-${one}`));
  const own = await load(`limits: {ruler_alertmanager_client_config: ${overrides}}`);
  const limits = { forTenant: () => own.config.limits, version: 1 };
  return notifierOptions(config, limits).tenantConfig("t");
}

test("a tenant's way to authenticate replaces that of the process", async () => {
  for (const own of [
    "{bearer_token: x}",
    "{oauth2: {client_id: x, token_url: 'http://o'}}",
    "{alertmanager_url: 'http://you:x@b'}",
  ]) {
    const found = await tenantClient(own);
    assert.deepEqual([found.client.basicAuthPassword, notifierConfigProblems(found)], ["", []]);
  }
});

test("an invalid rule for relabelling alerts stops the start", async () => {
  await assert.rejects(
    load("limits: {ruler_alert_relabel_configs: [{action: replace}]}"),
    /ruler_alert_relabel_configs.*rule 1/,
  );
});

test("-target=ruler opens no cluster ports unless it is given a cluster", async () => {
  const { config } = await load("", "-target=ruler");
  assert.equal(
    isClusterMember(config, () => false),
    false,
  );
});

test("a tenant's way to authenticate replaces the password in the process's URLs", async () => {
  const { config } = await load("", "-ruler.alertmanager-url=http://me:p@w@a,dns+http://b:1/@c");
  const own = await load("limits: {ruler_alertmanager_client_config: {bearer_token: x}}");
  const limits = { forTenant: () => own.config.limits, version: 1 };
  const found = notifierOptions(config, limits).tenantConfig("t");
  assert.equal(found.alertmanagerUrl, "http://a,dns+http://b:1/@c");
  assert.deepEqual(notifierConfigProblems(found), []);
});

test("the tenant label of alerts is a label name, and is on by default with multi-tenancy", async () => {
  const [single, flag] = ["-auth.multitenancy-enabled=false", "-ruler.alertmanager-tenant-label"];
  for (const [expected, file, ...flags] of [
    ["tenant", "{}"],
    ["", "{}", `${flag}=`],
    ["", 'ruler: {alertmanager_tenant_label: ""}'],
    ["", "{}", single],
    ["tenant", "{}", single, `${flag}=tenant`],
  ] as const) {
    const { config, explicit } = await load(file, ...flags);
    const limits = { forTenant: () => config.limits, version: 1 };
    assert.equal(notifierOptions(config, limits, explicit).tenantLabel, expected, flags.join());
  }
  for (const name of ["tenant-id", "1st", "__tenant__", "alertname"]) {
    const argv = [`-ruler.alertmanager-tenant-label=${name}`];
    const loaded = await loadConfig({ argv, readFile: async () => "", env: {} });
    assert.ok("errors" in loaded, name);
    assert.match(loaded.errors.join(), /alertmanager.tenant.label.*not a label name/);
  }
});
