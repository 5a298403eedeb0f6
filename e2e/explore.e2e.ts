/** The Explore page as a person uses it: the real program, a real browser. Screenshots are kept in tmp/screenshots. */
import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { histogram, histogramMessage } from "../test/testkit/histograms.ts";
import { compress, namedSeries, writeBody } from "../test/testkit/remote-write.ts";
import { messageV1 } from "../test/testkit/remote-write-v2.ts";
import {
  accessibilityFaults,
  keepScreenshot,
  openPage,
  startBrowser,
  unlessBrowser,
} from "./harness/browser.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import type { Sample, Series } from "./harness/remote-write.ts";

const STEP_MS = 15_000;
const RANGE_MS = 30 * 60_000;

/** Three counters of one job, of which the second stops for a while. */
function requests(nowMs: number): Series[] {
  return ["node-0", "node-1", "node-2"].map((instance, index) => {
    const samples: Sample[] = [];
    for (let ageMs = RANGE_MS; ageMs >= 0; ageMs -= STEP_MS) {
      const isGap = index === 1 && ageMs < 20 * 60_000 && ageMs > 10 * 60_000;
      const value = ((RANGE_MS - ageMs) / 1000) * (index + 1);
      if (!isGap) samples.push({ timestampMs: nowMs - ageMs, value });
    }
    return { labels: { __name__: "http_requests_total", instance, job: "api" }, samples };
  });
}

/** More than are drawn or listed at once. Their names would be markup if anybody took them for it. */
function many(nowMs: number): Series[] {
  return Array.from({ length: 300 }, (_, index) => ({
    labels: { __name__: "many", pod: `<img src="/pod-${index}">` },
    samples: [{ timestampMs: nowMs, value: index }],
  }));
}

/** Two native histograms whose most common latency moves over time. */
function latencies(nowMs: number): Uint8Array {
  const series = ["a", "b"].map((pod, shift) => {
    let counts = new Array<number>(16).fill(0);
    const histograms = Array.from({ length: RANGE_MS / STEP_MS + 1 }, (_, n) => {
      const peak = 7 + 4 * Math.sin(n / 15 + shift);
      counts = counts.map((count, i) => count + Math.ceil(40 * Math.exp(-((i - peak) ** 2) / 5)));
      const positiveSpans = [{ offset: -12, length: counts.length }];
      const value = histogram({ schema: 1, sum: 20 * n, positiveSpans, positiveBuckets: counts });
      return histogramMessage(value, nowMs - RANGE_MS + n * STEP_MS);
    });
    return { ...namedSeries("latency_seconds", { pod }, []), histograms };
  });
  return writeBody(...series);
}

