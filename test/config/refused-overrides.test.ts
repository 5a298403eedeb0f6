/** A runtime file that cannot do what it says stops a start. In a reload it changes nothing, and that shows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { loadConfig } from "../../src/config/load.ts";
import { Overrides } from "../../src/config/overrides.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { plant } from "../testkit/plant-files.ts";
import { TestClock } from "../testkit/test-clock.ts";

const SINGLE = "-auth.multitenancy-enabled=false";
const client = (keys: string): string => `a: {ruler_alertmanager_client_config: {${keys}}}`;
const RATE = "{ingestion_rate: 7}";

const CASES: readonly (readonly [entry: string, cause: RegExp, ...flags: string[]])[] = [
  [`"*": ${RATE}`, /overrides\.\*: "\*" is not a wildcard.*under limits/],
  [`team-*: ${RATE}`, /not a wildcard/],
  [`a|b: ${RATE}`, /overrides\.a\|b: multiple org IDs/],
  [`"a, b": ${RATE}`, /unsupported character ","/],
  [`fake: ${RATE}`, /overrides\.fake: multitenancy_enabled is false.*"anonymous"/, SINGLE],
  ["a: {metric_relabel_configs: [{action: drop, regex: '('}]}", /relabel_configs: rule 1: regex/],
  ["a: {metric_relabel_configs: [{action: labeldrop, source_labels: [email]}]}", /does not take/],
  ["a: {s3_sse_kms_key_id: key}", /unless s3_sse_type/],
  ["a: {ruler_tenant_shard_size: all}", /not a whole number/],
  ["a: {<<: *missing}", /no anchor/],
  [client("alertmanager_url: 'b:9093'"), /client_config: alertmanager_url: URL 1 is not valid/],
  [client("alertmanager_uri: 'http://b'"), /Unrecognized key: "alertmanager_uri"/],
  [client("bearer_token: a, basic_auth_username: b"), /use only one of/],
  [client("bearer_token: '${TOKEN}'"), /-config\.expand-env/],
];

for (const [entry, cause, ...flags] of CASES) {
  test(`overrides: ${entry} is refused`, async () => {
    const argv = ["-runtime-config.file=r.yaml", ...flags];
    const loaded = await loadConfig({ argv, readFile: async () => "", env: {} });
    assert.ok("config" in loaded);
    const [fileSystem, clock] = [new MemoryFileSystem(), new TestClock()];
    const write = (entries: string): Promise<void> =>
      fileSystem.writeFileAtomic("r.yaml", Buffer.from(`overrides:\n  ${entries}\n`));
    const open = (): Overrides =>
      new Overrides(loaded.config, {
        clock,
        fileSystem,
        logger: new MemoryLogger(),
        registry: new Registry(),
      });
    await write("anonymous: {ingestion_rate: 5}");
    const running = open();
    await running.start();

    await write(`anonymous: {ingestion_rate: 6}\n  ${entry}`);
    await clock.advance(60_000);
    assert.equal(running.forTenant("anonymous").ingestionRate, 5);
    assert.equal(running.status().lastReloadSuccessful, false);
    assert.match(running.page("diff"), cause);
    await running.stop();
    await assert.rejects(open().start(), cause);
  });
}

test("an invalid relabel rule in the main file stops the start", async () => {
  const readFile = async (): Promise<string> =>
    "limits: {metric_relabel_configs: [{action: labeldrop, regex: a}, {action: hashmod}]}";
  const loaded = await loadConfig({ argv: ["-config.file=m.yaml"], readFile, env: {} });
  assert.deepEqual("errors" in loaded && loaded.errors, [
    "m.yaml:1:34: limits.metric_relabel_configs: rule 2: the action hashmod needs target_label",
  ]);
});

test("without multi-tenancy, rule files that are all another tenant's stop the start", async () => {
  const errorsWith = async (files: string[], ...flags: string[]): Promise<string> => {
    const disk = new MemoryFileSystem();
    await plant(disk, ["/r/README.md", "/r/..data/a.yaml", "/r/lost+found/1", ...files]);
    const argv = ["-ruler-storage.backend=local", "-ruler-storage.local.directory=/r", ...flags];
    const loaded = await loadConfig({ argv, readFile: async () => "", env: {}, disk });
    return "errors" in loaded ? loaded.errors.join() : "";
  };
  const [fake, own] = ["/r/fake/a.yaml", "/r/anonymous/a.yaml"];
  assert.match(await errorsWith([fake], SINGLE), /not "fake".* move .* to \/r\/anonymous/);
  assert.equal(await errorsWith([fake]), "");
  assert.equal(await errorsWith([fake], SINGLE, "-auth.no-auth-tenant=fake"), "");
  assert.equal(await errorsWith([fake, own], SINGLE), "");
  assert.equal(await errorsWith([], SINGLE), "");
});
