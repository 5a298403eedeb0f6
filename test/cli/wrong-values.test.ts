/** Plausible mistakes in the words of each command: each works or is named, and none creates anything. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { CommandError } from "../../src/cli/command.ts";
import { type DevClusterMachine, devCluster } from "../../src/cli/dev-cluster/dev-cluster.ts";
import { tool } from "../../src/cli/tool/tool.ts";
import { FileBucket } from "../../src/objstore/file-bucket.ts";
import type { HttpAnswer, HttpRequest } from "../../src/sys/http-client.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { columnsOf } from "../testkit/xor.ts";

const ULID = "01JAZZ0000000000000000000A";
const BLOCK = `/bucket/team/${ULID}`;
const BUCKET = "-blocks-storage.filesystem.dir=/bucket";
const CREDENTIAL = "tool credential --name=a --tenants=a --scopes=read";

const FILES = {
  "/file": "text\n",
  "/empty": "",
  [`/outer${BLOCK}/meta.json`]: "{}",
  "/outer/rules/a.yaml": "groups: []",
  "/token": "secret \r\n\r\n",
  "/lines": "one\ntwo\n",
  "/rules/a.yaml": "groups: [{name: g, rules: [{record: a, expr: up}]}]",
  "/test.yaml": "tests: [{name: one}]",
};

/** A server without TLS that knows no path, and tells which credential it got. */
async function request({ url, headers }: HttpRequest): Promise<HttpAnswer> {
  if (url.startsWith("https:")) throw new Error("SSL routines:wrong version number");
  if (url.includes("/config/") && !headers?.["x-scope-orgid"]) {
    return { status: 401, body: "no org id" };
  }
  return { status: 404, body: `[${headers?.["authorization"] ?? ""}]` };
}

async function pathsOn(disk: MemoryFileSystem, path = ""): Promise<string[]> {
  if (!(await disk.stat(path || "/")).isDirectory) return [path];
  const inside = (await disk.list(path || "/")).map((name) => pathsOn(disk, `${path}/${name}`));
  return [path, ...(await Promise.all(inside)).flat()];
}

async function run(line: string, created?: string): Promise<string> {
  const [disk, clock] = [new MemoryFileSystem(), new TestClock()];
  for (const path of ["/rules", "/new-bucket", `/outer${BLOCK}`, "/outer/rules"])
    await disk.makeDirectory(path);
  for (const [path, text] of Object.entries(FILES)) {
    await disk.writeFileAtomic(path, Buffer.from(text));
  }
  const bucket = new FileBucket("/bucket", {
    files: disk,
    clock,
    random: new SeededRandom(1),
    lockDirectory: () => Promise.reject(new Error("nobody writes on a condition")),
  });
  const chunks = cutChunks(columnsOf([[1000, 1]]));
  await putBlock(bucket, { tenant: "team", ulid: ULID }, [{ labels: { __name__: "m" }, chunks }]);
  const said: string[] = [];
  const say = (text: string): void => void said.push(text);
  const open = async (address: { host: string; port: number }) => {
    if (address.port === 8080) throw new Error("EADDRINUSE");
    return { address, close: async () => undefined, send: async () => true };
  };
  const machine: DevClusterMachine = {
    ...{ clock, fileSystem: disk, env: {}, http: { request }, out: say, err: say },
    network: { listen: open, bindDatagrams: open },
    processes: { start: () => Promise.reject(new CommandError("a node would start")) },
    nodePath: "node",
    stopAsked: new Promise(() => undefined),
  };
  const makeDirectory = disk.makeDirectory.bind(disk);
  disk.makeDirectory = (path) =>
    path.startsWith("/proc")
      ? Promise.reject(Object.assign(new Error(`ENOENT: mkdir ${path}`), { code: "ENOENT" }))
      : makeDirectory(path);
  const before = await pathsOn(disk);
  const [command, ...words] = line.split(" ");
  const code = await (command === "tool" ? tool : devCluster)(words, machine).catch(
    (error: unknown) => {
      if (!(error instanceof CommandError)) throw error;
      say(error.message);
      return 2;
    },
  );
  if (created === undefined) assert.deepEqual(await pathsOn(disk), before);
  else await disk.stat(created);
  return `${code}: ${said.join("\n")}`;
}

