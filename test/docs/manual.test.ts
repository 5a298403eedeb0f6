/** The manual stays in step with the program: links to it resolve, and its commands are tested. */
import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { test } from "node:test";
import { anchorsOf } from "../structure/housekeeping.ts";

const root = join(import.meta.dirname, "../..");
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const glob = (...patterns: string[]): string[] =>
  globSync(patterns, { cwd: root, exclude: ["**/bundle/**", "**/*.wasm"] }).filter((path) =>
    statSync(join(root, path)).isFile(),
  );

function resolves(link: string): boolean {
  const [path = "", anchor] = link.split("#");
  if (!existsSync(join(root, path))) return false;
  return anchor === undefined || anchorsOf(read(path)).includes(anchor);
}

/** Finds `docs/PAGE`, `docs/PAGE#anchor`, `docs/PAGE, "Heading"` and `"Heading" in docs/PAGE`. */
function linksIn(text: string): string[] {
  const pattern = /(?:"([^"\n]+)" in )?(?<!tsdb\/)(docs\/[\w/-]+\.md)(?:(#[\w-]+)|, "([^"\n]+)")?/g;
  return Array.from(
    text.replaceAll('\\"', '"').matchAll(pattern),
    ([, before, path, anchor = "", after = before]) =>
      after === undefined ? path + anchor : `${path}#${anchorsOf(`# ${after}`).join()}`,
  );
}

test("links are found in each form that the program prints", () => {
  const text = 'docs/a.md, docs/b/c.md#d (docs/e.md, "F g") see \\"H i\\" in docs/j.md';
  const links = ["docs/a.md", "docs/b/c.md#d", "docs/e.md#f-g", "docs/j.md#h-i"];
  assert.deepEqual(linksIn(text), links);
});

test("every link in messages, alerts, example files and comments resolves", () => {
  const links = glob("{src,bin,config,deploy,tools,bench}/**/*").flatMap((path) =>
    linksIn(read(path)).map((link) => ({ path, link })),
  );
  assert.ok(links.some(({ link }) => link === "docs/operate/runbook.md#muninndown"));
  assert.deepEqual(
    links.filter(({ link }) => !resolves(link)),
    [],
  );
});

const TASK_PAGES = glob("docs/{start,send,query,rules,operate,migrate}/*.md");

test("the README links to every task page", () => {
  const readme = read("README.md");
  assert.deepEqual(
    TASK_PAGES.filter((page) => !readme.includes(`](${page}`)),
    [],
  );
});

test("an end-to-end test names each section that has commands (e2e/harness/manual.ts)", () => {
  const tests = glob("e2e/**/*.ts").map(read);
  const untested = TASK_PAGES.flatMap((path) => {
    const page = posix.relative("docs", path);
    const own = tests.filter((text) => text.includes(`"${page}"`)).join();
    const headings = new Set<string>();
    let heading = "";
    for (const [, title, language] of read(path).matchAll(
      /^#+ ([^\n]+)$|^ *```(\w*)\n.*?^ *```$/gms,
    )) {
      if (title !== undefined) heading = title;
      else if (language === "sh") headings.add(heading);
    }
    return [...headings].filter((one) => !own.includes(`"${one}"`)).map((one) => `${page}: ${one}`);
  });
  assert.deepEqual(untested, []);
});
