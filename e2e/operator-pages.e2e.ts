/**
 * The operator's pages in Chromium, behind a proxy that strips a path, over plain HTTP under a host
 * name: there browsers send no Sec-Fetch-Site. Screenshots are kept in tmp/screenshots.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { after, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import {
  accessibilityFaults,
  keepScreenshot,
  openPage,
  startBrowser,
  unlessBrowser,
} from "./harness/browser.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import type { Series } from "./harness/remote-write.ts";

const PREFIX = "/tools/muninn";

/** Tells the server nothing of the prefix. At /elsewhere it is another site, with an image. */
function strippingProxy(port: number): Server {
  return createServer((incoming, response) => {
    const { url = "", method, headers } = incoming;
    if (url === "/elsewhere") {
      const target = `http://muninn.test:${port}/ingester/mode?mode=READONLY`;
      response.setHeader("content-type", "text/html");
      response.end(`<img src="${target}" referrerpolicy="no-referrer">`);
    } else if (url.startsWith(`${PREFIX}/`)) {
      const path = url.slice(PREFIX.length);
      const outgoing = request({ host: "127.0.0.1", port, path, method, headers }, (answer) => {
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      incoming.pipe(outgoing.on("error", () => response.destroy()));
    } else {
      response.writeHead(url === "/favicon.ico" ? 204 : 404).end();
    }
  });
}

function pods(count: number, from = 0, labels: object = {}): Series[] {
  return Array.from({ length: count }, (_, index) => ({
    labels: { __name__: "http_requests_total", job: "api", pod: `api-${from + index}`, ...labels },
    samples: [{ timestampMs: Date.now(), value: 42 }],
  }));
}

describe("the operator's pages behind a proxy", { skip: unlessBrowser }, () => {
  let folder: TemporaryFolder;
  let muninn: Muninn;
  let proxy: Server;
  let browser: Browser;
  let base: string;

  before(async () => {
    folder = await temporaryFolder("pages");
    muninn = await Muninn.start({
      dataDirectory: folder.path,
      flags: [
        "-server.http-allowed-hosts=proxy.test,muninn.test",
        "-memberlist.nodename=node-1",
        "-memberlist.bind-addr=127.0.0.1",
        `-memberlist.bind-port=${await freePort()}`,
        "-server.rpc-listen-address=127.0.0.1",
        "-server.rpc-listen-port=0",
        "-ingester.ring.replication-factor=1",
        "-ingester.max-global-series-per-user=100",
      ],
    });
    proxy = strippingProxy(muninn.port);
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    base = `http://proxy.test:${(proxy.address() as AddressInfo).port}${PREFIX}`;
    browser = await startBrowser([
      "--host-resolver-rules=MAP *.test 127.0.0.1",
      "--no-proxy-server",
    ]);
    assert.equal((await muninn.push("team-a", pods(100))).status, 200);
    assert.equal((await muninn.push("team-b", pods(12))).status, 200);
  });
  after(async () => {
    await browser.close();
    proxy.close().closeAllConnections();
    await muninn[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  });

  /** Fails if anything that the page asks for is not found. */
  async function visit(path: string, use: (page: Page) => Promise<void>): Promise<void> {
    const { page, faults } = await openPage(browser, { viewport: { width: 1280, height: 900 } });
    await page.goto(base + path);
    await use(page);
    assert.deepEqual(faults, []);
    await page.close();
  }

  test("Explore finds the tenants and runs a query", () =>
    visit("/?view=table", async (page) => {
      await page.keyboard.insertText("count(http_requests_total)");
      await page.keyboard.press("Enter");
      await page.getByRole("cell", { name: "100", exact: true }).waitFor();
      assert.equal(await page.getByLabel("Tenant").inputValue(), "team-a");
    }));

  test("rejected pushes turn the status yellow, and one click leads to the series and the setting", () =>
    visit("/status", async (page) => {
      await page.getByText(`url: ${base}/api/v1/push`).waitFor();
      assert.match(await page.locator(".checks").innerText(), /Pushes\s+0% rejected/);
      await keepScreenshot(page, "status-well", true);
      // The narrowest window in which the header has one line.
      await page.setViewportSize({ width: 1024, height: 800 });
      assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 1024);
      for (let count = 0; count < 10; count++) await muninn.push("team-a", pods(50, 100));
      await muninn.push("team-b", pods(1, 0, { query: `<b>${"x".repeat(70_000)}` }));
      await page.getByRole("heading", { name: "Metrics store, needs attention" }).waitFor();
      await page.getByText(`url: ${base}/api/v1/push`).waitFor();
      await keepScreenshot(page, "status-rejecting", true);
      assert.deepEqual(await accessibilityFaults(page), []);

      await page.getByRole("link", { name: "Examples, and what to change" }).click();
      const row = await page.getByRole("row", { name: /max-series-per-user/ }).innerText();
      assert.match(
        row,
        /500 samples in 10 pushes.*pod="api-100".*max_global_series_per_user now 100/s,
      );
      await keepScreenshot(page, "tenants", true);
      assert.deepEqual(await accessibilityFaults(page), []);
      await page.getByRole("link", { name: "team-a" }).first().click();
      await page.getByText("Series of the largest metric, http_requests_total").waitFor();
      await keepScreenshot(page, "tenant", true);
      await page.setViewportSize({ width: 390, height: 800 });
      await keepScreenshot(page, "tenant-phone", true);
      assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
    }));

  test("a long tenant name hides no column, and widens no page on a phone", () =>
    visit("/status", async (page) => {
      const tenant = "z".repeat(150);
      await muninn.push(tenant, pods(101));
      await muninn.request("/prometheus/api/v1/query?query=up", { tenant });
      for (const path of [
        "/ingester/tenants",
        "/queries/statistics",
        "/ruler/rules",
        "/cardinality",
      ]) {
        for (const url of [path, `${path}?tenant=${tenant}`]) {
          await page.setViewportSize({ width: 1280, height: 900 });
          await page.goto(base + url);
          const cut = `[...document.querySelectorAll(".scroll")].filter((one) => one.scrollWidth > one.clientWidth).length`;
          assert.equal(await page.evaluate(cut), 0, url);
          await page.setViewportSize({ width: 390, height: 800 });
          assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390, url);
        }
      }
    }));

  test("a form is sent, and its redirect followed, below the path", () =>
    visit("/memberlist", async (page) => {
      await keepScreenshot(page, "memberlist", true);
      const posted = page.waitForResponse((answer) => answer.request().method() === "POST");
      const loaded = page.waitForEvent("load");
      await page.getByRole("button", { name: "Clear" }).click();
      assert.equal((await posted).status(), 302);
      await loaded;
      assert.equal(page.url(), `${base}/memberlist`);
      await page.getByRole("heading", { name: "Memberlist" }).waitFor();
    }));

  test("an image on another site cannot make the ingester read-only", async () => {
    const { page } = await openPage(browser);
    await page.goto(new URL("/elsewhere", base).href);
    assert.equal((await muninn.request("/ingester/mode")).body, '{"mode":"ACTIVE"}');
    await pollUntil("the refusal", 60_000, async () =>
      /msg=audit .*mode=READONLY.* status=403/.test(muninn.program.output) ? true : undefined,
    );
  });
});
