/** The notifier with its real HTTP client, against servers on loopback. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request as httpRequest } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { pemFile } from "../../testkit/client-tls.ts";
import { attempt, basic, rigFor, type Seen, serve } from "./loopback.ts";

test("the request has Alertmanager's v2 form, the tenant and the URL's credentials", async (t) => {
  const { address, seen } = await serve(t);
  const rig = rigFor(t, `http://user:p%40ss@${address}/alertmanager/`, {});
  const annotations = [{ name: "__proto__", value: 'é "x"\n' }];
  rig.notifier.send("team-a", [
    rig.alert("A", { annotations, endsAtMs: 1e3, generatorUrl: "http://g/" }),
  ]);
  await rig.notifier.stop();
  const [{ request, body }] = seen as [Seen];
  assert.equal(`${request.method} ${request.url}`, "POST /alertmanager/api/v2/alerts");
  const { authorization, "x-scope-orgid": tenant, "content-type": type } = request.headers;
  assert.deepEqual(
    [authorization, tenant, type],
    [basic("user:p@ss"), "team-a", "application/json"],
  );
  assert.deepEqual(JSON.parse(body), [
    {
      labels: { alertname: "A" },
      annotations: { ["__proto__"]: 'é "x"\n' },
      startsAt: "1970-01-01T00:00:00.000Z",
      endsAt: "1970-01-01T00:00:01.000Z",
      generatorURL: "http://g/",
    },
  ]);
});

for (const [date, lastEnd] of [
  ["Tue, 01 Jan 2030 00:00:00 GMT", "2030-01-01T00:04"],
  ["2030", "2023-"],
] as const) {
  test(`the Date "${date}" gives an alert the end ${lastEnd}`, async (t) => {
    const { address, seen } = await serve(t, () => [200, "", { date }]);
    const rig = rigFor(t, `http://${address}`, {});
    rig.send("1");
    await rig.notifier.stop();
    assert.ok(seen.at(-1)?.body.includes(`"endsAt":"${lastEnd}`), seen.at(-1)?.body);
  });
}

test("basic authentication overrides the URL, and a token file is read again", async (t) => {
  const { address, seen } = await serve(t);
  const client = { basicAuthUsername: "a", basicAuthPassword: "b" };
  const overridden = rigFor(t, `http://u:hidden@${address}`, client);
  await attempt(overridden);
  assert.doesNotMatch(await overridden.registry.metrics(), /hidden/);
  await attempt(rigFor(t, `http://${address}`, { bearerToken: "fixed" }));
  const rig = rigFor(t, `http://${address}`, { bearerTokenFile: "/token" });
  for (const token of ["one\n", "two\r\n"]) {
    await rig.fileSystem.writeFileAtomic("/token", Buffer.from(token));
    await attempt(rig);
  }
  assert.deepEqual(
    seen.map(({ request }) => request.headers.authorization),
    [basic("a:b"), "Bearer fixed", "Bearer one", "Bearer two"],
  );
});

test("an OAuth2 token is kept until it expires or is refused", async (t) => {
  let issued = 0;
  const issuer = await serve(t, ({ body }) =>
    body.includes("client_secret=s")
      ? [200, JSON.stringify({ access_token: `t${++issued}`, expires_in: 60 })]
      : [401, '{"error":"invalid_client"}'],
  );
  const { address, seen } = await serve(t, ({ request }) => [
    request.headers.authorization === "Bearer t2" ? 401 : 200,
    "",
  ]);
  const oauth2 = {
    clientId: "c d",
    clientSecret: "s",
    tokenUrl: `http://${issuer.address}/token`,
    scopes: ["x", "y"],
    endpointParams: { audience: "am" },
  };
  const rig = rigFor(t, `http://${address}`, { oauth2 });
  await attempt(rig);
  await attempt(rig);
  await rig.clock.advance(50_000);
  await attempt(rig);
  await attempt(rig);
  const tokens = seen.slice(0, 4).map(({ request }) => request.headers.authorization);
  assert.deepEqual(tokens, ["Bearer t1", "Bearer t1", "Bearer t2", "Bearer t3"]);
  assert.equal(issuer.seen[0]?.request.headers.authorization, basic("c%20d:s"));
  assert.equal(issuer.seen[0].body, "grant_type=client_credentials&scope=x+y&audience=am");

  const wrong = rigFor(t, `http://${address}`, { oauth2: { ...oauth2, clientSecret: "w" } });
  await attempt(wrong);
  assert.match(String(wrong.logger.lines[0]?.fields["reason"]), /status 401 .*invalid_client/);
});

test("TLS with a private authority, a client certificate and a server name [slow]", async (t) => {
  const pem = (name: string): Buffer => readFileSync(pemFile(name));
  const ciphers: string[] = [];
  const { address } = await serve(
    t,
    ({ request, body }) => {
      if (body !== "[]") ciphers.push((request.socket as TLSSocket).getCipher().standardName);
      return [200, ""];
    },
    {
      ca: pem("ca"),
      cert: pem("server"),
      key: pem("server.key"),
      requestCert: true,
      maxVersion: "TLSv1.2",
    },
  );
  const good = { tlsCaPath: "/ca", tlsCertPath: "/client", tlsKeyPath: "/client.key" };
  const suite = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256";
  for (const [change, expected] of [
    [{}, /^$/],
    [{ tlsServerName: "ingester.test" }, /^$/],
    [{ tlsCaPath: "", tlsInsecureSkipVerify: true }, /^$/],
    [{ tlsCipherSuites: `${suite},TLS_RSA_WITH_AES_128_CBC_SHA` }, /^$/],
    [{ tlsServerName: "other.test" }, /altnames/],
    [{ tlsCaPath: "" }, /certificate/],
    [{ tlsEnabled: false }, /handshake failure/],
    [{ tlsCaPath: "/missing" }, /^tls_ca_path: /],
    [{ tlsCertPath: "", tlsKeyPath: "" }, /handshake failure/],
    [{ tlsMinVersion: "VersionTLS13" }, /protocol version/],
  ] as const) {
    const rig = rigFor(t, `https://${address}`, { ...good, ...change });
    for (const name of ["ca", "client", "client.key"]) {
      await rig.fileSystem.writeFileAtomic(`/${name}`, pem(name));
    }
    await attempt(rig);
    assert.match((rig.logger.lines[0]?.fields["reason"] ?? "") as string, expected);
  }
  assert.deepEqual([ciphers.length, ciphers[3]], [4, suite]);
});

test("requests go through the proxy", async (t) => {
  const [proxy, target] = [await serve(t), await serve(t)];
  await attempt(rigFor(t, `http://${target.address}`, { proxyUrl: `http://u:p@${proxy.address}` }));
  const [{ request }] = proxy.seen as [Seen];
  assert.equal(request.url, `http://${target.address}/api/v2/alerts`);
  assert.equal(request.headers["proxy-authorization"], basic("u:p"));
  assert.equal(target.seen.length, 0);
});

test("an HTTPS proxy is verified with the client's authority", async (t) => {
  const pem = (name: string): Buffer => readFileSync(pemFile(name));
  const target = await serve(t);
  const proxy = createTlsServer(
    { cert: pem("server"), key: pem("server.key") },
    (request, response) => {
      const { url = "", method, headers } = request;
      request.pipe(httpRequest(url, { method, headers }, (answer) => answer.pipe(response)));
    },
  );
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close());
  const proxyUrl = `https://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  for (const [tlsCaPath, tlsServerName, expected] of [
    ["", "", /certificate/],
    ["/ca", "", /^$/],
    ["/ca", "127.0.0.1", /^$/],
    ["/ca", "192.0.2.1", /Secure Proxy Connection failed/],
  ] as const) {
    const rig = rigFor(t, `http://${target.address}`, { proxyUrl, tlsCaPath, tlsServerName });
    await rig.fileSystem.writeFileAtomic("/ca", pem("ca"));
    await attempt(rig);
    assert.match((rig.logger.lines[0]?.fields["reason"] ?? "") as string, expected);
  }
  assert.equal(target.seen.length, 2);
});

test("the proxy gets a user or a password that stands alone", async (t) => {
  const [proxy, target] = [await serve(t), await serve(t)];
  for (const user of ["u@", "u%40x:@", ":p@", ""]) {
    const proxyUrl = `http://${user}${proxy.address}`;
    await attempt(rigFor(t, `http://${target.address}`, { proxyUrl }));
  }
  assert.deepEqual(
    proxy.seen.map(({ request }) => request.headers["proxy-authorization"]),
    [basic("u:"), basic("u@x:"), basic(":p"), undefined],
  );
});

test("a SOCKS5 proxy gets its credentials without percent escapes", async (t) => {
  const logins: string[] = [];
  // RFC 1928 and 1929: it asks for a user and a password, and refuses them.
  const proxy = createTcpServer((socket) => {
    socket.once("data", () => {
      socket.once("data", (login) => {
        logins.push(String(login));
        socket.end(Uint8Array.of(1, 1));
      });
      socket.write(Uint8Array.of(5, 2));
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close());
  const proxyUrl = `socks5://u%40x:p%2Fq@127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  await attempt(rigFor(t, `http://${(await serve(t)).address}`, { proxyUrl }));
  assert.equal(logins[0], "\x01\x03u@x\x03p/q");
});

test("an Alertmanager gets a password that stands alone in its URL", async (t) => {
  const { address, seen } = await serve(t);
  await attempt(rigFor(t, `http://:p@${address}`, {}));
  assert.equal(seen[0]?.request.headers.authorization, basic(":p"));
});
