import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { rpcExposureWarning } from "../../src/cluster/rpc-security.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { RpcConnection } from "../../src/rpc/http/rpc-connection.ts";
import { type AppFixture, during, newApp, until } from "../app/app-fixture.ts";
import { member, newNetwork } from "../app/member-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { installCertificate, pem, servedName } from "../testkit/tls/files.ts";

test("the certificates of RPC are reloaded, the caller's and the port's [slow]", async () => {
  const disk = new MemoryFileSystem();
  await installCertificate(disk, "server", "server");
  await installCertificate(disk, "client", "stranger");
  await disk.writeFileAtomic("/ca.pem", Buffer.from(pem("ca")));
  const { server, ingesterClient, memberlist } = defaultConfig();
  const { app, clock } = newApp({
    disk,
    config: {
      target: ["distributor"],
      memberlist: { ...memberlist, joinMembers: ["10.0.0.9"] },
      server: {
        ...server,
        httpListenAddress: "127.0.0.1",
        httpListenPort: 0,
        rpcListenAddress: "127.0.0.1",
        rpcListenPort: 0,
        rpcTls: { certFile: "/server.pem", keyFile: "/server.key.pem", clientCaFile: "/ca.pem" },
      },
      ingesterClient: {
        ...ingesterClient,
        tlsEnabled: true,
        tlsCaFile: "/ca.pem",
        tlsCertFile: "/client.pem",
        tlsKeyFile: "/client.key.pem",
      },
    },
  });
  await during(clock, app.start());
  const rpc = must(app.parts.rpc, "a member has RPC");
  const { port } = must(rpc.address, "it listens");
  const peer = { instanceId: "self", address: `127.0.0.1:${port}` };
  const connection = new RpcConnection(peer, rpc.clientOptions(), clock);
  const call = () =>
    connection.call({
      path: "/rpc/v1/health",
      tenant: "",
      body: Buffer.alloc(0),
      timeoutMs: 60_000,
      responseMaxBytes: 4096,
    });

  await assert.rejects(call(), { code: "ingester-unreachable" });
  await installCertificate(disk, "client", "client");
  await clock.advance(4_000);
  assert.equal((await call()).kind, "bytes");

  await installCertificate(disk, "server", "stranger");
  await clock.advance(4_000);
  assert.equal(await servedName(port), "stranger");
  await connection.close();
  await during(clock, app.stop());
});

/** Starts it, and waits until it says that it is refused. */
async function startRefused(
  { app, clock }: AppFixture,
  why: RegExp,
): Promise<{ started: Promise<void> }> {
  const started = app.start();
  await until(clock, () => app.readiness().isReady || why.test(app.readiness().reasons.join()));
  assert.match(app.readiness().reasons.join(), why);
  assert.equal(app.parts.rings?.distributor.view.members.length, 0);
  return { started };
}

test("a member whose certificate the others refuse is not ready until it has another [slow]", async () => {
  const shared = { ...newNetwork(), replicationFactor: 1 };
  const { clock } = shared;
  const withTls = async (client: "client" | "stranger") => {
    const disk = new MemoryFileSystem();
    await installCertificate(disk, "server", "server");
    await installCertificate(disk, "client", client);
    await disk.writeFileAtomic("/ca.pem", Buffer.from(pem("ca")));
    const rpcTls = { certFile: "/server.pem", keyFile: "/server.key.pem", clientCaFile: "/ca.pem" };
    const files = {
      tlsCaFile: "/ca.pem",
      tlsCertFile: "/client.pem",
      tlsKeyFile: "/client.key.pem",
    };
    const ingesterClient = { ...defaultConfig().ingesterClient, tlsEnabled: true, ...files };
    return { ...shared, disk, server: { rpcTls }, ingesterClient };
  };
  const first = member("10.0.0.1", ["ingester"], await withTls("client"));
  await during(clock, first.app.start());
  const why = /refuse its RPC calls: .*member 10\.0\.0\.1/;
  const join = ["10.0.0.1"];
  const plain = member("10.0.0.2", ["distributor"], { ...shared, join });
  const { started: plainStarted } = await startRefused(plain, why);

  const options = await withTls("stranger");
  const stranger = member("10.0.0.3", ["distributor"], { ...options, join });
  const { started } = await startRefused(stranger, why);
  await installCertificate(options.disk, "client", "client");
  await during(clock, started);
  assert.equal(stranger.app.readiness().isReady, true);

  await during(clock, Promise.all([first.app.stop(), stranger.app.stop()]));
  await during(clock, plainStarted);
  await during(clock, plain.app.stop());
});

test("an RPC port that anybody can use is warned of", () => {
  const config = defaultConfig();
  assert.match(rpcExposureWarning(config, "::") ?? "", /-cluster.secret/);
  assert.equal(rpcExposureWarning(config, "127.0.0.1"), undefined);
  const server = { ...config.server, rpcSecret: "secret" };
  assert.equal(rpcExposureWarning({ ...config, server }, "::"), undefined);
});
