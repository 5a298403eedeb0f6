import assert from "node:assert/strict";
import type { IncomingHttpHeaders } from "node:http";
import { test } from "node:test";
import { crossSiteRefusal } from "../../src/http/cross-site.ts";

const CHROME = { "user-agent": "Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140" };

function isRefused(headers: IncomingHttpHeaders): boolean {
  return crossSiteRefusal({ host: "muninn:8080", ...headers }) !== undefined;
}

test("programs and our own pages pass", () => {
  assert.equal(isRefused({}), false);
  assert.equal(isRefused({ "user-agent": "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4" }), false);
  assert.equal(isRefused({ "user-agent": "node", "sec-fetch-mode": "cors" }), false);
  assert.equal(isRefused({ ...CHROME, "sec-fetch-site": "same-origin" }), false);
  assert.equal(isRefused({ ...CHROME, origin: "http://muninn:8080" }), false);
  assert.equal(isRefused({ ...CHROME, referer: "http://muninn:8080/status" }), false);
  assert.equal(isRefused({ origin: "http://proxy", "x-forwarded-host": "Proxy, inner" }), false);
});

test("other sites are refused, also over plain HTTP, where a GET tells nothing of its site", () => {
  assert.equal(isRefused({ "sec-fetch-site": "same-site", origin: "http://muninn:8080" }), true);
  assert.equal(isRefused({ origin: "http://muninn:3000" }), true);
  assert.equal(isRefused({ origin: "null" }), true);
  assert.equal(isRefused({ ...CHROME, referer: "http://elsewhere.test/" }), true);
  assert.equal(isRefused(CHROME), true);
});
