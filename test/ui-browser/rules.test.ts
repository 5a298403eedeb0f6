import assert from "node:assert/strict";
import { test } from "node:test";
import {
  accessibilityFaults,
  keepScreenshot,
  openPage,
  startBrowser,
  unlessBrowser,
} from "../../e2e/harness/browser.ts";
import { fakeQueries } from "../ui/queries-fixture.ts";
import { servePages } from "./site.ts";

test("from the navigation to a rule, by a search that outlasts refreshing", {
  skip: unlessBrowser,
}, async (t) => {
  const site = await servePages({}, { queries: fakeQueries() });
  t.after(() => site.stop());
  const browser = await startBrowser();
  t.after(() => browser.close());
  const { page, faults } = await openPage(browser, { viewport: { width: 1280, height: 900 } });
  await page.clock.install();
  await page.goto(`${site.url}/services`);
  await page.getByRole("link", { name: "Rules", exact: true }).click();
  await page.getByRole("link", { name: "team-a" }).click();
  await page.getByText("cart-1:9100 does not respond").waitFor();
  await keepScreenshot(page, "rules", true);
  await page.emulateMedia({ colorScheme: "dark" });
  assert.deepEqual(await accessibilityFaults(page), []);
  await page.getByLabel("Name or query").fill("queue");
  await page.evaluate(
    "document.addEventListener('muninn:refreshed', () => { document.body.id = 'refreshed'; })",
  );
  await page.clock.runFor(5100);
  await page.locator("#refreshed").waitFor();
  await page.keyboard.press("Enter");
  await page.waitForURL(/search=queue/);
  assert.equal(await page.locator("[data-key=groups] tbody tr").count(), 1);
  await page.getByRole("link", { name: "shop / availability" }).first().click();
  await page.locator("[data-key=rules]").getByRole("link", { name: "up == 0" }).waitFor();
  await page.setViewportSize({ width: 390, height: 800 });
  await keepScreenshot(page, "rules-narrow", true);
  assert.deepEqual(faults, []);
});
