import assert from "node:assert/strict";
import { test } from "node:test";
import type { InjectOptions } from "fastify";
import { OpError } from "../../src/base/errors.ts";
import { clusterPages } from "./cluster-fixture.ts";
import { fakeQueries } from "./queries-fixture.ts";

const FORM = { "content-type": "application/x-www-form-urlencoded" };

function browser() {
  const { server } = clusterPages({}, { queries: fakeQueries() });
  server.routes((app) => {
    const config = { access: "operator", changesStateOnGet: () => true } as const;
    app.get("/changes", { config }, () => "done");
    app.post("/push", { config: { access: "write" } }, () => {
      throw new OpError("bad-request", "refused");
    });
  });
  return (url: string, headers = {}, options: InjectOptions = {}) =>
    server.app.inject({ url, headers: { accept: "text/html", ...headers }, ...options });
}

test("a bad parameter gives a page with the message, the form and a way back", async () => {
  const { statusCode, headers, body } = await browser()("/ingester/tenants?tenant=%22%3Ea+");
  assert.equal(statusCode, 400);
  assert.match(String(headers["content-security-policy"]), /default-src 'none'/);
  assert.match(body, /<nav>.*>Status<.*role="alert">tenant ID .* contains unsupported/s);
  assert.match(body, /<input name="tenant" value="&quot;&gt;a "/);
  assert.match(body, /href="..\/ingester\/tenants">Back to the page/);
});

test("a form that comes too late leads back to its page", async () => {
  for (const [url, payload] of [
    ["/queries", "kill=01ARZ3NDEKTSV4RRFFQ69G5FAV"],
    ["/ingester/ring", "forget=gone"],
  ] as const) {
    const { statusCode, body } = await browser()(url, FORM, { method: "POST", payload });
    assert.equal(statusCode, 404, url);
    assert.ok(body.includes(`.${url}">Back to the page`), url);
  }
});

test("a team that opens an operator's page, or none, gets its own navigation", async () => {
  for (const [url, status] of [
    ["/status?a=b", 403],
    ["/nothing", 404],
  ] as const) {
    const { statusCode, body } = await browser()(url, { "x-scope-orgid": "a" });
    assert.equal(statusCode, status);
    assert.match(body, />Queries<.*role="alert".*Start page/s);
    assert.doesNotMatch(body, />Status<|Back to the page|<form/);
  }
});

test("the page offers no way to repeat a change that another site asked for", async () => {
  const { statusCode, body } = await browser()("/changes?a=b", { "sec-fetch-site": "cross-site" });
  assert.equal(statusCode, 403);
  assert.doesNotMatch(body, /changes|<form/);
});

test("programs get no page", async () => {
  const ask = browser();
  assert.equal((await ask("/push", {}, { method: "POST" })).body, "refused\n");
  assert.match((await ask("/ingester/tenants?tenant=a+", { accept: "*/*" })).body, /^tenant ID/);
  assert.equal((await ask("/prometheus/api/v1/nothing")).json().status, "error");
});
