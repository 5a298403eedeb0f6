import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { test } from "node:test";
import { httpListenAddress } from "../../src/app/listen-address.ts";
import { rulerOptions } from "../../src/app/ruler-options.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { type Loaded, loadConfig } from "../../src/config/load.ts";
import { printConfig } from "../../src/config/print.ts";
import { SOURCE_FILE, sourceIdOf } from "../../src/sidecar/source-id.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { type AppFixture, during, newApp, portOf, push } from "./app-fixture.ts";

const WAL = "/data/wal";
const MARK = "~loopback-default";
const NEEDED = { code: "listen-address-needed" };
const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some((one) => one?.address === "::1");

async function load(flags: readonly string[], file?: string): Promise<Loaded> {
  const argv = file === undefined ? flags : [...flags, "-config.file=muninn.yaml"];
  const loaded = await loadConfig({ argv, readFile: async () => file ?? "", env: {} });
  assert.ok("config" in loaded, "errors" in loaded ? loaded.errors.join("\n") : "");
  return loaded;
}

async function appOn(disk: MemoryFileSystem, ...flags: string[]): Promise<AppFixture> {
  const { config, explicit } = await load([
    "-data-dir=/data",
    "-server.http-listen-port=0",
    ...flags,
  ]);
  return newApp({ disk, config, explicit: [...explicit] });
}

/** Starts, takes a push and stops. Resolves to the bound address. */
async function run(disk: MemoryFileSystem, ...flags: string[]): Promise<string> {
  const { app, server, clock } = await appOn(disk, ...flags);
  try {
    await during(clock, app.start());
    assert.equal((await during(clock, push(server, "a", clock.nowMs()))).status, 200);
    return (server.app.server.address() as AddressInfo).address;
  } finally {
    await during(clock, app.stop());
  }
}

test("by default the port is open on both loopback addresses, and on no other [slow]", async () => {
  const { app, server, clock } = await appOn(new MemoryFileSystem());
  await during(clock, app.start());
  const ready = (host: string): Promise<Response> =>
    fetch(`http://${host}:${portOf(server)}/ready`);
  for (const host of ["localhost", "127.0.0.1", ...(HAS_IPV6 ? ["[::1]"] : [])]) {
    assert.equal(await (await ready(host)).text(), "ready\n", host);
  }
  await assert.rejects(ready("127.0.0.2"));
  assert.equal(server.url, `http://localhost:${portOf(server)}`);
  await during(clock, app.stop());
});

test("a start is refused if another program would get the requests for localhost", async () => {
  await using other = createServer().listen(0, HAS_IPV6 ? "::1" : "127.0.0.1");
  await once(other, "listening");
  const listenPort = (other.address() as AddressInfo).port;
  const { server } = newHttpFixture({ listenAddress: "localhost", listenPort });
  await assert.rejects(server.listen(), { code: "listen-failed" });
  assert.equal(server.app.server.listening, false);
});

test("only credentials, verified client certificates or an address open the port [slow]", async () => {
  const tls = ["-server.http-tls-cert-path=c", "-server.http-tls-key-path=k"];
  const clients = [...tls, "-server.http-tls-ca-path=ca"];
  const printed = printConfig((await load([])).config, "full");
  for (const [expected, flags, file] of [
    ["localhost", []],
    ["localhost", [], printed],
    ["localhost", [], "server:\n  http_listen_address:\n"],
    ["localhost", ["-config.expand-env"], "server:\n  http_listen_address: ${UNSET:}\n"],
    ["localhost", tls],
    ["localhost", [...clients, "-server.http-tls-client-auth=VerifyClientCertIfGiven"]],
    ["", [...clients, "-server.http-tls-client-auth=RequireAndVerifyClientCert"]],
    ["", ["-auth.credentials-file=c"]],
    ["", [], 'server: {http_listen_address: ""}'],
    ["127.0.0.1", ["-auth.credentials-file=c", "-server.http-listen-address=127.0.0.1"]],
  ] as const) {
    const { config } = await load(flags, file);
    assert.equal(httpListenAddress(config), expected, `${flags.join(" ")} ${file?.slice(0, 60)}`);
  }
});

test("links in alerts lead to where the port is open", async () => {
  assert.equal(rulerOptions((await load([])).config, "vm").externalUrl, "http://localhost:8080");
  const { config } = await load(["-server.http-listen-address=::"]);
  assert.equal(rulerOptions(config, "vm").externalUrl, "http://vm:8080");
});

