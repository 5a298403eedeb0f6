/** Every outgoing client trusts the system's CAs. Each gets a TLS server that notes whether it sent anything after the handshake. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { copyFile, mkdir, readFile, writeFile } from "node:fs/promises";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { createServer } from "node:tls";
import { azureFlags } from "./harness/azurite.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { push, ROOT } from "./harness/installed.ts";
import { LAUNCHER } from "./harness/launcher.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessRoot } from "./harness/requirements.ts";

const WAIT_MS = 120_000;
const PEMS = join(ROOT, "test/testkit/tls");
const CA = join(PEMS, "ca.pem");
const NONE = { SSL_CERT_FILE: "", SSL_CERT_DIR: "", NODE_EXTRA_CA_CERTS: "" };

interface Peer extends Disposable {
  readonly address: string;
  readonly seen: { requests: number };
}

async function peer(): Promise<Peer> {
  const [cert, key] = await Promise.all(
    ["server.pem", "server.key.pem"].map((name) => readFile(join(PEMS, name))),
  );
  const seen = { requests: 0 };
  const server = createServer({ cert, key }, (socket) => {
    socket.on("error", () => undefined);
    socket.once("data", () => {
      seen.requests++;
      socket.end("HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  return { address: `127.0.0.1:${port}`, seen, [Symbol.dispose]: () => void server.close() };
}

function s3Flags(address: string): string[] {
  return [
    "backend=s3",
    `s3.endpoint=${address}`,
    "s3.bucket-name=metrics",
    "s3.access-key-id=a",
    "s3.secret-access-key=b",
  ].map((flag) => `-common.storage.${flag}`);
}

function sidecarFlags(address: string, folder: string): string[] {
  return [
    "-target=sidecar",
    "-sidecar.tenant=a",
    `-sidecar.tsdb-path=${folder}`,
    `-sidecar.prometheus-url=https://${address}`,
    ...memberFlags(0),
  ];
}

function memberFlags(gossipPort: number): string[] {
  return [
    "-server.rpc-listen-address=127.0.0.1",
    "-server.rpc-listen-port=0",
    "-memberlist.bind-addr=127.0.0.1",
    `-memberlist.bind-port=${gossipPort}`,
  ];
}

function cacheFlags(backend: string, setting: string): string[] {
  return [`backend=${backend}`, `${backend}.${setting}`, `${backend}.tls-enabled=true`].map(
    (flag) => `-query-frontend.results-cache.${flag}`,
  );
}

const CLIENTS: Readonly<
  Record<string, (address: string, folder: string) => Promise<string[]> | string[]>
> = {
  S3: s3Flags,
  Azure: (address) =>
    azureFlags("metrics", `AccountName=a;AccountKey=YQ==;BlobEndpoint=https://${address}/a`),
  GCS: (address) => {
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    const account = {
      type: "service_account",
      client_email: "muninn@project.test",
      private_key: privateKey.export({ type: "pkcs8", format: "pem" }),
      token_uri: `https://${address}/token`,
    };
    return [
      "backend=gcs",
      "gcs.bucket-name=metrics",
      `gcs.endpoint=https://${address}`,
      `gcs.service-account=${JSON.stringify(account)}`,
    ].map((flag) => `-common.storage.${flag}`);
  },
  Redis: (address) => cacheFlags("redis", `endpoint=${address}`),
  Memcached: (address) => cacheFlags("memcached", `addresses=${address}`),
  Alertmanager: async (address, folder) => {
    await mkdir(join(folder, "rules/a"), { recursive: true });
    await writeFile(
      join(folder, "rules/a/file"),
      "groups: [{name: g, interval: 1s, rules: [{alert: A, expr: vector(1)}]}]",
    );
    return [
      `-ruler.alertmanager-url=https://${address}`,
      "-ruler-storage.backend=local",
      `-ruler-storage.local.directory=${folder}/rules`,
    ];
  },
  sidecar: sidecarFlags,
};

for (const [name, flagsOf] of Object.entries(CLIENTS)) {
  test(`the ${name} client trusts SSL_CERT_FILE`, async () => {
    await using folder = await temporaryFolder("ca");
    using server = await peer();
    await using muninn = await Muninn.launch({
      dataDirectory: join(folder.path, "data"),
      flags: await flagsOf(server.address, folder.path),
      environment: { ...NONE, SSL_CERT_FILE: CA },
    });
    await pollUntil(
      "a request",
      WAIT_MS,
      async () => {
        if (server.seen.requests > 0 || muninn.program.exit !== undefined) return true;
        // Caches connect when they are used.
        await muninn.request("/prometheus/api/v1/query_range?query=up&start=0&end=86400&step=60", {
          tenant: "a",
        });
        return undefined;
      },
      200,
    );
    assert.ok(server.seen.requests > 0, muninn.program.output);
  });
}

test("the RPC client trusts SSL_CERT_FILE", async () => {
  await using folder = await temporaryFolder("ca");
  const gossipPort = await freePort();
  const member = (target: string, port: number): Promise<Muninn> =>
    Muninn.start({
      dataDirectory: join(folder.path, target),
      flags: [
        ...memberFlags(port),
        `-target=${target}`,
        `-memberlist.nodename=${target}`,
        `-memberlist.join=127.0.0.1:${gossipPort}`,
        `-blocks-storage.filesystem.dir=${folder.path}/bucket`,
        "-ingester.ring.replication-factor=1",
        "-ingester.client.tls-enabled=true",
        `-server.rpc-tls-cert-path=${PEMS}/server.pem`,
        `-server.rpc-tls-key-path=${PEMS}/server.key.pem`,
      ],
      environment: { ...NONE, SSL_CERT_FILE: CA },
    });
  await using ingester = await member("ingester", gossipPort);
  await using distributor = await member("distributor", 0);
  await push(distributor.url, [Date.now()]);
  assert.equal(await ingester.metric("cortex_ingester_memory_series"), 1);
});

test("a CA that is installed later is trusted after SIGHUP", async () => {
  await using folder = await temporaryFolder("ca");
  using server = await peer();
  await using muninn = await Muninn.launch({
    dataDirectory: join(folder.path, "data"),
    flags: sidecarFlags(server.address, folder.path),
    environment: { ...NONE, SSL_CERT_DIR: folder.path },
  });
  await pollUntil(
    "the refusal",
    WAIT_MS,
    () => /name it in SSL_CERT_FILE/.exec(muninn.program.output) ?? undefined,
  );
  assert.equal(server.seen.requests, 0);
  await copyFile(CA, join(folder.path, "company.crt"));
  muninn.program.signal("SIGHUP");
  await pollUntil("a request", WAIT_MS, () => server.seen.requests > 0 || undefined);
});

/** Whether a tool sent its request, and what it printed. */
async function runTool(
  environment: object,
  within: readonly string[] = [],
): Promise<[boolean, string]> {
  using server = await peer();
  const [command, ...words] = [
    ...within,
    process.execPath,
    LAUNCHER,
    "tool",
    "ring",
    "status",
    `--url=https://${server.address}`,
  ];
  const env = { ...process.env, ...NONE, ...environment };
  const output = await new Promise<string>((resolve) => {
    execFile(command, words, { env }, (_error, stdout, stderr) => resolve(stdout + stderr));
  });
  return [server.seen.requests > 0, output];
}

