/** Orders and divides the end-to-end files by the times that e2e/times.tsv records. */
import type { FileTime } from "../test/testkit/file-times.ts";
import { filesOf } from "./areas.ts";

/** A file without a record counts as about the mean. */
const UNRECORDED = { wallSeconds: 60, cpuSeconds: 25 };
/** These add a bridge to the host, and Chromium fails its requests when an address changes. So they run before any browser does. */
const WITH_BRIDGE = filesOf("cluster-partition ruler-partition");
const WITH_BROWSER = /explore|operator-pages|manual-query|ui-browser/;
/** So many long files without a browser keep the other places busy until the bridges are gone. */
const BEFORE_BROWSERS = 6;
/** Its many servers work at a fixed rate. Beside other files it takes three times as long, and so three times the CPU. */
const ALONE = filesOf("rolling-upgrade");

function timesOf(files: readonly string[], recorded: readonly FileTime[]): FileTime[] {
  return files.map((path) => recorded.find((one) => one.path === path) ?? { path, ...UNRECORDED });
}

/** The longest start first, so that none of them runs alone at the end. */
export function inOrder(files: readonly string[], recorded: readonly FileTime[]): string[] {
  const longest = timesOf(files, recorded)
    .sort((left, right) => right.wallSeconds - left.wallSeconds)
    .map(({ path }) => path);
  const bridges = WITH_BRIDGE.filter((file) => files.includes(file));
  const first = longest.filter((file) => !WITH_BROWSER.test(file)).slice(0, BEFORE_BROWSERS);
  return [...new Set([...bridges, ...first, ...longest])];
}

/** The runs that follow each other, each with its name and its files. */
export function passes(
  files: readonly string[],
  recorded: readonly FileTime[],
): [name: string, files: string[]][] {
  const nameOf = (file: string): string => (ALONE.includes(file) ? "e2e-alone" : "e2e");
  return [...Map.groupBy(inOrder(files, recorded), nameOf)];
}

/** Two halves with about the same CPU time, which is what limits a run. */
export function halves(
  files: readonly string[],
  recorded: readonly FileTime[],
): [string[], string[]] {
  const first: string[] = [];
  const second: string[] = [];
  let leadSeconds = 0;
  const times = timesOf(files, recorded).sort((left, right) => right.cpuSeconds - left.cpuSeconds);
  for (const { path, cpuSeconds } of times) {
    (leadSeconds > 0 ? second : first).push(path);
    leadSeconds += leadSeconds > 0 ? -cpuSeconds : cpuSeconds;
  }
  return [first, second];
}