test("a new installation restarts, also without the address that it began with [slow]", async () => {
  for (const flags of [[], ["-server.http-listen-address=127.0.0.1"]]) {
    const disk = new MemoryFileSystem();
    await run(disk, ...flags);
    assert.equal(await run(disk), "127.0.0.1");
  }
});

test("the data directory of an earlier release is refused until one of the printed lines is added [slow]", async () => {
  const disk = new MemoryFileSystem();
  await run(disk);
  await disk.remove(`${WAL}/${MARK}`);
  const names = await disk.list(WAL);
  const message = await run(disk).catch(String);
  await assert.rejects(run(disk), NEEDED);
  assert.deepEqual(await disk.list(WAL), names);

  const flags = message.match(/-server\.http-listen-address=\S+/g) ?? [];
  const lines = message.match(/http_listen_address: \S+/g) ?? [];
  const ofLine = async (line: string): Promise<string> =>
    httpListenAddress((await load([], `server:\n  ${line}`)).config);
  assert.deepEqual(await Promise.all(lines.map(ofLine)), ["::", "localhost"]);
  const bound = [];
  for (const flag of flags) bound.push(await run(disk, flag));
  assert.deepEqual(bound, [HAS_IPV6 ? "::" : "0.0.0.0", "127.0.0.1"]);
  // A flag that was typed once must not let the service file's start cut senders off.
  await assert.rejects(run(disk), NEEDED);
});

test("an earlier release is also known by its blocks directory, if only that was on a volume [slow]", async () => {
  const runOn = async (disk: MemoryFileSystem, ...flags: string[]): Promise<void> => {
    const argv = ["-blocks-storage.tsdb.dir=/volume", "-server.http-listen-port=0", ...flags];
    const loaded = await loadConfig({ argv, readFile: async () => "", env: {}, disk });
    assert.ok("config" in loaded);
    const { app, clock } = newApp({ disk, config: loaded.config, explicit: [...loaded.explicit] });
    try {
      await during(clock, app.start());
    } finally {
      await during(clock, app.stop());
    }
  };
  const fresh = new MemoryFileSystem();
  await runOn(fresh);
  await runOn(fresh);

  const disk = new MemoryFileSystem();
  await runOn(disk, "-ingester.wal.dir=/old-container/wal");
  await assert.rejects(runOn(disk), { ...NEEDED, message: /^\/volume was written/ });
  await runOn(disk, "-server.http-listen-address=localhost");
  await assert.rejects(runOn(disk), NEEDED);
});

test("a member of a cluster needs an address, unless the cluster is on loopback", async () => {
  const disk = new MemoryFileSystem();
  for (const target of ["all", "distributor", "querier", "compactor"]) {
    const member = [`-target=${target}`, "-memberlist.join=10.0.0.2"];
    await assert.rejects(appOn(disk, ...member), { ...NEEDED, message: /listen-address=::/ });
    for (const flag of ["-memberlist.bind-addr=127.0.0.1", "-server.http-listen-address=::"]) {
      await (await appOn(disk, ...member, flag)).app.stop();
    }
  }
});

async function startAndStop({ app, clock }: AppFixture): Promise<void> {
  try {
    await during(clock, app.start());
  } finally {
    await during(clock, app.stop());
  }
}

test("a lone sidecar is refused beside a Prometheus where an earlier release ran", async () => {
  const files = new MemoryFileSystem();
  const flags = ["-target=sidecar", "-sidecar.tsdb-path=/prom", "-sidecar.tenant=a"];
  const runSidecar = async (...more: string[]) =>
    startAndStop(await appOn(files, ...flags, ...more));
  await files.makeDirectory("/prom");
  await runSidecar();
  const deps = { files, random: new SeededRandom(1), logger: new MemoryLogger(), hostName: "h" };
  await sourceIdOf("/prom", deps);
  await runSidecar();

  await files.writeFileAtomic(`/prom/${SOURCE_FILE}`, Buffer.from('{"version":1,"source":"a"}'));
  const message = /^\/prom\/muninn.sidecar.json was written .*listen-address=::/;
  await assert.rejects(runSidecar(), { ...NEEDED, message });
  await runSidecar("-server.http-listen-address=localhost");
  await assert.rejects(runSidecar(), NEEDED);
});

test("a lone ruler has nothing that tells of an upgrade, so it needs an address", async () => {
  const disk = new MemoryFileSystem();
  await assert.rejects(appOn(disk, "-target=ruler"), { ...NEEDED, message: /listen-address=::/ });
  await startAndStop(await appOn(disk, "-target=ruler", "-server.http-listen-address=localhost"));
});
