import assert from "node:assert/strict";
import { test } from "node:test";
import { ruleBucketOptions } from "../../src/bucket/open-bucket.ts";
import { clusterLabel } from "../../src/cluster/own-gossip.ts";
import { type Loaded, type LoadResult, loadConfig } from "../../src/config/load.ts";
import { printConfig } from "../../src/config/print.ts";
import { accountOf } from "../../src/objstore/azure/account.ts";

function load(file: string, ...flags: readonly string[]): Promise<LoadResult> {
  return loadConfig({
    argv: ["-config.file=m.yaml", ...flags],
    readFile: async () => file,
    env: {},
  });
}

async function good(file: string, ...flags: readonly string[]): Promise<Loaded> {
  const loaded = await load(file, ...flags);
  assert.ok("config" in loaded, "errors" in loaded ? loaded.errors.join("\n") : "");
  return loaded;
}

const azure = (keys: string) =>
  `common: {storage: {backend: azure, azure: {container_name: blocks, ${keys}}}}`;
const gcs = (keys: string) =>
  `common: {storage: {backend: gcs, gcs: {bucket_name: blocks, ${keys}}}}`;

test("an Azure account comes from its name or from a connection string", async () => {
  const url = "https://acct.blob.core.windows.net";
  for (const [keys, expected] of [
    ["account_name: acct", { url, key: "" }],
    ['account_name: acct, account_key: "a2V5\\n"', { url }],
    [
      "account_name: acct, account_key: a2V5, endpoint_suffix: blob.core.chinacloudapi.cn",
      { url: "https://acct.blob.core.chinacloudapi.cn" },
    ],
    ["account_name: other, connection_string: 'AccountName=acct;AccountKey=a2V5'", { url }],
    [
      "connection_string: 'DefaultEndpointsProtocol=http;AccountName=acct;AccountKey=a2V5;EndpointSuffix=test;'",
      { url: "http://acct.blob.test" },
    ],
    [
      `connection_string: 'BlobEndpoint=${url}/;SharedAccessSignature=sv=1&sig=x'`,
      { url, name: "", key: "", signature: "sv=1&sig=x" },
    ],
  ] as const) {
    const { config } = await good(azure(keys));
    assert.deepEqual(accountOf(config.storage.azure), {
      name: "acct",
      key: "a2V5",
      signature: "",
      ...expected,
    });
  }
});

test("unusable settings are named, and their secrets are not quoted", async () => {
  for (const [file, key] of [
    ["blocks_storage: {backend: azure, azure: {account_name: acct}}", "azure.container_name"],
    ["blocks_storage: {backend: gcs}", "gcs.bucket_name"],
    ["blocks_storage: {backend: gcs, gcs: {bucket_name: 'gs://b'}}", "gcs.bucket_name"],
    [azure("account_key: hunter2"), "azure.account_name"],
    [azure("account_name: acct, account_key: hunter2!"), "azure.account_key"],
    [azure("account_name: acct, endpoint_suffix: 'https://blob.test'"), "azure.endpoint_suffix"],
    [azure("account_name: acct, max_retries: many"), "azure.max_retries"],
    [azure("connection_string: AccountKey=hunter2"), "azure.connection_string"],
    [azure("connection_string: SharedAccessSignature=hunter2"), "azure.connection_string"],
    [
      azure("connection_string: 'BlobEndpoint=http://a?hunter2;SharedAccessSignature=x'"),
      "azure.connection_string",
    ],
    [gcs("service_account: hunter2.json"), "gcs.service_account"],
    [gcs("service_account: {private_key: hunter2}"), "gcs.service_account"],
    [gcs("endpoint: storage.test"), "gcs.endpoint"],
  ] as const) {
    const loaded = await load(file);
    assert.ok("errors" in loaded, file);
    assert.equal(loaded.errors.length, 1, file);
    assert.ok(loaded.errors[0]?.includes(`.${key}: `), loaded.errors[0]);
    assert.doesNotMatch(loaded.errors.join(), /hunter2/);
  }
});

test("secrets are masked, also where rule storage inherits them", async () => {
  const keys = ["azure.account-key", "azure.connection-string", "gcs.service-account"];
  const { config } = await good("", ...keys.map((key) => `-common.storage.${key}=hunter2`));
  assert.equal(config.rulerStorage.gcs.serviceAccount, "hunter2");
  assert.doesNotMatch(printConfig(config, "full"), /hunter2/);
});

test("an invalid value is refused, also while its backend is not in use", async () => {
  await assert.rejects(good("blocks_storage: {gcs: {max_retries: [1]}}"), /gcs\.max_retries/);
});

test("rules go to their own bucket or to that of the blocks; a bad one is refused", async () => {
  const place = async (file: string) => {
    const { config } = await good(file);
    assert.equal(config.ruler.enabled, true, file);
    const { backend, gcs } = ruleBucketOptions(config);
    return `${backend} ${gcs.bucketName}`;
  };
  const blocks = "blocks_storage: {backend: gcs, gcs: {bucket_name: blocks}}";
  assert.equal(await place(blocks), "gcs blocks");
  assert.equal(await place(`${blocks}\nruler_storage: {backend: gcs}`), "gcs blocks");
  assert.equal(await place(`${gcs("")}\nruler_storage: {gcs: {bucket_name: rules}}`), "gcs rules");
  await assert.rejects(
    good("ruler_storage: {backend: azure, azure: {container_name: rules}}"),
    /ruler_storage\.azure\.account_name/,
  );
});

test("the cluster label follows the bucket, and not its credentials", async () => {
  const label = async (file: string) => clusterLabel((await good(file)).config, new Set());
  const first = await label(azure("account_name: acct"));
  assert.equal(await label(azure("connection_string: 'AccountName=acct;AccountKey=a2V5'")), first);
  const others = [azure("account_name: other"), gcs(""), gcs("").replace("blocks", "more")];
  assert.equal(new Set([first, ...(await Promise.all(others.map(label)))]).size, 4);
});