test("a tool trusts a list in SSL_CERT_DIR despite a damaged file, and NODE_EXTRA_CA_CERTS", async () => {
  await using folder = await temporaryFolder("ca");
  await writeFile(
    join(folder.path, "damaged.pem"),
    "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
  );
  for (const environment of [
    { SSL_CERT_DIR: `${folder.path}:${PEMS}` },
    { NODE_EXTRA_CA_CERTS: CA },
  ]) {
    const [hasSent, output] = await runTool(environment);
    assert.ok(hasSent, output);
  }
});

test("an unknown CA is not trusted, and a mistyped SSL_CERT_FILE is named", async () => {
  const [hasSent, output] = await runTool({ SSL_CERT_FILE: `${CA}x` });
  assert.match(output, /SSL_CERT_FILE: no CA is read from ".*ca\.pemx": ENOENT/);
  assert.ok(!hasSent);
});

test("a CA in the system's store is trusted", { skip: unlessRoot() }, async () => {
  const script = `mount -t tmpfs tmpfs /etc/ssl/certs && cp "${CA}" /etc/ssl/certs/ca-certificates.crt && exec "$@"`;
  const [hasSent, output] = await runTool({}, ["unshare", "--mount", "sh", "-c", script, "sh"]);
  assert.ok(hasSent, output);
});
