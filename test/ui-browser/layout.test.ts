/** What must be on the screen, on a desktop and on a phone. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser } from "playwright-core";
import {
  accessibilityFaults,
  keepScreenshot,
  openPage,
  startBrowser,
  unlessBrowser,
} from "../../e2e/harness/browser.ts";
import { NOW_MS } from "../ring/fixture.ts";
import { fakeHealth, fakeUsage } from "../ui/health-fixture.ts";
import { fakeQueries } from "../ui/queries-fixture.ts";
import { fakeDailyUsage } from "../ui/usage-fixture.ts";
import { type Site, servePages } from "./site.ts";

const PATHS = [
  "/status",
  "/ingester/tenants",
  "/ingester/tenants?tenant=team-a",
  "/services",
  "/queries",
  "/queries/statistics",
  "/ring",
  "/memberlist",
  "/distributor/ha_tracker",
  "/distributor/all_user_stats",
  "/store-gateway/tenants",
  "/store-gateway/tenant/team-a/blocks",
  "/compactor/tenants",
  "/compactor/tenant/team-a/planned_jobs",
  "/ruler/rules",
  "/ruler/rules?tenant=team-a",
  "/usage",
  "/usage?tenant=team-a",
];

/** Cells with prose or a setting must be read without scrolling sideways; columns of figures may scroll. */
const OFF_SCREEN = `[...document.querySelectorAll("td.long, td.advice-cell, td > code, header a")]
  .filter((element) => element.getBoundingClientRect().right > innerWidth)
  .map((element) => element.textContent.slice(0, 40))`;

const NAVIGATION_LINES = `new Set([...document.querySelectorAll("header nav a")].map((link) => link.offsetTop)).size`;

describe("layout in Chromium", { skip: unlessBrowser }, () => {
  let browser: Browser;
  let site: Site;
  before(async () => {
    browser = await startBrowser();
    site = await servePages(
      {},
      {
        health: fakeHealth(),
        usage: fakeUsage(),
        queries: fakeQueries(),
        dailyUsage: fakeDailyUsage(),
        userLimits: () => ({
          max_global_series_per_user: 100,
          max_native_histogram_buckets: 160,
          reduce_native_histogram_over_max_buckets: false,
        }),
        configText: (mode) => `mode: ${mode}\nnote: <b>${"x".repeat(300)}</b>\n`,
      },
    );
  });
  after(async () => {
    await browser.close();
    await site.stop();
  });

  test("the navigation is one line on a desktop, and no text is off its or a phone's screen", async () => {
    const { page } = await openPage(browser);
    const found: string[] = [];
    for (const path of PATHS) {
      await page.setViewportSize({ width: 1024, height: 800 });
      await page.goto(site.url + path);
      // The longest text beside the navigation.
      await page.evaluate(
        `document.querySelector("[data-live-bar] span")?.append(", as of 10:10:10 PM")`,
      );
      if ((await page.evaluate(NAVIGATION_LINES)) !== 1) found.push(`${path}: navigation wraps`);
      const name =
        /^\/(ingester|compactor|usage)/.test(path) && `layout${path.replace(/\W/g, "-")}`;
      if (name) await keepScreenshot(page, name, true);
      for (const text of await page.evaluate<string[]>(OFF_SCREEN)) found.push(`${path}: ${text}`);
      await page.setViewportSize({ width: 390, height: 800 });
      if (name) await keepScreenshot(page, `${name}-phone`, true);
      for (const text of await page.evaluate<string[]>(OFF_SCREEN)) found.push(`${path}: ${text}`);
    }
    assert.deepEqual(found, []);
  });

  test("the configuration is shown inside the layout, as text", async () => {
    const { page, faults } = await openPage(browser, { viewport: { width: 390, height: 800 } });
    await page.goto(`${site.url}/services`);
    await page.getByRole("link", { name: "Configuration" }).click();
    await page.getByRole("link", { name: "Defaults", exact: true }).click({ timeout: 10_000 });
    assert.match(await page.locator("pre").innerText(), /^mode: defaults\nnote: <b>x/);
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
    await keepScreenshot(page, "configuration-phone");
    assert.deepEqual([...faults, ...(await accessibilityFaults(page))], []);
    await page.getByRole("link", { name: "Plain text" }).click();
    await page.waitForURL("**/config?mode=defaults");
  });

  test("the status page says when its clock differs from the browser's", async () => {
    const { page, faults } = await openPage(browser);
    await page.clock.install({ time: NOW_MS + 600_000 });
    await page.goto(`${site.url}/status`);
    const notice = page.getByText(/process is 1\d min behind your browser's/);
    await notice.waitFor();
    await keepScreenshot(page, "status-clock");
    await page.clock.setFixedTime(NOW_MS);
    await page.clock.runFor(5100);
    await notice.waitFor({ state: "hidden" });
    assert.deepEqual(faults, []);
  });
});
