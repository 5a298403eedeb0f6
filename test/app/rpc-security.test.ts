import assert from "node:assert/strict";
import { test } from "node:test";
import { rpcExposureWarning } from "../../src/app/rpc-security.ts";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { PATHS } from "../../src/rpc/http/protocol.ts";
import { RpcConnection } from "../../src/rpc/http/rpc-connection.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { installCertificate, pem, servedName } from "../testkit/tls/files.ts";
import { during, newApp } from "./app-fixture.ts";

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
      path: PATHS.health,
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

test("an RPC port that anybody can use is warned of", () => {
  const config = defaultConfig();
  assert.match(rpcExposureWarning(config, "::") ?? "", /-cluster.secret/);
  assert.equal(rpcExposureWarning(config, "127.0.0.1"), undefined);
  const server = { ...config.server, rpcSecret: "secret" };
  assert.equal(rpcExposureWarning({ ...config, server }, "::"), undefined);
});
