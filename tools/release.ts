/** `npm run release`: builds the packages, the binary, the chart and their checksums into build/release. It publishes nothing. */
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import manifest from "../package.json" with { type: "json" };
import { buildDeb } from "./build-deb.ts";
import { CHART, packageProblems, versionProblems } from "./release-check.ts";

const TARGET = "build/release";
/** Renamed when it is complete, so that a failed build leaves no partial release. */
const WORK = `${TARGET}.tmp`;
const NAME = `muninn-${manifest.version}`;

const problems = [...versionProblems("."), ...packageProblems("."), ...checkoutProblems()];
if (process.argv.length > 2) problems.push("npm run release takes no arguments");
if (problems.length > 0) {
  console.error(["cannot build a release:", ...problems].join("\n  - "));
  process.exit(1);
}

for (const folder of [TARGET, WORK]) rmSync(folder, { recursive: true, force: true });
mkdirSync(WORK, { recursive: true });
run("npm", "run", "build:binary");
const owner = ["--owner=0", "--group=0", "--numeric-owner"];
const archive = `${WORK}/${NAME}-${process.platform}-${process.arch}.tar.gz`;
run("tar", ...owner, "-czf", archive, "-C", "build", "muninn", "muninn-licenses.txt");
buildDeb(WORK);
// Helm and npm give their archives the same name.
run("helm", "package", CHART, "--destination", WORK);
renameSync(`${WORK}/${NAME}.tgz`, `${WORK}/muninn-chart-${manifest.version}.tgz`);
run("npm", "pack", "--ignore-scripts", "--loglevel=error", `--pack-destination=${WORK}`);

const sums = readdirSync(WORK)
  .sort()
  .map((name) => `${sha256(`${WORK}/${name}`)}  ${name}\n`)
  .join("");
writeFileSync(`${WORK}/SHA256SUMS`, sums);
renameSync(WORK, TARGET);
console.log(`\nbuilt in ${TARGET}:\n${sums}`);

function checkoutProblems(): string[] {
  const found = [];
  if (process.platform !== "linux") found.push("the binary can be built only on Linux");
  if (spawnSync("helm", ["version"]).status !== 0) {
    found.push("helm is not on PATH; it packages the chart");
  }
  if (spawnSync("dpkg-deb", ["--version"]).status !== 0) {
    found.push("dpkg-deb is not on PATH; it builds the Debian package");
  }
  // Every form reports the commit as its revision.
  const status = spawnSync("git", ["status", "--porcelain"], { encoding: "utf8" });
  if (status.status !== 0) found.push("this is not a git checkout, so the revision is unknown");
  else if (status.stdout !== "") found.push(`commit or remove these changes:\n${status.stdout}`);
  return found;
}

function run(command: string, ...words: string[]): void {
  execFileSync(command, words, { stdio: "inherit" });
}

function sha256(path: string): string {
  return createHash("sha256").update(readFileSync(path)).digest("hex");
}