describe("Explore in Chromium", { skip: unlessBrowser }, () => {
  let folder: TemporaryFolder;
  let muninn: Muninn;
  let browser: Browser;
  const open: Page[] = [];
  let nowMs: number;

  before(async () => {
    folder = await temporaryFolder("explore");
    muninn = await Muninn.start({ dataDirectory: folder.path });
    browser = await startBrowser();
    nowMs = Date.now();
    const pushes = [
      await muninn.push("team-a", requests(nowMs)),
      await muninn.push("team-b", [
        { labels: { __name__: "secret_total" }, samples: [{ timestampMs: nowMs, value: 7 }] },
      ]),
      await muninn.push("team-c", many(nowMs)),
    ];
    assert.deepEqual(
      pushes.map(({ status }) => status),
      [200, 200, 200],
    );
  });
  afterEach(async () => {
    for (const page of open.splice(0)) await page.close();
  });
  after(async () => {
    await browser.close();
    await muninn[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  });

  /** Fails if the page does anything wrong, or asks anybody but us. `expected`: faults that belong to the test. */
  async function visit(
    search: string,
    use: (page: Page) => Promise<void>,
    { expected = [], ...options }: { expected?: RegExp[] } & Parameters<Browser["newPage"]>[0] = {},
  ): Promise<void> {
    const { page, faults } = await openPage(browser, options);
    open.push(page);
    const foreign: string[] = [];
    page.on("request", (request) => {
      if (!request.url().startsWith(`${muninn.url}/`)) foreign.push(request.url());
    });
    await page.goto(`${muninn.url}/${search}`);
    await use(page);
    assert.deepEqual(foreign, []);
    assert.deepEqual(
      faults.filter((fault) => !expected.some((pattern) => pattern.test(fault))),
      [],
    );
  }

  /** The time of the counters' samples, so that a slow machine sees the same values. */
  const whilePushed = (): string =>
    `start=${new Date(nowMs - RANGE_MS).toISOString()}&end=${new Date(nowMs).toISOString()}`;

  test("type a query with completion, run it, see lines and table", () =>
    visit(`?tenant=team-a&${whilePushed()}`, async (page) => {
      await page.getByRole("button", { name: "http_requests_total" }).waitFor();
      await keepScreenshot(page, "explore-start");
      await page.keyboard.type("sum by (inst");
      await page.getByRole("option", { name: "instance" }).waitFor();
      await keepScreenshot(page, "explore-completion");
      await page.keyboard.press("ArrowDown");
      await page.keyboard.press("Enter");
      await page.keyboard.press("ArrowRight");
      await page.keyboard.type(" (rate(http_req");
      await page.getByRole("option", { name: "http_requests_total" }).waitFor();
      await page.keyboard.press("Tab");
      await page.keyboard.type("[1m]");
      await page.keyboard.press("Enter");
      await page.getByRole("button", { name: /instance="node-2"/ }).waitFor();
      assert.equal(await queryOf(page), "sum by (instance) (rate(http_requests_total[1m]))");
      assert.deepEqual(await legend(page), [
        ['{instance="node-0"}', "1"],
        ['{instance="node-1"}', "2"],
        ['{instance="node-2"}', "3"],
      ]);
      assert.ok(await hasColouredPixels(page), "lines are drawn");
      await page.getByText(/^3 series · [\d,]+ samples read · /).waitFor();
      await keepScreenshot(page, "explore-graph");

      await page.getByRole("tab", { name: "Table" }).click();
      await page.getByRole("button", { name: "Value" }).click();
      assert.deepEqual(await page.locator("tbody td").allTextContents(), [
        ...["node-2", "3"],
        ...["node-1", "2"],
        ...["node-0", "1"],
      ]);
      await keepScreenshot(page, "explore-table");
    }));

  test("native histograms are a heat map, and open to their buckets in the table", async () => {
    assert.equal((await muninn.pushBody("team-h", latencies(Date.now()))).status, 200);
    await visit("?tenant=team-h&range=30m&query=increase(latency_seconds[1m])", async (page) => {
      await page.getByRole("img", { name: /^Heat map of \{pod="a"\}/ }).waitFor();
      assert.ok(await hasColouredPixels(page), "cells are drawn");
      await page.getByLabel("Histogram").selectOption('{pod="b"}');
      await page.getByRole("img", { name: /^Heat map of \{pod="b"\}/ }).hover();
      await page.getByText(/: [\d.]+ in \([\d.]+, [\d.]+\]$/).waitFor();
      assert.deepEqual(await accessibilityFaults(page), []);
      await keepScreenshot(page, "explore-heat-map");
      await page.getByRole("tab", { name: "Table" }).click();
      await page
        .getByText(/^count [\d.]+, sum /)
        .first()
        .click();
      await page.getByText("(0.5, 0.7071]").waitFor();
      await keepScreenshot(page, "explore-buckets");
    });
  });

  test("min_of is completed, highlighted and linted like any function", () =>
    visit("?tenant=team-a", async (page) => {
      await page.getByRole("button", { name: "http_requests_total" }).waitFor();
      await page.keyboard.type("min_o");
      await page.getByRole("option", { name: "min_of" }).click();
      await page.keyboard.insertText("(1, step()) * a + fill(0) rate(up)");
      await page.locator(".cm-lintRange-error").getByText("up").waitFor();
      const marked = await page.locator(".cm-lintRange-error").allTextContents();
      assert.equal(marked.join(""), "up");
      const functions = await page.locator(".promql-function").allTextContents();
      assert.deepEqual(functions, ["min_of", "step", "rate"]);
      assert.equal(await page.locator(".promql-keyword").textContent(), "fill");
    }));

  test("completion leaves out a function that only the editor's library knows", () =>
    visit("?tenant=team-a", async (page) => {
      await page.getByRole("button", { name: "http_requests_total" }).waitFor();
      await page.keyboard.type("in");
      await page.getByRole("option", { name: "increase" }).first().waitFor();
      assert.equal(await page.getByRole("option", { name: "integral" }).count(), 0);
    }));

  test("several queries share a graph, and one that fails does not hide the others", () =>
    visit(
      `?tenant=team-a&query=rate(http_requests_total[1m])&${whilePushed()}`,
      async (page) => {
        await page.getByRole("button", { name: /instance="node-2"/ }).waitFor();
        for (const query of ["sum(rate(http_requests_total[1m]))", "rate(up)"]) {
          await page.getByRole("button", { name: "Add query" }).click();
          await page.keyboard.insertText(query);
        }
        await page.getByRole("button", { name: "Run" }).click();
        await page.getByText(/^C: .*1:6: parse error/).waitFor();
        const lines = [
          ['A: {instance="node-0"}', "1"],
          ['A: {instance="node-1"}', "2"],
          ['A: {instance="node-2"}', "3"],
          ["B: sum(rate(http_requests_total[1m]))", "6"],
        ];
        assert.deepEqual(await legend(page), lines);
        assert.deepEqual(await accessibilityFaults(page), []);
        await keepScreenshot(page, "explore-queries");

        await page.getByRole("button", { name: "Remove query C" }).click();
        await page.getByRole("tab", { name: "Table" }).click();
        await page.reload();
        await page.getByRole("heading", { name: /^B: sum/ }).waitFor();
        assert.deepEqual(await page.locator("tbody td.number").allTextContents(), [
          "1",
          "2",
          "3",
          "6",
        ]);
        assert.equal(await page.locator(".message").count(), 0);
      },
      { expected: [/status of 400/] },
    ));

  test("the timing of a query has a row for each part", () =>
    visit(
      // One step: a range across midnight is split, and each day reads the series again.
      `?tenant=team-a&view=timing&step=1m&start=${new Date(nowMs).toISOString()}&end=${new Date(nowMs).toISOString()}&query=sum(rate(http_requests_total[1m]))/count(http_requests_total{instance='node-0'})`,
      async (page) => {
        await page.getByText(/^Each part ran on its own/).waitFor();
        assert.deepEqual((await page.locator(".timing tbody th").allTextContents()).slice(1), [
          "sum(rate(http_requests_total[1m]))",
          "rate(http_requests_total[1m])",
          "count(http_requests_total{instance='node-0'})",
          "http_requests_total{instance='node-0'}",
        ]);
        const seriesRead = await page.locator(".timing td:nth-last-child(2)").allTextContents();
        assert.deepEqual(seriesRead, ["4", "3", "3", "1", "1"]);
        await keepScreenshot(page, "explore-timing");
      },
    ));

  test("the start page groups names by prefix, and a query shows its metrics' help", async () => {
    const names = ["go", "node", "process"].flatMap((prefix) =>
      Array.from({ length: 70 }, (_, at) => `${prefix}_m${at}_count`),
    );
    const samples = [{ timestampMs: Date.now(), value: 1 }];
    const series = [...names, "up"].map((name) => ({ labels: { __name__: name }, samples }));
    assert.equal((await muninn.push("grouped", series)).status, 200);
    const metadata = { type: 3, help: "<b>Waits</b>", unit: "seconds" };
    const described = messageV1([{ labels: { __name__: "node_m7" }, metadata }]);
    assert.equal((await muninn.pushBody("grouped", compress(described))).status, 200);
    await visit("?tenant=grouped", async (page) => {
      await page.getByText("node_*").click();
      const groups = await page.locator("#name-groups summary").allTextContents();
      assert.deepEqual(groups, ["go_* 70", "node_* 70", "process_* 70", "others 1"]);
      await keepScreenshot(page, "explore-groups");
      await page.getByRole("button", { name: "node_m7_count" }).click();
      await page.getByText("node_m7_count (histogram, seconds) <b>Waits</b>").waitFor();
      await keepScreenshot(page, "explore-help");
    });
  });

  test("an error is shown where it is", () =>
    visit(
      "?tenant=team-a&query=rate(up)",
      async (page) => {
        await page.getByText(/1:6: parse error: expected type range vector/).waitFor();
        assert.equal(await page.locator(".server-error").textContent(), "up");
        await keepScreenshot(page, "explore-error");
        await page.getByRole("button", { name: "Go there" }).click();
        await page.keyboard.type("absent_");
        assert.equal(await queryOf(page), "rate(absent_up)");
        assert.equal(await page.locator(".server-error").count(), 0);
        // The linter's mark must be drawn without breaking the content security policy.
        await page.locator(".cm-lintRange-error").first().waitFor();
        await page.screenshot();
      },
      { expected: [/status of 400/] },
    ));

  test("a tenant sees its own series only", () =>
    visit("?tenant=team-b&view=table&query=%7B__name__%3D~%22.%2B%22%7D", async (page) => {
      await page.getByRole("cell", { name: "secret_total" }).waitFor();
      assert.equal(await page.locator("tbody tr").count(), 1);
      await page.getByLabel("Tenant").fill("team-a");
      await page.keyboard.press("Enter");
      await page.getByRole("cell", { name: "node-0" }).waitFor();
      assert.equal(await page.locator("tbody tr").count(), 3);
      assert.equal(await page.getByText("secret_total").count(), 0);
    }));

  test("the address holds everything, and Back goes back", () =>
    visit("?tenant=team-a&query=http_requests_total", async (page) => {
      await page.locator(".u-over").waitFor();
      await page.getByLabel("Time").selectOption("15m");
      await page.getByLabel("Step").fill("30s");
      await page.keyboard.press("Enter");
      await page.waitForURL(/range=15m&step=30s/);
      await page.locator("#explore[aria-busy=false]").waitFor();
      await drag(page);
      await page.waitForURL(/start=.*&end=/);
      assert.equal(await page.getByLabel("Time").inputValue(), "between");
      const address = new URL(page.url());
      const lengthMs =
        Date.parse(address.searchParams.get("end") ?? "") -
        Date.parse(address.searchParams.get("start") ?? "");
      // Half of the width was dragged over.
      assert.ok(Math.abs(lengthMs - 7.5 * 60_000) < 60_000, `${lengthMs}`);
      await visit(address.search, async (other) => {
        await other.getByRole("button", { name: /node-1/ }).waitFor();
        assert.equal(await queryOf(other), "http_requests_total");
        assert.equal(await other.getByLabel("Step").inputValue(), "30s");
        assert.equal(
          await other.getByLabel("From").inputValue(),
          await page.getByLabel("From").inputValue(),
        );
      });
      await page.goBack();
      await page.waitForURL(/range=15m&step=30s/);
      assert.equal(await page.getByLabel("Time").inputValue(), "15m");
    }));

  test("one line alone, by a click or the keyboard", () =>
    visit("?tenant=team-a&query=http_requests_total", async (page) => {
      const shown = (): Promise<string[]> =>
        page.locator(".series [aria-pressed=true] .name").allTextContents();
      await page.getByRole("button", { name: /node-1/ }).click();
      assert.deepEqual(await shown(), ['{instance="node-1"}']);
      await page.getByRole("button", { name: /node-2/ }).click({ modifiers: ["Control"] });
      assert.equal((await shown()).length, 2);
      await page.getByRole("button", { name: /node-2/ }).press("Enter");
      await page.getByRole("button", { name: /node-2/ }).press("Enter");
      assert.equal((await shown()).length, 3);
    }));

  test("dark with the system or by the switch, on all pages", () =>
    visit(
      "?tenant=team-a&query=http_requests_total",
      async (page) => {
        const background = (): Promise<string> =>
          page.evaluate("getComputedStyle(document.body).backgroundColor");
        await page.locator(".u-over").waitFor();
        const dark = await background();
        await keepScreenshot(page, "explore-dark");
        await page.getByRole("button", { name: "Turn light" }).click();
        const light = await background();
        assert.notEqual(light, dark);
        await page.getByRole("link", { name: "Status" }).click();
        assert.equal(await background(), light);
        await page.getByRole("button", { name: "Turn dark" }).click();
        assert.equal(await background(), dark);
      },
      { colorScheme: "dark" },
    ));

  test("a new tenant is told how to begin, and sees its first series by itself", () =>
    visit("?tenant=newcomer", async (page) => {
      await page.getByText("No series yet").waitFor();
      await page.getByText(`url: ${muninn.url}/api/v1/push`).waitFor();
      await keepScreenshot(page, "explore-first-steps");
      const samples = [{ timestampMs: Date.now(), value: 1 }];
      await muninn.push("newcomer", [{ labels: { __name__: "first_total" }, samples }]);
      await page.getByRole("button", { name: "first_total" }).click();
      await page.getByRole("img", { name: "Graph of 1 series" }).waitFor();
      await page.getByRole("button", { name: "History", exact: true }).click();
      await page.locator("#queries").getByRole("button", { name: "first_total" }).waitFor();
    }));

  test("a name that PromQL must quote is chosen as a selector", async () => {
    const samples = [{ timestampMs: Date.now() - 60_000, value: 1 }];
    await muninn.push("dotted", [{ labels: { __name__: "http.server.größe" }, samples }]);
    await visit("?tenant=dotted", async (page) => {
      await page.getByRole("button", { name: "http.server.größe" }).click();
      assert.equal(new URL(page.url()).searchParams.get("query"), '{"http.server.größe"}');
      await page.reload();
      await page.getByRole("img", { name: "Graph of 1 series" }).waitFor();
    });
  });

  test("of many series the first are shown, and the rest on demand", () =>
    visit("?tenant=team-c&query=many", async (page) => {
      await page.getByText("The first 100 of 300 series are drawn").waitFor();
      assert.equal(await page.locator(".series li").count(), 100);
      await page.getByRole("button", { name: "Draw all" }).click();
      assert.equal(await page.locator(".series li").count(), 300);
      await page.getByRole("tab", { name: "Table" }).click();
      await page.getByText("200 of 300 rows").waitFor();
      await page.getByRole("button", { name: "Show 200 more" }).click();
      assert.equal(await page.locator("tbody tr").count(), 300);
    }));

  test("nothing stands in the way of keyboards, screen readers and weak eyes", async () => {
    for (const colorScheme of ["light", "dark"] as const) {
      for (const view of ["graph", "table", "plan", "timing"]) {
        const search = `?tenant=team-a&view=${view}&${whilePushed()}&query=sum by (job) (rate(http_requests_total[5m]))`;
        await visit(
          search,
          async (page) => {
            await page.locator(`#panel-${view} :is(.u-over, table, pre)`).waitFor();
            assert.deepEqual(await accessibilityFaults(page), []);
          },
          { colorScheme },
        );
      }
    }
  });

  test("without multitenancy there is no tenant to choose", async () => {
    await using data = await temporaryFolder("explore-single");
    await using single = await Muninn.start({
      dataDirectory: data.path,
      flags: ["-auth.multitenancy-enabled=false"],
    });
    const { page, faults } = await openPage(browser);
    open.push(page);
    await page.goto(single.url);
    await page.getByText("No series yet").waitFor();
    assert.equal(await page.getByLabel("Tenant").isVisible(), false);
    await page.keyboard.type("sum(up) by(job)");
    await page.getByRole("button", { name: "Format" }).click();
    await page.locator(".cm-content", { hasText: "sum by (job) (up)" }).waitFor();
    await page.keyboard.press("Enter");
    await page.getByText("The result is empty").waitFor();
    assert.deepEqual(faults, []);
  });

  test("fits a phone", () =>
    visit(
      "?tenant=team-a&query=http_requests_total&start=2026-01-01T00:00:00Z&end=2026-01-02T00:00:00Z",
      async (page) => {
        await page.getByText("The result is empty").waitFor();
        assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
        await page.getByLabel("Time").selectOption("30m");
        await page.locator(".u-over").waitFor();
        assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
        await keepScreenshot(page, "explore-phone");
      },
      { viewport: { width: 390, height: 800 } },
    ));
});

async function queryOf(page: Page): Promise<string> {
  return (await page.getByRole("textbox", { name: "Query" }).textContent()) ?? "";
}

/** Names and newest values. */
async function legend(page: Page): Promise<string[][]> {
  const rows = await page.locator(".series button").all();
  return Promise.all(rows.map((row) => row.locator(".name, .value").allTextContents()));
}

/** The grid and its texts are grey. */
function hasColouredPixels(page: Page): Promise<boolean> {
  return page.evaluate(`(() => {
    const canvas = document.querySelector(".canvas canvas");
    const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
    let coloured = 0;
    for (let at = 0; at < data.length; at += 4) {
      const [red, green, blue, alpha] = data.subarray(at, at + 4);
      if (alpha > 200 && Math.max(red, green, blue) - Math.min(red, green, blue) > 80) coloured++;
    }
    return coloured > 500;
  })()`);
}

/** Over the middle half of the graph. */
async function drag(page: Page): Promise<void> {
  const box = await page.locator(".u-over").boundingBox();
  assert.ok(box !== null);
  const y = box.y + box.height / 2;
  await page.mouse.move(box.x + box.width / 4, y);
  await page.mouse.down();
  await page.mouse.move(box.x + (box.width * 3) / 4, y, { steps: 5 });
  await page.mouse.up();
}
