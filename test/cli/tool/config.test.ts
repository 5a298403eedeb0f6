/** `muninn tool config check` on a disk in memory. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { test } from "node:test";
import { CommandError } from "../../../src/cli/command.ts";
import { tool } from "../../../src/cli/tool/tool.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { TestClock } from "../../testkit/test-clock.ts";

async function check(files: Readonly<Record<string, string>>, ...words: readonly string[]) {
  const fileSystem = new MemoryFileSystem();
  for (const [path, text] of Object.entries(files)) {
    await fileSystem.makeDirectory(dirname(path));
    await fileSystem.writeFileAtomic(path, Buffer.from(text));
  }
  const out: string[] = [];
  const code = await tool(["config", "check", ...words], {
    clock: new TestClock(),
    http: { request: () => Promise.reject(new Error("nobody is asked")) },
    fileSystem,
    env: {},
    out: (line) => out.push(line),
    err: (line) => out.push(line),
  });
  return { code, out: out.join("\n") };
}

const main = "runtime_config: {file: r.yaml}\nusage_stats: {enabled: false}\n";

test("it prints the class of each setting of the file, the flags and the runtime file", async () => {
  const runtime = "overrides:\n  a: {ingestion_rate: 5, max_active_series_per_user: 1}\n";
  const { code, out } = await check(
    { "m.yaml": main, "r.yaml": runtime },
    "m.yaml",
    "-blocks-storage.s3.secret-access-key=hunter2",
  );
  assert.equal(code, 0);
  assert.equal(
    out.slice(0, out.indexOf("Warnings at start:")),
    `Honoured:
  runtime_config.file (m.yaml:1:24)
  -blocks-storage.s3.secret-access-key (command line)
  overrides.a.ingestion_rate (r.yaml:2:23)

Not applicable:
  no usage statistics are sent:
    usage_stats.enabled (m.yaml:2:24)
  this version lacks the feature "active series limit":
    overrides.a.max_active_series_per_user (r.yaml:2:54)

`,
  );
  assert.match(out, /is valid: 3 honoured, 2 not applicable, 0 refused\.$/);
  assert.doesNotMatch(out, /hunter2/);
});

test("errors of the main file and of the runtime file come together, with status 1", async () => {
  const { code, out } = await check(
    { "m.yaml": `${main}ingest_storage: {enabled: true}`, "r.yaml": "overides: {}" },
    "-config.file=m.yaml",
  );
  assert.equal(code, 1);
  assert.match(out, /Refused, unsafe to ignore:\n {2}Kafka.*\n {4}ingest_storage\.enabled/);
  assert.match(out, /r\.yaml:1:1: overides: unknown key; did you mean overrides\?/);
  assert.match(out, /is not valid: 1 honoured, 1 not applicable, 1 refused\.$/);
});

test("a missing file that stops a start fails the check", async () => {
  const named = await check({ "m.yaml": main }, "m.yaml");
  assert.equal(named.code, 1);
  assert.match(named.out, /Errors:\n {2}-runtime-config.file: r\.yaml: .*ENOENT/);
  assert.equal((await check({ "m.yaml": main }, "m.yaml", "-runtime-config.file=")).code, 0);
  for (const text of [
    "auth: {credentials_file: none}",
    "cluster: {secret_file: none}",
    "ruler: {alertmanager_url: 'http://am', alertmanager_client: {bearer_token_file: none}}",
    "server: {http_tls_config: {cert_file: none, key_file: none}}",
  ]) {
    const { code, out } = await check({ "m.yaml": text }, "m.yaml");
    assert.equal(code, 1, text);
    assert.match(out, /Errors:\n.*none.*(?:ENOENT|did not exist)/);
  }
  assert.equal((await check({}, "-runtime-config.file=r.yaml")).code, 1);
  assert.equal((await check({}, "m.yaml")).code, 1);
});

test("a certificate that a server refuses fails the check", async () => {
  const text = "server: {http_tls_config: {cert_file: c, key_file: k}}";
  const { code, out } = await check({ "m.yaml": text, c: "", k: "" }, "m.yaml");
  assert.equal(code, 1);
  assert.match(out, /server.http_tls_config: the certificate file holds no PEM certificate/);
});

test("the certificates of buckets, caches and Alertmanagers are checked where they are used", async () => {
  const s3 = "backend: s3, s3: {endpoint: s3, bucket_name: b, http: {tls_ca_path: ca}}";
  const redis = "backend: redis, redis: {endpoint: 'r:1', tls_enabled: true, tls_ca_path: ca}";
  for (const [text, setting, isEverywhere] of [
    [`blocks_storage: {${s3}}`, "blocks_storage.s3.http", true],
    [`ruler_storage: {${s3}}`, "ruler_storage.s3.http", false],
    [`frontend: {results_cache: {${redis}}}`, "frontend.results_cache.redis", false],
    ["ruler: {alertmanager_client: {tls_ca_path: ca}}", "ruler.alertmanager_client", false],
  ] as const) {
    const { code, out } = await check({ "m.yaml": text, ca: "" }, "m.yaml");
    assert.equal(code, 1, out);
    assert.ok(out.includes(`${setting}: the CA file holds no PEM certificate`), out);
    const ingester = await check({ "m.yaml": text }, "m.yaml", "-target=ingester");
    assert.equal(ingester.out.includes(`${setting}: ca: `), isEverywhere, ingester.out);
  }
});

test("it names the listen address that an earlier release's data directory needs", async () => {
  const files = { "/data/wal/~wal-id": "a" };
  const { code, out } = await check(files, "-data-dir=/data");
  assert.equal(code, 1, out);
  assert.match(out, /Errors:\n.*-server\.http-listen-address=::/);
  assert.equal((await check(files, "-data-dir=/data", "-server.http-listen-address=::")).code, 0);
});

test("nothing to check is wrong usage", async () => {
  await assert.rejects(check({}), CommandError);
  await assert.rejects(check({}, "m.yaml", "-version"), CommandError);
});

test("the credentials file is checked, with the main file's care for line ends and spaces", async () => {
  const entry = `# a\u00a0note\ncredentials:\n  - name: a\n    hash: sha256:${"a".repeat(64)}\n    tenants: [a]\n    scopes: [read]\n`;
  const checked = (text: string) => check({ "c.yaml": text }, "-auth.credentials-file=c.yaml");
  assert.equal((await checked(entry)).code, 0);
  assert.equal((await checked(entry.replaceAll("\n", "\r"))).code, 0);
  const garbage = await checked("garbage: [");
  assert.equal(garbage.code, 1);
  assert.match(garbage.out, /c\.yaml: line 1: /);
  const odd = await checked(entry.replace("tenants: ", "tenants:\u00a0"));
  assert.match(odd.out, /c\.yaml: line 5: a no-break space \(U\+00A0\)/);
  assert.equal((await check({}, "-auth.credentials-file=c.yaml")).code, 1);
});

test("a retention in minutes is refused, in the main file and for a tenant", async () => {
  const runtime = `overrides:
  a: {compactor_retention_1h: 24m}
  b: {compactor_series_retention: [{selector: up, period: 1m}]}
  c: {ingestion_rate: 5}`;
  const { code, out } = await check(
    { "m.yaml": main, "r.yaml": runtime },
    "m.yaml",
    "-compactor.blocks-retention-period=6m",
  );
  assert.equal(code, 1, out);
  const warned = out.split("\n").filter((line) => line.includes("not months"));
  assert.equal(warned.length, 3, out);
  assert.match(warned.join(), /6m means minutes, not months.* 180d/);
  assert.match(warned.join(), /overrides\.a\.compactor_retention_1h: 24m means/);
  assert.match(warned.join(), /overrides\.b\.compactor_series_retention\.0\.period: .*1m means/);
  for (const period of ["180d", "1h", "360s"]) {
    assert.equal((await check({}, `-compactor.blocks-retention-period=${period}`)).code, 0);
  }
});
