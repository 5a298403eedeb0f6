import assert from "node:assert/strict";
import { test } from "node:test";
import { allowedHosts } from "../../src/http/foreign-host.ts";
import { HTTP_DEFAULTS, type HttpOptions } from "../../src/http/options.ts";
import { newHttpFixture } from "./http-fixture.ts";

type Headers = Record<string, string>;

const CHROMIUM = { "user-agent": "Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140" };
const DIRECT = { "accept-language": "en", connection: "keep-alive" };

async function serve(options: Partial<HttpOptions> = {}) {
  const { server } = newHttpFixture(options);
  server.routes((app) => void app.get("/data", () => "data"));
  await server.listen();
  return {
    ask: (host: string, headers: Headers) =>
      server.app.inject({ url: "/data", headers: { ...headers, host } }),
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}

test("on loopback, a browser under a foreign name is refused whatever its page has changed", async () => {
  await using site = await serve();
  const browsers: Headers[] = [
    CHROMIUM,
    { ...CHROMIUM, "x-forwarded-host": "localhost:8080" },
    { ...DIRECT, "user-agent": "Grafana/12.0.0" },
    { ...DIRECT, "user-agent": "node", "accept-language": "" },
    { "user-agent": "curl/8", origin: "null" },
    { "sec-fetch-site": "same-origin", "sec-fetch-mode": "cors" },
  ];
  for (const headers of browsers) {
    for (const host of [
      "site.test:8080",
      "localhost.site.test",
      "127.0.0.1.site.test",
      "xlocalhost",
    ]) {
      const { statusCode, body } = await site.ask(host, headers);
      assert.equal(statusCode, 403, `${host} ${JSON.stringify(headers)}`);
      assert.match(body, /-server\.http-allowed-hosts \(server\.http_allowed_hosts\)/);
    }
    for (const host of [
      "LocalHost:8080",
      "localhost.",
      "a.localhost",
      "127.0.0.1:1",
      "[::1]:8080",
    ]) {
      assert.equal((await site.ask(host, headers)).statusCode, 200, host);
    }
  }
});

test("programs pass under any name, as they come through a proxy", async () => {
  await using site = await serve();
  const programs: Headers[] = [
    { "user-agent": "Prometheus/3.5.0" },
    { "user-agent": "python-requests/2.32", connection: "keep-alive" },
    { "user-agent": "Mozilla/5.0 (Windows NT; Windows NT 10.0) WindowsPowerShell/5.1" },
    { ...DIRECT, "user-agent": "node", "sec-fetch-mode": "cors" },
    { "user-agent": "Grafana/12.0.0", "accept-language": "en", connection: "close" },
    { ...DIRECT, "user-agent": "Grafana/12.0.0", "sec-fetch-site": "same-origin" },
  ];
  for (const headers of programs) {
    assert.equal((await site.ask("metrics.test", headers)).statusCode, 200, headers["user-agent"]);
  }
});

test("listed names pass, as people type them", async () => {
  await using site = await serve({ allowedHosts: ["A.test", "https://b.test:8443/", "*.c.test"] });
  for (const host of ["a.test:8080", "b.test", "x.y.c.test"]) {
    assert.equal((await site.ask(host, CHROMIUM)).statusCode, 200, host);
  }
  for (const host of ["x.a.test", "xc.test"]) {
    assert.equal((await site.ask(host, CHROMIUM)).statusCode, 403, host);
  }
});

test("names are checked without credentials, on loopback or once some are listed", () => {
  const isChecked = (address: string, options: Partial<HttpOptions>): boolean =>
    allowedHosts({ ...HTTP_DEFAULTS, ...options }, address) !== undefined;
  assert.equal(isChecked("::", {}), false);
  assert.equal(isChecked("::", { allowedHosts: ["localhost"] }), true);
  assert.equal(isChecked("::1", {}), true);
  assert.equal(isChecked("::1", { allowedHosts: ["*"] }), false);
  assert.equal(isChecked("::1", { credentialsFile: "credentials.yaml" }), false);
});
