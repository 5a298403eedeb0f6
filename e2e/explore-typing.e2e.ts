/** Explore at a person's pace, with latency, in a cluster and over TLS. Screenshots are kept in tmp/screenshots. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import type { Browser, Locator, Page } from "playwright-core";
import { histogram } from "../test/testkit/histograms.ts";
import { compress } from "../test/testkit/remote-write.ts";
import { messageV1, type SentSeries } from "../test/testkit/remote-write-v2.ts";
import {
  accessibilityFaults,
  keepScreenshot,
  openPage,
  startBrowser,
  unlessBrowser,
} from "./harness/browser.ts";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import { pollUntil } from "./harness/poll.ts";

const TLS = join(import.meta.dirname, "../test/testkit/tls");
const LATENCY_MS = 120;
const KEY_MS = 110;
const WAIT_MS = 120_000;
const MINUTE_MS = 60_000;
const PHONE = { width: 390, height: 800 };

function seriesAt(nowMs: number): SentSeries[] {
  const minutes = (from: number, to: number): number[] =>
    Array.from({ length: from - to + 1 }, (_, at) => nowMs - (from - at) * MINUTE_MS);
  const gauge = (name: string, labels: object, value: number, times = [nowMs]): SentSeries => ({
    labels: { __name__: name, ...labels },
    samples: times.map((timeMs) => [timeMs, value]),
  });
  const exemplar = (id: string, value: number, ageMinutes: number) => ({
    labels: { trace_id: id },
    value,
    timestamp: nowMs - ageMinutes * MINUTE_MS,
  });
  const wait = histogram({ positiveSpans: [{ offset: 0, length: 2 }], positiveBuckets: [1, 3] });
  return [
    gauge("up", { job: "api" }, 1),
    gauge("never_read", { k: "offered" }, 1),
    gauge("load", { pod: "ended" }, 7, minutes(40, 30)),
    gauge("load", { pod: "x".repeat(300) }, 0.3 - 0.1),
    gauge("load", { pod: "z" }, 2),
    {
      ...gauge("latency", { pod: "a" }, 1, minutes(40, 0)),
      exemplars: [exemplar("a/<b>1", 1.5, 30), exemplar("a2", 900, 10)],
    },
    { ...gauge("latency", { pod: "b" }, 2, minutes(40, 0)), exemplars: [exemplar("b1", 2, 20)] },
    {
      labels: { __name__: "wait" },
      samples: minutes(40, 0).map((timeMs) => [timeMs, wait]),
      exemplars: [exemplar("w1", 1.5, 20)],
    },
    ...Array.from({ length: 2001 }, (_, n) => gauge("many", { n: String(n) }, n)),
  ];
}

describe("Explore in a cluster, over TLS", { skip: unlessBrowser }, () => {
  let cluster: Cluster;
  let browser: Browser;
  let url: string;

  before(async () => {
    cluster = await Cluster.launch({
      all: 2,
      flags: [
        PATIENT_WRITES,
        "-ingester.ring.heartbeat-timeout=2m",
        "-querier.ring.heartbeat-timeout=2m",
        // The tests' newest samples stay current on a slow machine.
        "-querier.lookback-delta=15m",
        "-query-frontend.align-queries-with-step=true",
        "-explore.trace-url=https://traces.example.com/trace/{trace_id}",
      ],
      flagsOf: {
        "all-2": [
          `-server.http-tls-cert-path=${join(TLS, "server.pem")}`,
          `-server.http-tls-key-path=${join(TLS, "server.key.pem")}`,
        ],
      },
    });
    url = `https://127.0.0.1:${cluster.node("all-2").place.httpPort}`;
    browser = await startBrowser();
    const { muninn } = cluster.node("all-1");
    await muninn.ready();
    await using context = await browser.newContext({ ignoreHTTPSErrors: true });
    await pollUntil("the second member", WAIT_MS, async () =>
      (await context.request.get(`${url}/ready`)).ok() ? true : undefined,
    );
    const body = compress(messageV1(seriesAt(Date.now())));
    for (const tenant of ["team-a", "team-b"]) {
      await pollUntil("the push", WAIT_MS, async () =>
        (await muninn.pushBody(tenant, body)).status === 200 ? true : undefined,
      );
    }
  });
  after(async () => {
    await browser.close();
    await cluster[Symbol.asyncDispose]();
  });

  /** Fails if a script throws. */
  async function visit(search: string, use: (page: Page) => Promise<void>): Promise<void> {
    const options = { ignoreHTTPSErrors: true, locale: "en-US", timezoneId: "UTC" };
    const opened = await openPage(browser, options);
    await using page = opened.page;
    page.setDefaultTimeout(WAIT_MS);
    const session = await page.context().newCDPSession(page);
    await session.send("Network.enable");
    await session.send("Network.emulateNetworkConditions", {
      offline: false,
      latency: LATENCY_MS,
      downloadThroughput: -1,
      uploadThroughput: -1,
    });
    await page.goto(`${url}/${search}`);
    await use(page);
    assert.deepEqual(
      opened.faults.filter((fault) => !/status of 4\d\d/.test(fault)),
      [],
    );
  }

  test("Enter runs what was typed, and takes only a completion that was selected", () =>
    visit("?tenant=team-a&view=table", async (page) => {
      const box = page.getByRole("textbox", { name: "Query" });
      for (const query of ["count(up)", "sum(up) by (job)", "up + u"]) {
        await page.keyboard.press("Control+a");
        await page.keyboard.press("Delete");
        await type(page, query);
        // The pause in which completions open.
        await page.keyboard.press("Shift", { delay: 500 });
        await page.keyboard.press("Enter");
        assert.equal(await box.textContent(), query);
        assert.equal(await parameter(page, "query"), query);
      }
      await type(page, "p + never_");
      await page.getByRole("option", { name: "never_read" }).waitFor();
      await page.keyboard.press("ArrowDown");
      await page.keyboard.press("Enter");
      await type(page, '{k="');
      await page.getByRole("option", { name: "offered" }).click();
      assert.equal(await box.textContent(), 'up + up + never_read{k="offered"}');
      await page.keyboard.press("End");
      // Pasted, so nothing closes the bracket.
      await page.keyboard.insertText(' + up{job="');
      await page.keyboard.press("Control+Space");
      await page.getByRole("option", { name: "api" }).click();
      assert.match((await box.textContent()) ?? "", / up\{job="api$/);

      const usage = await page.request.get(`${url}/prometheus/api/v1/cardinality/usage?limit=100`, {
        headers: { "x-scope-orgid": "team-a" },
      });
      const { metrics } = (await usage.json()) as { metrics: Record<string, string>[] };
      const isUsed = (name: string): boolean =>
        metrics.find((one) => one["metric_name"] === name)?.["status"] === "used";
      assert.deepEqual([isUsed("up"), isUsed("never_read")], [true, false]);
    }));

  test("a date counts when it is complete", () =>
    visit("?tenant=team-a&query=up&start=2025-12-10&end=2025-12-20", async (page) => {
      await page.getByText("The result is empty").waitFor();
      const typeDay = async (day: string): Promise<void> => {
        await page.locator("#end").click({ position: { x: 15, y: 15 } });
        await page.keyboard.press("ArrowRight");
        await type(page, day);
      };
      const range = (): Promise<unknown[]> =>
        Promise.all(
          ["start", "end"].map(async (name) => (await parameter(page, name))?.slice(0, 10)),
        );
      await typeDay("25");
      await page.keyboard.press("Enter");
      assert.deepEqual(await range(), ["2025-12-10", "2025-12-25"]);
      await typeDay("05");
      await page.getByLabel("Step").click();
      await page.getByText('The time in "to" is before the one in "From".').waitFor();
      assert.deepEqual(await range(), ["2025-12-10", "2025-12-25"]);
    }));

  test("Run runs after a field was changed, and a wrong field keeps its text", () =>
    visit("?tenant=team-a&query=count(up)&view=table", async (page) => {
      const result = page.getByRole("cell", { name: "1", exact: true });
      await result.waitFor();
      for (const [field, text, message] of [
        ["Tenant", "team-b", undefined],
        ["Step", "5 min", /^The step "5 min" is not a duration/],
        ["Step", "5m", undefined],
        ["Tenant", "équipe-東", /^The tenant "équipe-東" contains "é"/],
      ] as const) {
        await page.getByLabel(field).selectText();
        await type(page, text);
        await page.locator("#run").click({ delay: 80 });
        await page.locator("#explore[aria-busy=false]").waitFor();
        assert.equal(await page.getByLabel(field).inputValue(), text);
        assert.match(await page.locator("#messages").innerText(), message ?? /^$/);
        assert.equal(await result.count(), message === undefined ? 1 : 0);
      }
    }));

  test("Back leads to the start page as it was", () =>
    visit("", async (page) => {
      const name = page.getByRole("button", { name: "latency" });
      await name.waitFor();
      const tenant = await page.getByLabel("Tenant").inputValue();
      await name.click();
      await page.locator(".u-over").waitFor();
      await page.goBack();
      assert.equal(await page.getByLabel("Tenant").inputValue(), tenant);
      await name.waitFor();
      assert.equal(await page.locator(".message").count(), 0);
    }));

  test("a link runs for the tenant that it names, and for no other", () =>
    visit("graph?g0.expr=up&g0.tab=1&tenant=team-b", async (page) => {
      await page.getByRole("cell", { name: "api" }).waitFor();
      assert.equal(await page.getByLabel("Tenant").inputValue(), "team-b");
      await page.goto(`${url}/graph?g0.expr=up`);
      await page.getByText("Enter a tenant.").waitFor();
    }));

  test("a month ends with the newest sample, and Later stops at now", () =>
    visit("?tenant=team-a&query=up&range=30d", async (page) => {
      await page.locator(".series .value", { hasText: "1" }).waitFor();
      assert.match(await page.locator("#statistics summary").innerText(), /^1 series · [1-9]/);
      await keepScreenshot(page, "explore-month");
      for (const name of ["Earlier", "Later", "Later"]) await page.getByLabel(name).click();
      assert.equal(await parameter(page, "range"), "30d");
    }));

  test("a result that was cut says so", () =>
    visit("?tenant=team-a&query=many", async (page) => {
      await page.getByText(/^more than 2,000 series · /).waitFor();
      await page.getByText("more than 2,000 series, which is Explore's graph limit").waitFor();
      await page.getByText("The first 100 of more than 2,000 series").waitFor();
    }));

  test("an ended series has no current value, and Format keeps the graph", () =>
    visit("?tenant=team-a&query=load&query=sum(up)by(job)", async (page) => {
      const values = page.locator(".series .value");
      await values.first().waitFor();
      assert.deepEqual(await values.allTextContents(), ["–", "0.2", "2", "1"]);
      await page.getByRole("textbox", { name: "Query", exact: true }).fill("load)");
      await page.getByRole("button", { name: "Format" }).click();
      await page.getByText(/^A: .*parse error/).waitFor();
      await page.locator(".cm-content", { hasText: "sum by (job) (up)" }).waitFor();
      assert.equal(await values.count(), 4);
      await keepScreenshot(page, "explore-format");
    }));

  test("a table's values stay in sight, without noise, and open across a refresh", () =>
    visit("?tenant=team-a&query=load&query=wait&view=table", async (page) => {
      await page.setViewportSize(PHONE);
      const value = page.getByRole("cell", { name: "0.2", exact: true });
      assert.equal(await value.getAttribute("title"), "0.19999999999999998");
      await assertWithinPhone(value);
      await page.getByText(/^count 4/).click();
      await page.getByText("(1, 2]").waitFor();
      await page.locator("#run").click();
      await page.locator("#explore[aria-busy=false]").waitFor();
      assert.ok(await page.getByText("(1, 2]").isVisible());
      await keepScreenshot(page, "explore-table-phone", true);
    }));

  test("exemplars are marked on lines and heat maps, with their labels and trace", () =>
    visit("?tenant=team-a&query=latency&query=wait", async (page) => {
      const markers = page.getByRole("button", { name: /^Exemplar / });
      const link = page.getByRole("link", { name: "Open the trace" });
      await markers.nth(3).waitFor();
      await markers.first().hover();
      await page.getByText("trace_id: a/<b>1").waitFor();
      await link.hover();
      assert.equal(
        await link.getAttribute("href"),
        "https://traces.example.com/trace/a%2F%3Cb%3E1",
      );
      assert.deepEqual(await accessibilityFaults(page), []);
      await keepScreenshot(page, "explore-exemplars", true);

      await page.mouse.move(0, 0);
      await page.setViewportSize(PHONE);
      await markers.first().press("ArrowRight");
      await page.getByText("trace_id: b1").waitFor();
      await pollUntil("the narrow graph", WAIT_MS, () =>
        assertWithinPhone(page.locator(".exemplar-card:visible")).then(() => true),
      );
      await keepScreenshot(page, "explore-exemplars-phone", true);

      await page.keyboard.press("Escape");
      await page.getByRole("button", { name: /pod="b"/ }).click();
      assert.equal(await markers.count(), 2, "those of hidden lines are hidden");
      await page.getByLabel("Exemplars").uncheck();
      await markers.first().waitFor({ state: "detached" });
    }));
});

function type(page: Page, text: string): Promise<void> {
  return page.keyboard.type(text, { delay: KEY_MS });
}

/** Asked of the page, because `page.url()` learns of a change later. */
async function parameter(page: Page, name: string): Promise<string | null> {
  return new URLSearchParams(await page.evaluate<string>("location.search")).get(name);
}

async function assertWithinPhone(target: Locator): Promise<void> {
  const box = await target.boundingBox();
  assert.ok(box !== null && box.x >= 0 && box.x + box.width <= PHONE.width, JSON.stringify(box));
}
