/** Plausible mistakes in the server's flags and file: each works, or is named by a warning or an error. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Config } from "../../src/config/config.ts";
import { type LoadResult, loadConfig } from "../../src/config/load.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";

const ENV = { SET: "set", EMPTY: "", LINE: "key\n" };

async function load(argv: readonly string[], file = "", env = {}): Promise<LoadResult> {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/file", new Uint8Array());
  for (const path of ["~/old", "-/disk/old"]) await disk.makeDirectory(path);
  const ofFile = file === "" ? [] : ["-config.file=m.yaml", "-config.expand-env"];
  const readFile = async (): Promise<string> => file;
  return await loadConfig({ argv: [...ofFile, ...argv], readFile, env: { ...ENV, ...env }, disk });
}

function outcome(loaded: LoadResult): string {
  return "errors" in loaded
    ? `error: ${loaded.errors.join("\n")}`
    : loaded.warnings.map((text) => `warning: ${text}`).join("\n");
}

function storage(backend: string, usual: readonly string[]) {
  return (...flags: readonly string[]): string[] => [
    `-blocks-storage.backend=${backend}`,
    ...[...usual, ...flags].map((flag) => `-blocks-storage.${backend}.${flag}`),
  ];
}

const s3 = storage("s3", ["endpoint=s3.test", "bucket-name=metrics"]);
const gcs = storage("gcs", ["bucket-name=metrics"]);
const azure = storage("azure", ["account-name=ours", "container-name=metrics"]);
const rulesInS3 = ["-ruler-storage.backend=s3", "-ruler-storage.s3.endpoint=s3.test"];
const EXPERIMENTS = "-query-frontend.enabled-promql-experimental-functions";
const QUIET = /^$/;

const FLAGS: readonly (readonly [argv: readonly string[], outcome: RegExp])[] = [
  [["-config.file="], /^error: .*-config\.file: is empty/],
  [["-config.file=a", "-config.file=b"], /^error: .*twice, and the settings in a would be ignored/],
  [["-config.expand-env"], /^warning: .*no effect without -config\.file/],
  [["-data-dir=/new/"], QUIET],
  [["-data-dir="], /^error: .*-data-dir: is empty/],
  [["-data-dir=/file"], /^error: .*-data-dir: \/file is a file/],
  [["-data-dir=~/data"], /^error: .*"~" is not expanded/],
  [["-data-dir=~/old"], /^warning: .*"~" is not expanded.*stays in use/],
  [["-data-dir=$HOME/data"], /^error: .*the variable is not expanded/],
  [["-data-dir=/data\n"], /^error: .*"\/data\\n": .*line break/],
  [['-data-dir="/data"'], /^error: .*quotes/],
  [["-data-dir", "-log.level=debug"], /^error: .*-data-dir: the value is missing/],
  [["-data-dir", "-version"], /^error: .*begins with a dash/],
  [["-blocks-storage.filesystem.dir=s3://metrics"], /^error: .*is a URL/],
  [["-blocks-storage.filesystem.dir=/file"], /^error: .*is a file/],
  [["-compactor.data-dir=/file"], /^error: .*-compactor\.data-dir: .*is a file/],
  [["-compactor.data-dir=/file", "-target=ruler"], QUIET],
  [["-ruler.alertmanager-client.bearer-token-file=/no"], /^error: .*\/no did not exist/],
  [["-target=sidecar", "-sidecar.tsdb-path=/no"], /^warning: .*\/no did not exist/],
  [["-log.level=debug\n", "-auth.multitenancy-enabled=false\n"], QUIET],
  [["-server.http-listen-address=::1"], QUIET],
  [["-server.http-listen-address=:8080"], /^error: .*set by server\.http_listen_port/],
  [["-server.http-listen-address=http://localhost"], /^error: .*only an IP address/],
  [["-memberlist.bind-addr=0.0.0.0:7946"], /^error: .*set by memberlist\.bind_port/],
  [[...s3(), "-memberlist.join=http://a:7946"], /^error: .*without a scheme/],
  [["-server.rpc-secret=hidden\n"], /^warning: (?!.*hidden).*rpc-secret: .*line break/],
  [["-compactor.blocks-retention-period=30"], /^error: .*is not a duration/],
  [["-distributor.max-recv-msg-size=100"], /^warning: .*means 100 bytes; write 100MiB/],
  [["-distributor.max-recv-msg-size=100B"], QUIET],
  [[`${EXPERIMENTS}=sort_by_lable`], /^warning: .*"sort_by_lable" .*did you mean sort_by_label\?/],
  [[`${EXPERIMENTS}=true`], /^warning: .*"true" enables nothing; .*all/],
  [[`${EXPERIMENTS}=all,info,limitk,fill_left,rate,promql-extended-range-selectors`], QUIET],
  [["-query-frontend.enabled-promql-extended-range-selectors=smooth"], /^warning: .*"smooth"/],
  [["-ingester.ring.replication-factor=3"], /^warning: .*no effect in a single process/],
  [["-ingester.ring.replication-factor=1"], QUIET],
  [
    ["-ingester.ring.zone-awareness-enabled", "-ingester.ring.instance-availability-zone=a"],
    /^warning: .*no effect in a single process/,
  ],
  [["-auth.no-auth-tenant=a"], /^warning: .*unless multitenancy_enabled is false/],
  [["-sidecar.tsdb-path=/p"], /^error: .*unless target is sidecar/],
  [["-ruler-storage.local.directory=/r"], /^error: .*unless ruler_storage\.backend is local/],
  [["-ruler-storage.s3.bucket-name=r"], /^error: .*unless ruler_storage\.backend is s3/],
  [["-blocks-storage.s3.endpoint=s3.test"], /^error: .*unless blocks_storage\.backend is s3/],
  [["-blocks-storage.gcs.bucket-name=b"], /^error: .*unless blocks_storage\.backend is gcs/],
  [
    ["-blocks-storage.gcs.bucket-name=b", "-blocks-storage.backend=filesystem"],
    /^warning: .*no effect/,
  ],
  [s3("sse.kms-key-id=k"), /^error: .*unless blocks_storage\.s3\.sse\.type is SSE-KMS/],
  [["-ingester.client.tls-ca-path=c"], /^error: .*unless ingester_client\.tls_enabled is true/],
  [
    ["backend=redis", "redis.endpoint=r", "redis.tls-ca-path=c"].map(
      (flag) => `-query-frontend.results-cache.${flag}`,
    ),
    /^error: .*unless frontend\.results_cache\.redis\.tls_enabled is true/,
  ],
  [["-distributor.drop-label=email|phone"], /^error: .*"email\|phone" is not a label name/],
  [["-compactor.disabled-tenants=a b"], /^error: .*disabled-tenants: .*unsupported character/],
  [["-ruler.enabled-tenants=*"], /^error: .*not a wildcard/],
  [
    [
      "-target=sidecar",
      "-sidecar.tsdb-path=/p",
      "-sidecar.tenant=fake",
      "-auth.multitenancy-enabled=false",
    ],
    /^error: .*-sidecar\.tenant: .*the only tenant is "anonymous"/,
  ],
  [["-server.rpc-secret=${SECRET}"], /^error: .*-config\.expand-env/],
  [["-server.rpc-secret=$(SECRET)"], /^error: .*-config\.expand-env/],
  [s3("secret-access-key=x"), /^error: .*unless .*access_key_id is set/],
  [s3("endpoint=https://s3.test", "insecure"), /^warning: .*insecure: has no effect/],
  [s3("endpoint=https://metrics.test/metrics/"), QUIET],
  [s3("bucket-name=arn:aws:s3:eu-west-1:1:accesspoint/metrics"), QUIET],
  [s3("endpoint=s3://metrics"), /^error: .*the bucket goes in blocks_storage\.s3\.bucket_name/],
  [s3("endpoint=s3.test:port"), /^error: .*host:port/],
  [s3("bucket-name=s3://metrics"), /^error: .*: write metrics$/],
  [s3("bucket-name=metrics/"), /^error: .*: write metrics$/],
  [s3("bucket-name=metrics/a"), /^error: .*a folder goes in blocks_storage\.storage_prefix/],
  [gcs("bucket-name=gs://metrics/a"), /^error: .*write metrics; a folder goes in/],
  [gcs("endpoint=https://gcs.test/metrics"), /^error: .*the bucket goes in/],
  [azure("container-name=metrics/a"), /^error: .*write metrics; a folder goes in/],
  [azure("endpoint-suffix=ours.blob.core.windows.net"), /^error: .*would double it/],
  [azure("endpoint-suffix=blob.core.windows.net/metrics"), /^error: .*or container/],
  [
    azure(
      "connection-string=BlobEndpoint=https://a.blob.core.windows.net/c;SharedAccessSignature=s",
    ),
    /^error: .*the container goes in/,
  ],
  [azure("connection-string=BlobEndpoint=http://azurite/a;SharedAccessSignature=s"), QUIET],
  [[...rulesInS3, "-ruler-storage.s3.bucket-name=s3://rules"], /^error: .*ruler.*write rules$/],
];

for (const [argv, expected] of FLAGS) {
  test(`flags ${JSON.stringify(argv.slice(-2))}`, async () => {
    assert.match(outcome(await load(argv)), expected);
  });
}

type Value = (config: Config) => unknown;
const dataDir: Value = (config) => config.dataDir;
const port: Value = (config) => config.server.httpListenPort;
const slowMs: Value = (config) => config.queryFrontend.logQueriesLongerThanMs;
const retention = "blocks_storage: {tsdb: {retention_period: ${NO:-24h}}}";

const FILES: readonly (readonly [file: string, outcome: RegExp, value?: Value, is?: unknown])[] = [
  ["data_dir: ${NO:-/disk/metrics}", QUIET, dataDir, "/disk/metrics"],
  ["data_dir: ${EMPTY:-/disk}/a", QUIET, dataDir, "/disk/a"],
  ["data_dir: ${SET:-/disk}", QUIET, dataDir, "set"],
  ["data_dir: ${NO:-/disk/old}", /^warning: .*"-\/disk\/old".*stays in use/, dataDir, "-/disk/old"],
  ["data_dir: ${NO-/disk}", QUIET, dataDir, "/disk"],
  ["data_dir: /a${EMPTY-/disk}", QUIET, dataDir, "/a"],
  ["data_dir: ${NO:=/disk}", QUIET, dataDir, "/disk"],
  ["{data_dir: ${NO:-${SET}/a}}", QUIET, dataDir, "set/a"],
  ["data_dir: ${SET:?name it}", QUIET, dataDir, "set"],
  ["data_dir: ${NO:?name it}", /^error: m\.yaml:1:11: data_dir: .*NO is not set: name it$/],
  ["data_dir: ${EMPTY:?}", /^error: .*EMPTY is empty$/],
  ["auth: {credentials_file: ${NO}}", /^error: .*credentials_file: .*NO is not set/],
  ["server: {rpc_secret: $SET}", /^error: .*rpc_secret: .*write \$\{NAME\}/],
  ["server:\n  rpc_secret: #abc", /^error: .*rpc_secret: is empty; .*quotes/],
  ["server:\n  rpc_secret: &abc", /^error: .*rpc_secret: is empty; .*quotes/],
  ["server:\n  rpc_secret: *abc", /^error: m\.yaml:2:15: .*no anchor/],
  ["server:\n  rpc_secret: !abc", /^error: m\.yaml:2:15: .*begins a tag/],
  ["server:\n  rpc_secret: # none", QUIET],
  ["limits: {<<: base}", /^error: m\.yaml:1:10: <<: must be a mapping/],
  ["data_dir: /a${SET%t}", /^error: .*expansion is not supported/],
  ["data_dir: ${SET:+/a}", /^error: .*expansion is not supported/],
  ["server: {http_listen_port: ${NO:-9009}}", QUIET, port, 9009],
  ["server: {http_listen_port: ${NO:-0}}", QUIET, port, 0],
  [retention, QUIET, (config) => config.tsdb.retentionPeriodMs, 86_400_000],
  ["server: {log_level: ${NO:-warn}}", QUIET, (config) => config.log.level, "warn"],
  ["ingester: {ring: {replication_factor: ${NO:-1}}}", /^error: .*for 1 write \$\{NAME:1\}/s],
  ["frontend: {log_queries_longer_than: ${NO:-1s}}", /^warning: .*keeps its dash/, slowMs, -1000],
  ["limits: {request_rate: ${NO:-1}}", /^error: .*-1 must not be negative/],
  [
    "multitenancy_enabled: false\nno_auth_tenant: ${NO:-team}",
    /^warning: .*keeps its dash/,
    (config) => config.auth.noAuthTenant,
    "-team",
  ],
  [
    "common: {storage: {s3: {secret_access_key: ${LINE}}}}",
    QUIET,
    (config) => config.storage.s3.secretAccessKey,
    "key",
  ],
];

for (const [file, expected, value, is] of FILES) {
  test(`file ${JSON.stringify(file)}`, async () => {
    const loaded = await load([], file);
    assert.match(outcome(loaded), expected);
    if (value !== undefined) assert.equal("config" in loaded && value(loaded.config), is);
  });
}

test("a line break in a variable that an SDK reads is named, if that SDK is used", async () => {
  const env = { AWS_SECRET_ACCESS_KEY: "hidden\n" };
  assert.match(outcome(await load(s3(), "", env)), /^warning: (?!.*hidden).*AWS_SECRET_ACCESS_KEY/);
  assert.equal(outcome(await load([], "", env)), "");
});
