/** The pages about queries in a real browser. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser } from "playwright-core";
import {
  accessibilityFaults,
  openPage,
  startBrowser,
  unlessBrowser,
} from "../../e2e/harness/browser.ts";
import { type FakeQueries, fakeQueries } from "../ui/queries-fixture.ts";
import { type Site, servePages } from "./site.ts";

/** A little more than the period of the refreshing; the page's clock is ours. */
const REFRESH_MS = 5100;

const LONG = `sum by (job) (rate(http_requests_total{handler=~"${"/api/v1/.*|".repeat(100)}"}[5m]))`;

describe("queries in Chromium", { skip: unlessBrowser }, () => {
  let browser: Browser;
  let site: Site;
  let queries: FakeQueries;
  before(async () => {
    queries = fakeQueries();
    for (const tenant of ["team-a", "team-b"]) queries.remember(tenant, LONG, 12, "too much");
    browser = await startBrowser();
    site = await servePages({}, { queries });
  });
  after(async () => {
    await browser.close();
    await site.stop();
  });

  test("new queries show by themselves, and one click ends one", async () => {
    const { page, faults } = await openPage(browser);
    await page.clock.install();
    await page.goto(`${site.url}/queries`);
    await page.getByText("No query is in flight").waitFor();
    const kept = queries.ask("team-a", "kept");
    const killed = queries.ask("team-b", LONG);
    await page.clock.runFor(REFRESH_MS);
    const row = page.getByRole("row", { name: /http_requests_total/ });
    await row.getByRole("button", { name: "Kill" }).click();
    await page.getByRole("row", { name: /kept/ }).waitFor();
    assert.deepEqual([kept.aborted, killed.aborted, await row.count()], [false, true, 0]);
    assert.deepEqual(faults, []);
  });

  test("what was opened stays open, and a click on a tenant leaves the others out", async () => {
    const { page } = await openPage(browser);
    await page.clock.install();
    await page.goto(`${site.url}/queries/statistics`);
    await page.getByText("Block it").first().click();
    queries.remember("team-c", "news", 99);
    await page.clock.runFor(REFRESH_MS);
    await page.getByText("news").first().waitFor();
    assert.equal(await page.locator("details[open]").count(), 1);
    await page.getByRole("link", { name: "team-c" }).first().click();
    await page.getByText("Tenant team-c.").waitFor();
    assert.equal(await page.getByText("team-a").count(), 0);
  });

  test("everybody can use them, on any screen", async () => {
    queries.ask("team-a", LONG);
    for (const colorScheme of ["light", "dark"] as const) {
      const { page, faults } = await openPage(browser, {
        viewport: { width: 390, height: 800 },
        colorScheme,
      });
      for (const path of ["/queries", "/queries/statistics"]) {
        await page.goto(site.url + path);
        assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390, path);
        assert.deepEqual(await accessibilityFaults(page), [], path);
      }
      assert.deepEqual(faults, []);
    }
  });
});
