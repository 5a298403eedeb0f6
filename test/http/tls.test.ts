import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { connect } from "node:tls";
import { PUBLIC } from "../../src/http/access.ts";
import type { HttpTlsOptions } from "../../src/http/options.ts";
import { UndiciClient } from "../../src/sys/http-client.ts";
import { installCertificate, pem, servedName } from "../testkit/tls/files.ts";
import { newHttpFixture } from "./http-fixture.ts";

async function start(t: TestContext, options: Partial<HttpTlsOptions> = {}) {
  const fixture = newHttpFixture({
    tls: {
      certFile: "/server.pem",
      keyFile: "/server.key.pem",
      clientCaFile: "",
      clientAuth: "NoClientCert",
      minVersion: "TLSv1.2",
      ...options,
    },
  });
  const { server, fileSystem } = fixture;
  await installCertificate(fileSystem, "server", "server");
  await fileSystem.writeFileAtomic("/ca.pem", Buffer.from(pem("ca")));
  server.routes((app) => void app.get("/ready", PUBLIC, () => "ready"));
  const { port } = await server.listen();
  t.after(() => server.shutdown());
  const isServed = (client?: string): Promise<boolean> =>
    new UndiciClient()
      .request({
        method: "GET",
        url: `https://127.0.0.1:${port}/ready`,
        accept: "*/*",
        timeoutMs: 30_000,
        tls: { ca: pem("ca"), cert: client && pem(client), key: client && pem(`${client}.key`) },
      })
      .then(
        ({ body }) => body === "ready",
        () => false,
      );
  return { ...fixture, port, isServed };
}

test("a renewed certificate is served without a restart; an unusable one is not", async (t) => {
  const { port, fileSystem, clock, server, isServed } = await start(t);
  assert.equal(await isServed(), true);
  for (const [text, problem] of [
    [pem("stranger"), /the key is not that of the certificate/],
    ["", /holds no PEM certificate/],
    [pem("server") + pem("ca").slice(0, 200), /corrupt certificate/],
  ] as const) {
    await fileSystem.writeFileAtomic("/server.pem", Buffer.from(text));
    await clock.advance(4_000);
    assert.match(server.files.failures.join(), problem);
    assert.equal(await servedName(port), "server");
  }
  await installCertificate(fileSystem, "server", "stranger");
  await clock.advance(4_000);
  assert.equal(await servedName(port), "stranger");
  assert.deepEqual(server.files.failures, []);
});

test("client_auth_type means what it means in Mimir [slow]", async (t) => {
  // Without a certificate, with one of our authority, with a stranger's.
  for (const [clientAuth, expected] of [
    ["RequestClientCert", [true, true, true]],
    ["RequireAnyClientCert", [false, true, true]],
    ["VerifyClientCertIfGiven", [true, true, false]],
    ["RequireAndVerifyClientCert", [false, true, false]],
  ] as const) {
    const { isServed } = await start(t, { clientAuth, clientCaFile: "/ca.pem" });
    const served = [await isServed(), await isServed("client"), await isServed("stranger")];
    assert.deepEqual(served, expected, clientAuth);
  }
});

test("the minimum version holds", async (t) => {
  const { port } = await start(t, { minVersion: "TLSv1.3" });
  const socket = connect({ host: "127.0.0.1", port, ca: pem("ca"), maxVersion: "TLSv1.2" });
  await assert.rejects(once(socket, "secureConnect"), /protocol version/);
});

test("a shutdown does not wait for a connection that has asked nothing", async (t) => {
  const { port, server } = await start(t);
  const accepted = once(server.app.server, "secureConnection");
  const socket = connect({ host: "127.0.0.1", port, ca: pem("ca") }).on("error", () => undefined);
  const closed = new Promise((resolve) => socket.resume().once("close", resolve));
  await accepted;
  await server.shutdown();
  await closed;
  assert.equal(server.app.server.listening, false);
});

test("a client CA that is removed is not trusted, even if the files have a fault", async (t) => {
  for (const [path, text] of [
    ["/server.key.pem", ""],
    ["/ca.pem", pem("stranger") + pem("ca").slice(0, 200)],
  ] as const) {
    const { fileSystem, clock, server, isServed, port } = await start(t, {
      clientAuth: "RequireAndVerifyClientCert",
      clientCaFile: "/ca.pem",
    });
    assert.equal(await isServed("client"), true);
    await fileSystem.writeFileAtomic("/ca.pem", Buffer.from(pem("stranger")));
    await fileSystem.writeFileAtomic(path, Buffer.from(text));
    await clock.advance(4_000);
    assert.equal(server.files.failures.length, 1);
    assert.equal(await isServed("client"), false);
    assert.equal(await servedName(port), "server");
  }
});
