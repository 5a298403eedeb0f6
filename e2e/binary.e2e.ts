/** `npm run build:binary`: one file that works with no Node on PATH, far from the sources it was built from. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pem } from "../test/testkit/tls/files.ts";
import { runBuildBlock } from "./deploy/build-block.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { DEV_CLUSTER_OFFSETS, freePort } from "./harness/free-port.ts";
import { GcsServer } from "./harness/gcs-server.ts";
import { assertSum, assertWorks, copyCheckout, push } from "./harness/installed.ts";
import { blocksOf } from "./harness/manual.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";

let folder: TemporaryFolder;
let binary: string;
let licenses: string;
let revision: string;

before(async () => {
  folder = await temporaryFolder("binary");
  const clone = join(folder.path, "clone");
  binary = join(folder.path, "muninn ü #1");
  revision = await copyCheckout(clone);
  const printed = await runBuildBlock(clone, blocksOf("start/install.md", "Single binary")[0]);
  assert.ok(printed.includes(`(revision ${revision},`), printed);
  await rename(join(clone, "build/muninn"), binary);
  licenses = await readFile(join(clone, "build/muninn-licenses.txt"), "utf8");
  await rm(clone, { recursive: true });
});

after(() => folder[Symbol.asyncDispose]());

test("it serves with no Node on PATH and no temporary folder to write to", async () => {
  await assertWorks([binary], { PATH: "", TMPDIR: join(binary, "none") }, revision);
});

test("it runs with the launcher's heap growth and compile cache", async () => {
  await using temporary = await temporaryFolder("binary-cache");
  const probe = join(temporary.path, "probe.cjs");
  // V8 reports the growing factor at a major collection.
  await writeFile(
    probe,
    `process.on("SIGTERM", () => { require("node:v8").setFlagsFromString("--trace-gc-verbose"); gc(); });`,
  );
  const program = new Program({
    name: "the binary",
    command: binary,
    arguments: [
      `-data-dir=${temporary.path}/data`,
      "-server.http-listen-address=127.0.0.1",
      "-server.http-listen-port=0",
    ],
    environment: {
      PATH: "",
      TMPDIR: temporary.path,
      NODE_COMPILE_CACHE: "",
      NODE_OPTIONS: `--expose-gc --require=${probe}`,
    },
  });
  await pollUntil(
    "a start",
    120_000,
    () => program.exit ?? (/msg=ready/.exec(program.output) || undefined),
  );
  assert.equal((await program.stop()).code, 0, program.output);
  // --heap-growing-percent=400. V8's own factor is at most 4.
  assert.match(program.output, /\[HeapController\] factor 5\.0 /);
  const cached = await readdir(join(temporary.path, "node-compile-cache"), { recursive: true });
  assert.ok(cached.length > 3, String(cached));
});

test("its dev-cluster starts copies of the binary, which replicate a push", async (t) => {
  await using data = await temporaryFolder("binary-cluster");
  const offset = DEV_CLUSTER_OFFSETS.binary;
  const cluster = new Program({
    name: "dev-cluster",
    command: binary,
    arguments: ["dev-cluster", "--all=3", `--data-dir=${data.path}`, `--port-offset=${offset}`],
    environment: { PATH: "" },
  });
  t.after(() => cluster.stop());
  const pushUrl = /(http:\/\/127\.0\.0\.1:\d+)\/api\/v1\/push/;
  await pollUntil(
    "the cluster",
    180_000,
    () => cluster.exit ?? pushUrl.exec(cluster.output) ?? undefined,
  );
  const url = pushUrl.exec(cluster.output)?.[1] ?? assert.fail(cluster.output);
  const nowMs = Math.floor(Date.now() / 1000) * 1000;
  await push(url, [nowMs]);
  await assertSum(url, nowMs, 21);
  assert.equal((await cluster.stop()).code, 0, cluster.output);
});

test("the S3 client and its credential providers, which are loaded on demand, are in it", async () => {
  const asked: string[] = [];
  await using server = createServer((request, response) => {
    asked.push(request.headers.authorization ?? "");
    response.end("<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>");
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const s3 = {
    endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    region: "local",
    insecure: true,
    "bucket-name": "metrics",
  };
  const flags = Object.entries(s3).map(([name, value]) => `-blocks-storage.s3.${name}=${value}`);
  const credentials = join(folder.path, "credentials");
  await writeFile(credentials, "[default]\naws_access_key_id=AK\naws_secret_access_key=SK\n");
  const tool = new Program({
    name: "tool",
    command: binary,
    arguments: ["tool", "bucket", "ls", "-blocks-storage.backend=s3", ...flags],
    environment: {
      PATH: "",
      AWS_ACCESS_KEY_ID: "",
      AWS_SHARED_CREDENTIALS_FILE: credentials,
      AWS_EC2_METADATA_DISABLED: "true",
    },
  });
  assert.equal((await tool.exited).code, 0, tool.output);
  assert.match(asked[0] ?? "", /^AWS4-HMAC-SHA256 Credential=AK\//);
});

async function listBucket(flags: readonly string[], environment = {}): Promise<void> {
  const tool = new Program({
    name: "tool",
    command: binary,
    arguments: ["tool", "bucket", "ls", ...flags],
    environment: { PATH: "", ...environment },
  });
  assert.equal((await tool.exited).code, 0, tool.output);
}

test("the GCS client and its token exchange, which are loaded on demand, are in it", async () => {
  await using server = await GcsServer.start();
  await server.makeBucket("metrics");
  await listBucket(server.flags("metrics"));
});

test("the Azure client and its identities, which are loaded on demand, are in it", async () => {
  const asked: string[] = [];
  await using tokens = createServer((request, response) => {
    asked.push(new URL(request.url ?? "", "http://tokens").searchParams.get("client_id") ?? "");
    const expiresOn = Math.floor(Date.now() / 1000) + 3600;
    response.end(JSON.stringify({ access_token: "token", expires_on: expiresOn }));
  }).listen(0, "127.0.0.1");
  await using blobs = createTlsServer(
    { cert: pem("server"), key: pem("server.key") },
    (request, response) => {
      asked.push(`${request.url?.split("?")[0]} ${request.headers.authorization}`);
      response.setHeader("content-type", "application/xml");
      response.end("<EnumerationResults><Blobs/><NextMarker/></EnumerationResults>");
    },
  ).listen(0, "127.0.0.1");
  await Promise.all([once(tokens, "listening"), once(blobs, "listening")]);
  const ca = join(folder.path, "ca.pem");
  await writeFile(ca, pem("ca"));
  // The host is the account's name and the suffix: 127.0.0.1.
  const azure = {
    "account-name": "127",
    "endpoint-suffix": `0.0.1:${(blobs.address() as AddressInfo).port}`,
    "container-name": "metrics",
    "user-assigned-id": "our-identity",
    "http.tls-ca-path": ca,
  };
  const flags = Object.entries(azure).map(
    ([name, value]) => `-blocks-storage.azure.${name}=${value}`,
  );
  // As on App Service: with these two, the SDK asks no other token server.
  await listBucket(["-blocks-storage.backend=azure", ...flags], {
    IDENTITY_ENDPOINT: `http://127.0.0.1:${(tokens.address() as AddressInfo).port}`,
    IDENTITY_HEADER: "header",
    AZURE_FEDERATED_TOKEN_FILE: "",
  });
  assert.deepEqual(asked.slice(0, 2), ["our-identity", "/metrics Bearer token"]);
});

for (const [backend, flag] of [
  ["redis", "endpoint"],
  ["memcached", "addresses"],
] as const) {
  test(`the ${backend} client, which is loaded on demand, is in it`, async (t) => {
    await using data = await temporaryFolder("binary-cache-client");
    let received = "";
    const server = createTcpServer((socket) =>
      socket.on("data", (bytes) => (received += bytes.toString())).on("error", () => undefined),
    ).listen(0, "127.0.0.1");
    t.after(() => server.close());
    await once(server, "listening");
    const url = `http://127.0.0.1:${await freePort()}`;
    const program = new Program({
      name: "the binary",
      command: binary,
      arguments: [
        `-data-dir=${data.path}`,
        "-server.http-listen-address=127.0.0.1",
        `-server.http-listen-port=${new URL(url).port}`,
        "-query-frontend.results-cache-ttl-for-cardinality-query=10m",
        `-query-frontend.results-cache.backend=${backend}`,
        `-query-frontend.results-cache.${backend}.${flag}=127.0.0.1:${(server.address() as AddressInfo).port}`,
      ],
      environment: { PATH: "" },
    });
    try {
      await pollUntil(
        "a command to reach the cache",
        120_000,
        async () => {
          await fetch(`${url}/prometheus/api/v1/cardinality/label_names`, {
            headers: { "x-scope-orgid": "team-a" },
          });
          return program.exit ?? (received.includes("\r\n") || undefined);
        },
        250,
      );
      assert.equal(program.exit, undefined, program.output);
    } finally {
      await program.stop("SIGKILL");
    }
  });
}

test("the licenses of Node and of the bundled packages come with it", () => {
  for (const name of [
    /^Node\.js$/m,
    /^fastify$/m,
    /^uplot$/m,
    /^@azure\/storage-blob$/m,
    /^google-auth-library$/m,
  ])
    assert.match(licenses, name);
});
