/** What stands against a release of a checkout. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";

export const CHART = "deploy/helm/muninn";

export function versionProblems(root: string): string[] {
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const { version } = JSON.parse(read("package.json")) as { version: string };
  const lock = JSON.parse(read("package-lock.json")) as { version: unknown };
  const chart = parse(read(`${CHART}/Chart.yaml`)) as { version: unknown; appVersion: unknown };
  const [, newest = ""] = read("CHANGELOG.md").split(/^## /m);
  const [heading = "", ...notes] = newest.split("\n");
  const problems = Object.entries({
    "the first section of CHANGELOG.md": heading.trim(),
    "version in package-lock.json": lock.version,
    [`version in ${CHART}/Chart.yaml`]: chart.version,
    [`appVersion in ${CHART}/Chart.yaml`]: chart.appVersion,
  })
    .filter(([, found]) => found !== version)
    .map(
      ([where, found]) => `${where} is ${JSON.stringify(found)}, but package.json has "${version}"`,
    );
  if (notes.every((line) => /^(#|\s*$)/.test(line))) {
    problems.push("the first section of CHANGELOG.md is empty");
  }
  return problems;
}

/** The bundle contains what is installed, which after a pull may be older than the lock file. */
export function packageProblems(root: string): string[] {
  type Packages = Record<string, { version?: string; optional?: boolean }>;
  const read = (path: string): Packages =>
    (JSON.parse(readFileSync(join(root, path), "utf8")) as { packages: Packages }).packages;
  const installed = read("node_modules/.package-lock.json");
  const [path] =
    Object.entries(read("package-lock.json")).find(([name, { version, optional }]) =>
      installed[name] === undefined
        ? name !== "" && !optional
        : installed[name].version !== version,
    ) ?? [];
  return path === undefined ? [] : [`${path} differs from package-lock.json; run npm ci`];
}
