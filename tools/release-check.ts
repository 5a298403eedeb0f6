/** Whether the files that state a version agree. */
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
