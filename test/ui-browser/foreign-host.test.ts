import assert from "node:assert/strict";
import { test } from "node:test";
import { startBrowser, unlessBrowser } from "../../e2e/harness/browser.ts";
import { servePages } from "./site.ts";

test("a page whose name leads to loopback gets nothing, whatever headers it sets", {
  skip: unlessBrowser,
}, async (t) => {
  const site = await servePages({});
  t.after(() => site.stop());
  const browser = await startBrowser([
    "--no-proxy-server",
    "--host-resolver-rules=MAP site.test 127.0.0.1",
  ]);
  t.after(() => browser.close());
  const page = await browser.newPage();
  const statusesUnder = async (host: string): Promise<unknown> => {
    await page.goto(`${site.url.replace("127.0.0.1", host)}/config`);
    return await page.evaluate(`Promise.all(["GET", "POST"].map(async (method) => {
      const headers = { "user-agent": "curl/8", "accept-language": "", "x-forwarded-host": "localhost", accept: "application/json" };
      return (await fetch("/ingester/ring", { method, headers, referrerPolicy: "no-referrer" })).status;
    }))`);
  };
  assert.deepEqual(await statusesUnder("site.test"), [403, 403]);
  assert.match(await page.innerText("body"), /site\.test.*-server\.http-allowed-hosts/);
  // The POST names no instance to forget.
  assert.deepEqual(await statusesUnder("localhost"), [200, 400]);
});
