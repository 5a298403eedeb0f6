/** What proxies do to connections. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { type TestContext, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import type { PostRequest } from "../../../src/sys/http-poster.ts";
import { pemFile } from "../../testkit/client-tls.ts";
import { attempt, basic, rigFor, serve } from "./loopback.ts";
import { Rig } from "./rig.ts";

const pem = (name: string): Buffer => readFileSync(pemFile(name));
const reasonOf = (rig: Rig) => (rig.logger.lines[0]?.fields["reason"] ?? "") as string;

async function listen(t: TestContext, server: Server): Promise<string> {
  server.on("connection", (socket) => t.after(() => socket.on("error", () => {}).destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a 2xx counts as delivered although its body is cut off", async (t) => {
  const server = createServer((request, response) =>
    request.resume().on("end", () => {
      response.socket?.end("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{");
    }),
  );
  const rig = rigFor(t, `http://${await listen(t, server)}`, {});
  await attempt(rig);
  assert.deepEqual([rig.logger.lines, await rig.metric("queue_length")], [[], 0]);
});

for (const close of ["destroy", "resetAndDestroy"] as const) {
  test(`a request that meets the end of an idle connection is repeated: ${close}`, async (t) => {
    const used = new WeakSet<Socket>();
    let closed = 0;
    const server = createServer(({ socket }, response) => {
      response.sendDate = false;
      if (used.has(socket)) {
        closed++;
        socket[close]();
      } else response.end();
      used.add(socket);
    });
    const rig = rigFor(t, `http://${await listen(t, server)}`, {});
    for (let round = 0; round < 4; round++) await attempt(rig);
    assert.ok(closed > 0);
    assert.deepEqual([rig.logger.lines, await rig.metric("errors_total")], [[], 0]);
  });
}

test("HTTPS goes through a tunnel, with the server's name and the proxy's password", async (t) => {
  const target = await serve(t, undefined, { cert: pem("server"), key: pem("server.key") });
  const tunnels = new Set<string>();
  const proxy = createServer().on("connect", ({ url, headers }, socket) => {
    tunnels.add(`${url} ${headers["proxy-authorization"]}`);
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(Number(target.address.split(":")[1]), "127.0.0.1"), socket, () => {});
  });
  const proxyUrl = `http://u:p@${await listen(t, proxy)}`;
  const rig = rigFor(t, "https://ingester.test", { proxyUrl, tlsCaPath: "/ca" });
  await rig.fileSystem.writeFileAtomic("/ca", pem("ca"));
  await attempt(rig);
  assert.deepEqual([...tunnels], [`ingester.test:443 ${basic("u:p")}`]);
  const { socket, headers } = target.seen[0]?.request ?? assert.fail(reasonOf(rig));
  assert.equal((socket as TLSSocket).servername, "ingester.test");
  assert.equal(headers["proxy-authorization"], undefined);
});

test("a proxy that hangs up on CONNECT is asked once per attempt", { timeout: 9000 }, async (t) => {
  let tunnels = 0;
  const proxy = createServer().on("connect", (_, socket) => {
    tunnels++;
    socket.end();
  });
  const rig = rigFor(t, "https://am.test", { proxyUrl: `http://${await listen(t, proxy)}` });
  await attempt(rig);
  assert.equal(tunnels, 1);
  assert.match(reasonOf(rig), /Proxy Connection failed/);
});

test("the timeout also ends the wait for a tunnel", { timeout: 9000 }, async (t) => {
  const proxy = createServer().on("connect", () => {});
  const rig = rigFor(t, "https://am.test", { proxyUrl: `http://${await listen(t, proxy)}` });
  rig.send("1");
  await once(proxy, "connect");
  await rig.clock.advance(10_000);
  while (reasonOf(rig) === "") await setTimeout(2, undefined, { signal: t.signal });
  assert.match(reasonOf(rig), /notification_timeout/);
});

test("a proxy's 407 is reported, and the alert is kept", { timeout: 9000 }, async (t) => {
  const proxy = createServer((_, response) => response.writeHead(407).end("no"));
  proxy.on("connect", (_, socket) => socket.end("HTTP/1.1 407 No\r\n\r\n"));
  const proxyUrl = `http://${await listen(t, proxy)}`;
  for (const scheme of ["http", "https"]) {
    const rig = rigFor(t, `${scheme}://am.test`, { proxyUrl });
    await attempt(rig);
    assert.match(reasonOf(rig), /407/);
    assert.equal(await rig.metric("queue_length"), 1);
  }
});

test("the proxy variables apply with proxy_from_environment, unless there is a proxy_url", async () => {
  const on = { proxyFromEnvironment: true };
  for (const [alertmanagerUrl, client, expected] of [
    ["http://am.test", {}, undefined],
    ["http://am.test", on, "http://plain.test:3128"],
    ["https://am.test", on, "http://secure.test"],
    ["https://am.inside.test", on, undefined],
    ["http://10.1.2.3", on, undefined],
    ["http://localhost:9093", on, undefined],
    ["https://am.inside.test", { ...on, proxyUrl: "http://own.test" }, "http://own.test"],
  ] as const) {
    const proxies = new Set<string | undefined>();
    const post = async ({ transport }: PostRequest) => {
      proxies.add(transport.proxyUrl);
      return { status: 200, body: "" };
    };
    const rig = new Rig({ post, close: async () => {} }, { alertmanagerUrl, client });
    Object.assign(rig.environment, {
      http_proxy: "plain.test:3128",
      HTTPS_PROXY: "http://secure.test",
      NO_PROXY: "inside.test, 10.0.0.0/8",
    });
    rig.send("1");
    await rig.clock.advance(0);
    assert.deepEqual([...proxies], [expected], alertmanagerUrl);
  }
});

test("repeated slashes in a path prefix count as one", async (t) => {
  const { address, seen } = await serve(t);
  await attempt(rigFor(t, `http://${address}//a//b%20c/`, {}));
  assert.equal(seen[0]?.request.url, "/a/b%20c/api/v2/alerts");
});
