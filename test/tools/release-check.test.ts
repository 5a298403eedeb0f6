import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { CHART, packageProblems, versionProblems } from "../../tools/release-check.ts";

const AGREEING = {
  "package.json": '{"version": "1.2.0"}',
  "package-lock.json": '{"version": "1.2.0"}',
  [`${CHART}/Chart.yaml`]: 'version: 1.2.0\nappVersion: "1.2.0"\n',
  "CHANGELOG.md": "# Changelog\n\n## 1.2.0\n\n- New.\n\n## 1.1.0\n\n- Old.\n",
};

test("the versions of this checkout agree", () => {
  assert.deepEqual(versionProblems(join(import.meta.dirname, "../..")), []);
});

for (const [file, text, problem] of [
  ["CHANGELOG.md", "## 1.1.0\n- Old.\n", /CHANGELOG.md is "1.1.0", but package.json has "1.2.0"/],
  ["CHANGELOG.md", "## Unreleased\n- New.\n## 1.2.0\n- Old.\n", /is "Unreleased"/],
  ["CHANGELOG.md", "## 1.2.0\n\n### New\n\n## 1.1.0\n- Old.\n", /CHANGELOG.md is empty/],
  ["package-lock.json", '{"version": "1.1.0"}', /package-lock.json is "1.1.0"/],
  [`${CHART}/Chart.yaml`, 'version: 1.1.0\nappVersion: "1.2.0"', /^version in .*Chart.yaml/],
  [`${CHART}/Chart.yaml`, "version: 1.2.0\nappVersion: 1.2", /^appVersion in .*Chart.yaml/],
] as const) {
  test(`a release is refused with ${file}: ${JSON.stringify(text)}`, (t) => {
    const root = mkdtempSync(join(tmpdir(), "muninn-release-"));
    t.after(() => rmSync(root, { recursive: true }));
    mkdirSync(join(root, CHART), { recursive: true });
    for (const [path, content] of Object.entries({ ...AGREEING, [file]: text })) {
      writeFileSync(join(root, path), content);
    }
    const [found = "", ...more] = versionProblems(root);
    assert.match(found, problem);
    assert.deepEqual(more, []);
  });
}

test("a release is refused if the installed packages are not those of the lock file", (t) => {
  const root = mkdtempSync(join(tmpdir(), "muninn-release-"));
  t.after(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, "node_modules"));
  const write = (path: string, packages: object) =>
    writeFileSync(join(root, path), JSON.stringify({ packages }));
  write("package-lock.json", { "": {}, a: { version: "2" }, b: { version: "1", optional: true } });
  const refusal = ["a differs from package-lock.json; run npm ci"];
  for (const [installed, problems] of [
    [{ a: { version: "2" } }, []],
    [{ a: { version: "1" } }, refusal],
    [{}, refusal],
  ] as const) {
    write("node_modules/.package-lock.json", installed);
    assert.deepEqual(packageProblems(root), problems);
  }
});
