import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { Page } from "playwright-core";
import {
  accessibilityFaults,
  keepScreenshot,
  openPage,
  startBrowser,
  unlessBrowser,
} from "../../e2e/harness/browser.ts";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { Muninn } from "../../e2e/harness/muninn.ts";
import { encodeBody } from "../../e2e/harness/remote-write.ts";
import { dropRules } from "../../src/usage/drop-rule.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";

const ODD = `größe "<b>it's</b>" $HOME.total`;

function seriesOf(name: string, count: number, minutesAgo: readonly number[], prefix = "api") {
  const samples = minutesAgo.map((ago) => ({ timestampMs: Date.now() - ago * 60_000, value: 1 }));
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: name, job: i % 4 === 0 ? "db" : "api", pod: `${prefix}-7d9f8b6c5-${i}` },
    samples,
  }));
}

async function look(page: Page, name: string): Promise<void> {
  assert.deepEqual(await accessibilityFaults(page), []);
  await keepScreenshot(page, name, true);
  await page.setViewportSize({ width: 390, height: 800 });
  await keepScreenshot(page, `${name}-narrow`, true);
  const overflowing = `[document.documentElement, ...document.querySelectorAll(".scroll")]
    .filter((one) => one.scrollWidth > one.clientWidth).length`;
  assert.equal(await page.evaluate(overflowing), 0, `${name} fits a phone`);
  await page.setViewportSize({ width: 1280, height: 900 });
}

test("from a series-limit rejection to its cause and the rule that drops it", {
  skip: unlessBrowser,
}, async (t) => {
  await using folder = await temporaryFolder("cardinality-page");
  const credentials = join(folder.path, "credentials.yaml");
  await writeFile(
    credentials,
    credentialsFile([
      { name: "operator", tenants: ["*"], scopes: ["admin", "read", "write"] },
      { name: "admin", tenants: ["*"], scopes: ["admin"] },
      { name: "other", tenants: ["team-b"], scopes: ["read"] },
    ]),
  );
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: ["-ingester.max-global-series-per-user=400", `-auth.credentials-file=${credentials}`],
  });
  const headers = bearer("operator");
  const series = [
    ...seriesOf("http_server_request_duration_seconds_bucket", 120, [25], "old"),
    ...seriesOf("http_server_request_duration_seconds_bucket", 200, [0]),
    ...seriesOf("up", 50, [15, 0]),
    ...seriesOf(ODD, 31, [0]),
  ];
  assert.equal((await muninn.pushBody("team-a", encodeBody(series), headers)).status, 400);
  await muninn.request("/prometheus/api/v1/query?query=up", { tenant: "team-a", headers });

  await t.test("only a credential that may read the tenant sees it", async () => {
    const ask = (name: string, tenant?: string) =>
      muninn.request("/cardinality?tenant=team-a", { tenant, headers: bearer(name) });
    assert.equal((await ask("other")).status, 403);
    assert.equal((await ask("other", "team-a")).status, 403);
    assert.equal((await ask("admin")).status, 403);
    // As behind a gateway that sets the header.
    assert.equal((await ask("operator", "team-b")).status, 403);
    const own = await muninn.request("/cardinality", { headers: bearer("other") });
    assert.match(own.body, /Cardinality of team-b/);
  });

  const browser = await startBrowser();
  t.after(() => browser.close());
  const viewport = { width: 1280, height: 900 };
  const { page, faults } = await openPage(browser, { viewport, extraHTTPHeaders: headers });
  const link = (name: string | RegExp) => page.getByRole("link", { name, exact: true }).first();
  const figures = (): Promise<string[]> => page.locator(".figure").allTextContents();
  await page.goto(`${muninn.url}/ingester/tenants`);
  await link("Which metrics have the most series?").click();
  await page.getByRole("heading", { name: "Cardinality of team-a" }).waitFor();
  assert.deepEqual(await figures(), ["400", "120", "3", "2"]);
  await look(page, "cardinality");

  await link(ODD).click();
  await link("job").click();
  await page.locator("[data-key=values]").getByRole("link", { name: 'job="db"' }).click();
  await link('Remove job="db"').waitFor();
  assert.deepEqual(await figures(), ["8", "0", "1", "2"]);
  await link("pod").click();
  await page.getByText("8 in all").waitFor();
  await look(page, "cardinality-selector");
  const explore = await link("Graph them in Explore").evaluate((a) =>
    String(Reflect.get(a, "href")),
  );

  await page.getByLabel("Selector").fill("");
  await page.getByRole("button", { name: "Show" }).click();
  await page.waitForURL(/selector=&/);
  await link("Growth and churn").click();
  await page.getByLabel("In the last").selectOption("15m");
  await page.getByRole("button", { name: "Show" }).click();
  await page.waitForURL(/period=15m/);
  assert.deepEqual(await figures(), ["280", "+230", "230", "0"]);
  await look(page, "cardinality-growth");

  await link("Unused metrics").click();
  assert.equal(
    await page.locator("[data-key=drop] pre").textContent(),
    dropRules(["http_server_request_duration_seconds_bucket", ODD]),
  );
  await page.emulateMedia({ colorScheme: "dark" });
  await look(page, "cardinality-usage");

  await page.goto(explore);
  await page.getByText("api-7d9f8b6c5-28").first().waitFor();
  assert.deepEqual(faults, []);

  await page.goto(`${muninn.url}/cardinality?tenant=team-a&view=usage&unused_for=7d`);
  await page.getByText("usage has not been watched for the whole period").waitFor();
  assert.deepEqual((await figures()).slice(0, 2), ["320", "80"]);
  assert.equal(await page.locator("[data-key=drop]").count(), 0);
  await keepScreenshot(page, "cardinality-doubt", true);
  await page.getByLabel("Selector").fill("{job=");
  await page.keyboard.press("Enter");
  await page.getByRole("alert").getByText("error parsing selector").waitFor();
});