const CASES: readonly (readonly [line: string, outcome: RegExp])[] = [
  ["tool import", /^2: Usage: muninn tool import/],
  ["tool import help", /^0: Usage: muninn tool import/],
  [`tool bucket verify help ${BUCKET}`, /^1: .*nothing of the tenant help/],
  ...["verify", "verify bucket", "dry-run", "copy --to=/copy", "copy --add-blocks --to=/copy"].map(
    (verb) =>
      [
        `tool bucket ${verb} -blocks-storage.filesystem.dir=/outer`,
        /^1: .*is not a bucket/s,
      ] as const,
  ),
  ["tool bucket ls", /^2: .*data\/blocks, which does not exist/],
  ["tool bucket verify -blocks-storage.filesystem.dir=/no", /^2: .*\/no, which does not exist/],
  ["tool bucket dry-run -blocks-storage.filesystem.dir=/file", /^2: .*\/file is a file/],
  ["tool bucket adopt --from=0123456789abcdef -data-dir=/no", /^2: .*nothing was changed/],
  [
    "tool bucket adopt --from=0123456789abcdef --dry-run -blocks-storage.filesystem.dir=/new-bucket/sub",
    /^0: warning: .*taken for a new bucket/,
  ],
  ["tool bucket ls -blocks-storage.filesystem.dir=/new-bucket", /^0: warning: .* is empty/],
  [`tool bucket verify ${BUCKET} -blocks-storage.storage-prefix=x`, /^1: .* is empty/],
  [`tool bucket verify tema ${BUCKET}`, /^1: .*nothing of the tenant tema/],
  [`tool bucket ls tema ${BUCKET}`, /^1: .*nothing of the tenant tema/],
  [`tool bucket dry-run tema ${BUCKET}`, /^1: .*nothing of the tenant tema/],
  [`tool bucket ls ${BUCKET} -blocks-storage.s3.bucket-name=b`, /^2: .*has no effect/],
  [`tool bucket ls -${BUCKET}`, /^0: TENANT.*\nteam /],
  [`tool bucket ls team ${ULID} ${BUCKET}`, /^2: ls takes no blocks/],
  [`tool bucket inspect team/ ${ULID}/ ${BUCKET}`, /^0: block +01JAZZ/],
  [`tool bucket inspect team ${ULID} ${BUCKET} --top=-1`, /^2: --top=-1: a whole number/],
  [`tool bucket mark team ${ULID} ${BUCKET} --as=delete`, /^2: .*--as=deletion/],
  [`tool bucket restore tema ${BUCKET}`, /^1: tema has no blocks/],
  [`tool bucket ls ${BUCKET} -json`, /^2: .*did you mean --json\?/],
  ["tool bucket ls -config.file a.yaml", /^2: .*-config\.file=VALUE/],
  [`tool bucket ls ${BUCKET} -runtime-config.file=/no`, /^1: runtime_config\.file .*\/no/],
  ["tool bucket lifecycle --print --apply", /^2: --apply has no effect/],
  ["tool bucket lifecycle team --print", /^2: lifecycle takes no tenant/],
  [
    `tool bucket mark team ${ULID} ${BUCKET} --as=deletion --remove --details=a`,
    /^2: --details has no/,
  ],
  [
    `tool bucket adopt --from=0123456789abcdef --forget-disk=d0 --dry-run ${BUCKET}`,
    /^1: .*no record of a disk d0/s,
  ],
  [
    `tool bucket copy --to=/copy --url=http://a ${BUCKET}`,
    /^2: --url has no effect with a copy without/,
  ],
  [
    `tool export team /out --no-flush --url=http://a ${BUCKET}`,
    /^2: --url has no effect with --no-flush/,
  ],
  ["tool import http://a --skip-corrupt", /^2: --skip-corrupt applies only to directories/],
  ["tool block inspect /bucket/team", /^2: .*does not contain a complete block/],
  [`tool block inspect ${BLOCK}/ --match=m`, /^2: --match has an effect only on dump/],
  [`tool block inspect ${BLOCK} /other`, /^2: inspect reads one block/],
  [`tool block dump ${BLOCK} --match=a --match=b`, /^2: --match takes one selector/],
  [`tool block dump ${BLOCK} --match={a!="b"}`, /^0: \{__name__="m"\} 1 1000$/],
  [`tool block dump ${BLOCK} --match=none`, /^1: no sample matches/],
  [`tool block dump ${BLOCK} --min-time=1700000000`, /^1: no sample matches.*Unix milliseconds$/],
  [`tool block dump ${BLOCK} --max-time=2026-01-01`, /^2: .*Unix milliseconds$/],
  [`tool block rewrite ${BLOCK} /file`, /^2: \/file is not a directory/],
  [`tool block rewrite ${BLOCK} /proc`, /^2: cannot write to \/proc: ENOENT/],
  [`tool block rewrite ${BLOCK} `, /^2: name the directory/],
  ["tool config check ~/a.yaml", /^1: .*"~" is not expanded/s],
  ["tool config check -data-dir=/file", /^1: .*\/file is a file/s],
  ["tool config check -ingester.ring.tokens-file-path=/rules", /^1: .*\/rules is a directory/s],
  [`${CREDENTIAL} --file=~/a.yaml`, /^2: --file: .*"~" is not expanded/],
  [`${CREDENTIAL} --file=/no/a.yaml`, /^2: --file: ENOENT/],
  [`${CREDENTIAL} --password-file=/token`, /^0: warning: .*line break/],
  ["tool ring list -url=http://a", /^2: Unknown option '-url'; did you mean --url\?/],
  ["tool ring list --url=a:8080", /^2: .*write it like http:/],
  ["tool ring list --url=https://a", /does not speak TLS on that port: write http:/],
  ["tool ring list --url=https://a --ca-file=/file", /--ca-file is not a PEM file/],
  ["tool ring status --url=http://a --ca-file=/file", /^2: warning: certificates have no effect/],
  ["tool ring status --url=http://a/prometheus/", /give --url without \/prometheus/],
  [
    "tool ring status --url=http://me:pw@a",
    /^2: --url cannot hold credentials; pass --user and --token-file$/,
  ],
  ["tool ring verify --token-file=/token", /\[Bearer secret\]/],
  ["tool ring list --token-file=/lines", /^2: --token-file: must hold only the token/],
  ["tool ring list --token-file=/empty", /^2: warning: --token-file is empty/],
  ["tool ring list --user=me", /^2: warning: the user is not sent/],
  ["tool ring evict --instance-id=a --timeout=30", /^2: --timeout: .*not a duration/],
  ["tool rules check /no", /^1: \/no: ENOENT/],
  ["tool rules test /test.yaml --run=two", /^1: .*no test matches --run/],
  ["tool rules sync /rules/", /^2: .*no org id \(give --tenant\)/],
  ["tool rules sync /rules --tenant=a\n", /^2: --tenant: "a\\n" is not a valid/],
  ["tool rules sync /rules --tenant=a --url=http://a/prometheus", /give --url without/],
  ["tool rules backfill /rules/a.yaml --start=7", /^2: --start=7 has no unit/],
  ["dev-cluster", /^2: warning: port 8080 is in use.* begin at 8081;.*--port-offset/],
  ["dev-cluster --port-offset=1", /^2: starting 9 nodes\na node would start$/],
  ["dev-cluster --ingester=3", /^2: .*did you mean --ingesters\?/],
  ["dev-cluster --data-dir=~/cluster", /^2: --data-dir: .*"~" is not expanded/],
  ["dev-cluster --data-dir=/file", /^2: --data-dir: \/file is not a directory/],
  ["dev-cluster --data-dir=", /^2: --data-dir: the path is empty/],
  ["dev-cluster -log.level=debug", /^2: .*flags for the nodes go after --/],
  ["dev-cluster -- -server.http-listen-port=9009", /^2: .*use --port-offset$/],
  ["dev-cluster --all=1 --replication-factor=3", /warning: .*more than the ingesters \(1\)/],
  ["tool import /rules --tenant=a --tenant=b", /^2: --tenant is given twice/],
  ["tool export a /out --start=2d --start=1d", /^2: --start is given twice/],
  ["tool bucket adopt --forget-disk=a --forget-disk=b", /^2: --forget-disk is given twice/],
  [`tool block dump ${BLOCK} --min-time=1 --min-time=2`, /^2: --min-time is given twice/],
  ["dev-cluster --zones=4", /warning: --zones=4 is more than the ingesters/],
];

for (const [line, outcome] of CASES) {
  test(JSON.stringify(line), async () => assert.match(await run(line), outcome));
}

test("tool block rewrite creates the missing parents of its target", async () => {
  const outcome = await run(`tool block rewrite ${BLOCK} /no/such`, `/no/such/${ULID}/meta.json`);
  assert.match(outcome, /^0: /);
});
