/** Explore shows nothing of one query or tenant under the name of another. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { histogram, histogramMessage } from "../test/testkit/histograms.ts";
import { compress, namedSeries, writeBody } from "../test/testkit/remote-write.ts";
import { messageV1 } from "../test/testkit/remote-write-v2.ts";
import { startBrowser, unlessBrowser } from "./harness/browser.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";

describe("Explore after a change", { skip: unlessBrowser }, () => {
  let folder: TemporaryFolder;
  let muninn: Muninn;
  let browser: Browser;

  before(async () => {
    folder = await temporaryFolder("explore-stale");
    muninn = await Muninn.start({ dataDirectory: folder.path });
    browser = await startBrowser();
    const timestampMs = Date.now() - 60_000;
    const pods = ["x", "y"];
    const floats = ["jobs", "jobs_count", "tasks"].flatMap((name, value) =>
      pods.map((pod) => ({ labels: { __name__: name, pod }, samples: [{ timestampMs, value }] })),
    );
    const value = histogram({ positiveSpans: [{ offset: 0, length: 1 }], positiveBuckets: [1] });
    const histograms = [histogramMessage(value, timestampMs)];
    const native = pods.map((pod) => ({ ...namedSeries("wait", { pod }, []), histograms }));
    assert.equal((await muninn.push("a", floats)).status, 200);
    assert.equal((await muninn.pushBody("a", writeBody(...native))).status, 200);
    await describeGauge("jobs");
  });
  after(async () => {
    await browser.close();
    await muninn[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  });

  async function describeGauge(name: string): Promise<void> {
    const metadata = { type: 2, help: `Open ${name}`, unit: "" };
    const body = compress(messageV1([{ labels: { __name__: name }, metadata }]));
    assert.equal((await muninn.pushBody("a", body)).status, 200);
  }

  async function visit(search: string): Promise<Page> {
    const page = await browser.newPage();
    await page.goto(`${muninn.url}/?tenant=a&${search}`);
    return page;
  }

  /** Without the pointer, because the editor's completions may cover the target. */
  function press(page: Page, role: "button" | "tab", name: string): Promise<void> {
    return page.getByRole(role, { name }).dispatchEvent("click");
  }

  async function run(page: Page, query: string): Promise<void> {
    await page.getByRole("textbox", { name: "Query", exact: true }).fill(query);
    await press(page, "button", "Run");
  }

  test("a cancelled query does not show the previous one's result", async () => {
    await using page = await visit("query=jobs&view=table");
    await page.locator("tbody td.number").first().waitFor();
    await page.route("**/api/v1/query", () => {});
    await press(page, "button", "Run");
    await press(page, "button", "Cancel");
    assert.equal(await page.locator("tbody td.number").count(), 2, "a repeat keeps its result");
    await run(page, "tasks");
    await press(page, "button", "Cancel");
    assert.equal(await page.locator("tbody td.number").count(), 0);
    assert.deepEqual(await page.locator(".message").allTextContents(), ["Cancelled."]);
  });

  test("a tab does not open with the result of an earlier query", async () => {
    await using page = await visit("query=jobs&view=table");
    await page.locator("tbody td.number").first().waitFor();
    await page.getByRole("tab", { name: "Graph" }).click();
    await page.locator(".series button").first().waitFor();
    await run(page, "sum(tasks)");
    await page.getByRole("button", { name: /^sum\(tasks\)/ }).waitFor();
    await page.route("**/api/v1/query", () => {});
    await press(page, "tab", "Table");
    assert.equal(await page.locator("tbody td.number").count(), 0);
  });

  test("the legend follows a query with the same labels", async () => {
    await using page = await visit("query=jobs");
    const entries = page.locator(".series button");
    await entries.first().click();
    await run(page, "tasks");
    await entries.first().locator(".value", { hasText: "2" }).waitFor();
    assert.match((await entries.last().getAttribute("title")) ?? "", /^tasks\{pod="y"\}/);
    assert.equal(await entries.last().getAttribute("aria-pressed"), "true");
  });

  test("a heat map names its query", async () => {
    await using page = await visit("query=jobs&query=wait");
    await page.locator(".heat-map").waitFor();
    assert.deepEqual(await page.locator(".heat-map option").allTextContents(), [
      'B: {pod="x"}',
      'B: {pod="y"}',
    ]);
  });

  test("a gauge's help is not shown for a metric with a longer name", async () => {
    await using page = await visit("query=jobs_count/jobs");
    await page.getByText("jobs (gauge) Open jobs").waitFor();
    assert.equal(await page.locator("#metric-help li").count(), 1);
  });

  test("a tenant that fails does not show the previous one's metric names", async () => {
    await using page = await visit("");
    await page.getByRole("button", { name: "jobs_count" }).waitFor();
    await page.getByLabel("Tenant").fill("..");
    await page.keyboard.press("Enter");
    await page.locator(".message.error").waitFor();
    assert.equal(await page.getByRole("button", { name: "jobs_count" }).count(), 0);
  });

  test("the timing has the notes of the whole query", async () => {
    await using page = await visit("query=quantile(2,jobs) or jobs&view=timing");
    await page.locator("table.timing").waitFor();
    const messages = await page.locator(".message").allTextContents();
    assert.equal(messages.length, 1);
    assert.match(messages[0] ?? "", /quantile value should be between 0 and 1/);
  });

  test("Escape does not stop the refresh, whether or not it cancels one", async () => {
    await using page = await browser.newPage();
    await page.clock.install();
    await page.goto(`${muninn.url}/?tenant=a&query=jobs&view=table&refresh=1m`);
    await page.locator("tbody td.number").first().waitFor();
    await page.getByRole("textbox", { name: "Query", exact: true }).press("Escape");
    await page.route("**/api/v1/query", () => {});
    await page.clock.fastForward(61_000);
    assert.equal(await page.locator("#cancel").isEnabled(), true);
    await page.keyboard.press("Escape");
    assert.equal(await page.locator("#cancel").isEnabled(), false);
    await page.clock.fastForward(61_000);
    assert.equal(await page.locator("#cancel").isEnabled(), true);
  });

  test("a slow tenant does not show the previous one's metric names", async () => {
    await using page = await visit("");
    await page.getByRole("button", { name: "jobs_count" }).waitFor();
    await page.route("**/values?*", () => {});
    await page.getByLabel("Tenant").fill("b");
    await page.keyboard.press("Enter");
    assert.equal(await page.getByRole("button", { name: "jobs_count" }).count(), 0);
  });

  test("a late formatted query does not overwrite a box that has changed", async () => {
    await using page = await visit("query=sum(jobs)by(pod)&query=tasks");
    const removed = Promise.withResolvers<void>();
    await page.route("**/format_query", (route) => removed.promise.then(() => route.continue()));
    await page.locator(".series button").first().waitFor();
    await page.getByRole("button", { name: "Format" }).click();
    await page.getByRole("button", { name: "Remove query A" }).click();
    const last = page.waitForRequest((request) => request.postData() === "query=tasks");
    removed.resolve();
    await last;
    const box = page.getByRole("textbox", { name: "Query", exact: true });
    assert.equal(await box.textContent(), "tasks");
  });
});
