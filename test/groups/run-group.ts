/**
 * `npm test` runs the test files in a few groups, one process each: a process per file spends much of its time loading and
 * compiling the program. Each file becomes a parent test, which scopes its hooks.
 */
import { globSync } from "node:fs";
import { flushCompileCache } from "node:module";
import { join, sep } from "node:path";
import { before, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { timeFile } from "../testkit/file-times.ts";
import { runnerHookOf } from "./runner-hook.ts";

const ROOT = join(import.meta.dirname, "..");

/** Folders of `test/`. All others are in "rest". Groups start in alphabetical order, so a long one must not come late. */
const GROUPS = {
  app: ["app", "bucket", "config", "status"],
  blocks: ["blocks", "compactor", "lifecycle", "objstore", "store-gateway"],
  // Needs Chromium, so `npm run test:e2e` runs these files.
  browser: ["ui-browser"],
  // Tools force collections and shrink the young generation, which slows whatever shares their heap.
  cli: ["cli"],
  ingest: ["distributor", "exemplars-metadata", "ingester", "kernel", "tsdb", "wire", "write"],
  query: ["api", "cache", "promql", "querier", "query", "query-frontend", "storage"],
  ruler: ["ruler"],
  // These spawn processes and force collections, which is slow with the heap that other tests leave.
  sys: ["model", "sys"],
};

export function runGroup(group: keyof typeof GROUPS | "rest"): void {
  const hook = runnerHookOf(() => before(() => undefined));
  let unfinished = 0;
  // Otherwise a test that calls process.exit(0) would drop the remaining files unnoticed.
  process.on("exit", () => {
    if (unfinished > 0) process.exitCode = 1;
  });
  for (const file of globSync("**/*.test.ts", { cwd: ROOT }).sort()) {
    const [folder = ""] = file.split(sep);
    const owner = Object.entries(GROUPS).find(([, folders]) => folders.includes(folder));
    if ((owner?.[0] ?? "rest") !== group) continue;
    unfinished++;
    test(file, async (t) => {
      t.after(() => unfinished--);
      t.after(timeFile(`test/${file}`));
      // The file's `test()` calls need the hook to find their parent.
      t.after(() => hook?.enable());
      // Otherwise the first test starts before the rest of its file is evaluated.
      t.beforeEach(() => setImmediate());
      await import(pathToFileURL(join(ROOT, file)).href);
      hook?.disable();
      // For the other groups, which in a fresh clone would each strip and compile the same sources.
      flushCompileCache();
    });
  }
}
