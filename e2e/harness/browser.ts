/** Debian's Chromium, driven by Playwright. */
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { findProgram, unlessInstalled } from "./requirements.ts";

/** For the `skip` option of a test: false, or the reason. */
export const unlessBrowser: string | false = unlessInstalled("chromium");

/** Chromium looks for servers of its maker at every start, and runs as root in CI. */
const SWITCHES = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

export async function startBrowser(switches: readonly string[] = []): Promise<Browser> {
  const { chromium } = await import("playwright-core");
  const executablePath = findProgram("chromium");
  if (executablePath === undefined) throw new Error("chromium is not installed");
  return chromium.launch({ executablePath, args: [...SWITCHES, ...switches] });
}

export interface WatchedPage {
  readonly page: Page;
  /** What went wrong in it: errors of scripts, and what the content security policy forbade. */
  readonly faults: readonly string[];
}

export async function openPage(
  browser: Browser,
  options: Parameters<Browser["newPage"]>[0] = {},
): Promise<WatchedPage> {
  const page = await browser.newPage(options);
  const faults: string[] = [];
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("console", (message) => {
    if (message.type() === "error") faults.push(message.text());
  });
  return { page, faults };
}

/** What axe finds wrong for people who use a keyboard, a reader of the screen, or need contrast. */
export async function accessibilityFaults(page: Page): Promise<string[]> {
  const { default: axe } = await import("axe-core");
  return page.evaluate(`(async () => {
    ${axe.source}
    const { violations } = await window.axe.run();
    return violations.flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => [id, html, failureSummary].join(" | ")));
  })()`);
}

const SCREENSHOTS = join(import.meta.dirname, "../../tmp/screenshots");

/** Kept for people to look at: tmp/screenshots/NAME.png. */
export async function keepScreenshot(page: Page, name: string, fullPage = false): Promise<void> {
  await page.screenshot({ path: join(SCREENSHOTS, `${name}.png`), fullPage });
}
