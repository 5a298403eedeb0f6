/**
 * The repository's own rules, held by reading the source as text (docs/internals/development.md). The rules stand in
 * test/structure/ and are themselves tested there on planted faults.
 */

import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { test } from "node:test";
import { bucketDeleteFaults } from "./structure/bucket-deletes.ts";
import {
  catalogueFaults,
  errorCodes,
  isSaid,
  listedNames,
  metricNames,
} from "./structure/catalogues.ts";
import { cycleFaults } from "./structure/cycles.ts";
import { determinismFaults } from "./structure/determinism.ts";
import {
  lengthFaults,
  linkFaults,
  nestedSlowFaults,
  noteFaults,
} from "./structure/housekeeping.ts";
import { layerFaults } from "./structure/layers.ts";
import { localRemovalFaults } from "./structure/local-removals.ts";
import { machinePathFaults } from "./structure/machine-paths.ts";
import { ringMetadataFaults } from "./structure/ring-metadata.ts";
import type { SourceFile } from "./structure/source-text.ts";
import { spreadFaults } from "./structure/spreads.ts";

const root = join(import.meta.dirname, "..");
const folders = ["src", "test", "bench", "e2e", "tools", "bin"];
const files: SourceFile[] = folders.flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
    .filter((name) => /\.(?:ts|js)$/.test(name))
    .map((name) => `${folder}/${name}`)
    .filter((path) => !path.startsWith("src/ui/explore/bundle/"))
    .sort()
    .map((path) => ({ path, text: readFileSync(join(root, path), "utf8") })),
);

function page(path: string): string {
  return readFileSync(join(root, path), "utf8");
}

function none(faults: readonly string[]): void {
  assert.ok(faults.length === 0, `\n${faults.join("\n")}`);
}

test("imports go down only", () => none(layerFaults(files)));

test("imports have no cycles", () => none(cycleFaults(files)));

test("clock, chance, disk and sockets are used in src/sys only", () => {
  none(determinismFaults(files));
});

test("files are short, or say why not", () => none(lengthFaults(files)));

test("only the executor marks or deletes in the bucket", () => none(bucketDeleteFaults(files)));

test("only the remover deletes from an ingester's disk", () => none(localRemovalFaults(files)));

test("only the state module knows the keys of ring metadata", () =>
  none(ringMetadataFaults(files)));

test("no call in src/ has a spread argument", () => none(spreadFaults(files)));

test("notes to self have an issue", () => none(noteFaults(files)));

test("no slow test is inside another test", () => none(nestedSlowFaults(files)));

test("no file names a path of one machine", () => {
  const texts = [".", ".ci", "config", "docs", ...folders]
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: folder !== ".", withFileTypes: true }),
    )
    .filter((entry) => entry.isFile())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    // By name, so that a log or a profile left in the checkout fails nothing.
    .filter((path) => /\.(?:ts|js|json|md|ya?ml|sh|go|test)$|^\.ci\/|^Dockerfile$/.test(path))
    .filter((path) => !path.startsWith("src/ui/explore/bundle/"))
    .map((path) => ({ path, text: page(path) }));
  none(machinePathFaults(texts));
});

test("links in the documentation lead somewhere", () => {
  const paths = [
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "SECURITY.md",
    ...readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".md"))
      .map((name) => `docs/${name}`),
  ];
  const pages = paths.map((path) => ({ path, text: page(path) }));
  none(linkFaults(pages, (path) => existsSync(join(root, path))));
});

test("docs/reference/errors.md lists exactly the error codes of the source", () => {
  const { codes, faults } = errorCodes(files);
  const catalogue = {
    inSource: codes,
    inPage: listedNames(page("docs/reference/errors.md")),
    mayBeInPage: (code: string) => isSaid(files, code),
    page: "docs/reference/errors.md",
  };
  none([...faults, ...catalogueFaults(catalogue)]);
});

test("docs/reference/metrics.md lists exactly the metrics of the source", () => {
  const { names, faults } = metricNames(files);
  const catalogue = {
    inSource: names,
    inPage: listedNames(page("docs/reference/metrics.md")),
    page: "docs/reference/metrics.md",
  };
  none([...faults, ...catalogueFaults(catalogue)]);
});
