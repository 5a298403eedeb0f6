import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { test } from "node:test";
import Fastify from "fastify";
import { registerLifecycleRoutes } from "../../src/ingester/lifecycle-routes.ts";
import type { Lifecycler } from "../../src/ingester/lifecycler.ts";

for (const action of ["flush", "shutdown"]) {
  test(`the write timeout does not cut off /ingester/${action}`, async (context) => {
    const app = Fastify({ connectionTimeout: 120_000, forceCloseConnections: true });
    context.after(() => app.close());
    const sockets: Socket[] = [];
    app.server.on("connection", (socket) => sockets.push(socket));
    const lifecycler = { [action]: async () => assert.equal(sockets[0]?.timeout, 0) };
    registerLifecycleRoutes(app, lifecycler as unknown as Lifecycler);
    const url = await app.listen({ host: "127.0.0.1", port: 0 });
    assert.equal((await fetch(`${url}/ingester/${action}`, { method: "POST" })).status, 204);
  });
}
