import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectPlain, type Socket } from "node:net";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";
import { MEMORY_PER_IDLE_BYTES } from "../../src/http/idle-connections.ts";
import { installCertificate, pem } from "../testkit/tls/files.ts";
import { newHttpFixture } from "./http-fixture.ts";

const TLS = {
  certFile: "/server.pem",
  keyFile: "/server.key.pem",
  clientCaFile: "",
  clientAuth: "NoClientCert",
  minVersion: "TLSv1.2",
} as const;

for (const tls of [undefined, TLS]) {
  test(`beyond three idle connections${tls ? " with TLS" : ""} the oldest is closed, and none that waits for an answer`, async (t) => {
    const { server, fileSystem } = newHttpFixture({ tls }, undefined, 3 * MEMORY_PER_IDLE_BYTES);
    await installCertificate(fileSystem, "server", "server");
    const [arrived, answer] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
    server.routes((app) => {
      app.get("/quick", () => "quick");
      app.get("/slow", () => {
        arrived.resolve();
        return answer.promise;
      });
    });
    const to = { host: "127.0.0.1", port: (await server.listen()).port };
    const sockets: Socket[] = [];
    t.after(() => {
      for (const socket of sockets) socket.destroy();
      return server.shutdown();
    });
    const open = (hasTls = tls !== undefined): Socket => {
      const socket = hasTls ? connectTls({ ...to, ca: pem("ca") }) : connectPlain(to);
      sockets.push(socket);
      return socket;
    };
    const get = async (socket: Socket, path: string): Promise<string> => {
      socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      return String(await once(socket, "data"));
    };

    const slow = get(open(), "/slow");
    await arrived.promise;
    // It sends nothing, not even a handshake.
    const silent = open(false);
    await once(silent, "connect");
    const [first, second] = [open(), open()];
    for (const socket of [second, first]) assert.match(await get(socket, "/quick"), /^HTTP.* 200/);
    for (const oldest of [silent, second]) {
      const closed = once(oldest.resume(), "close");
      assert.match(await get(open(), "/quick"), /^HTTP.* 200/);
      await closed;
    }
    assert.match(await get(first, "/quick"), /^HTTP.* 200/);
    answer.resolve("slow");
    assert.match(await slow, /^HTTP.* 200/);
  });
}
