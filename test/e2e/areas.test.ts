import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, globSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import {
  ALL_FILES,
  AREAS,
  CORE,
  changedSince,
  filesOf,
  LONG,
  SHARED,
  SHORT_FILES,
  select,
} from "../../e2e/areas.ts";
import { halves, inOrder, passes } from "../../e2e/schedule.ts";
import { readTimes } from "../testkit/file-times.ts";
import { timeReport } from "../testkit/run-files.ts";

const root = join(import.meta.dirname, "../..");
const prefixes = [...SHARED, ...Object.values(AREAS).flatMap(({ paths }) => paths)];

test("e2e/areas.ts lists exactly the end-to-end files", () => {
  const files = globSync(["e2e/**/*.e2e.ts", "test/ui-browser/*.test.ts"], { cwd: root });
  assert.deepEqual(ALL_FILES.toSorted(), files.sort());
});

test("e2e/areas.ts has every folder of src/ and e2e/, and no path that is gone", () => {
  const folders = ["src", "e2e"].flatMap((top) =>
    readdirSync(join(root, top), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => `${top}/${name}/`),
  );
  const unlisted = folders.filter((folder) => !prefixes.includes(folder));
  assert.deepEqual(unlisted, []);
  const gone = prefixes.filter((prefix) => !existsSync(join(root, prefix)));
  assert.deepEqual(gone, []);
});

test("a short run has the core, and lacks only the long files", () => {
  assert.deepEqual([...SHORT_FILES, ...filesOf(LONG)].sort(), ALL_FILES.toSorted());
  assert.ok(filesOf(CORE).every((file) => SHORT_FILES.includes(file)));
});

test("a change selects the core, its areas and changed test files", () => {
  const core = filesOf(CORE);
  assert.deepEqual(select(["docs/internals/ring.md"]), { areas: [], files: core });
  assert.deepEqual(select(["e2e/redis.e2e.ts", "e2e/removed.e2e.ts"]).files, [
    ...core,
    "e2e/redis.e2e.ts",
  ]);
  const ofRuler = select(["src/ruler/ruler.ts"]);
  assert.deepEqual(ofRuler.areas, ["ruler"]);
  assert.ok(ofRuler.files.includes("e2e/ruler-outage.e2e.ts"));
  assert.ok(!ofRuler.files.includes("e2e/kubernetes.e2e.ts"));
  assert.deepEqual(select(["package-lock.json"]).files, ALL_FILES);
});

test("changes include new and uncommitted files, and both names of a moved one", (t) => {
  const cwd = mkdtempSync(join(tmpdir(), "muninn-areas-"));
  t.after(() => rmSync(cwd, { recursive: true }));
  const settings = ["user.name=test", "user.email=test@example.invalid", "commit.gpgsign=false"];
  const git = (...words: string[]) =>
    execFileSync("git", [...settings.flatMap((one) => ["-c", one]), ...words], {
      cwd,
      stdio: "pipe",
    });
  for (const name of ["edited", "kept", "old"]) writeFileSync(join(cwd, name), name);
  git("init");
  git("add", ".");
  git("commit", "--message=first");
  git("mv", "old", "moved ø");
  git("commit", "--message=second");
  for (const name of ["edited", "new"]) writeFileSync(join(cwd, name), "changed");
  assert.deepEqual(changedSince("HEAD~1", cwd).sort(), ["edited", "moved ø", "new", "old"]);
});

test("a run over its budget warns, after the slowest files", () => {
  const times = [
    { path: "quick", wallSeconds: 0.1, cpuSeconds: 0.1 },
    { path: "long", wallSeconds: 90, cpuSeconds: 7 },
  ];
  assert.match(
    timeReport(times, 121, 120),
    /90\.0 s +7\.0 CPU-s long\n.* quick\nwarning: .* 121 s.* 120 s/,
  );
  assert.doesNotMatch(timeReport(times, 120, 120), /warning/);
});

test("the halves have each file once, and about the same CPU time", () => {
  const recorded = readTimes(join(root, "e2e/times.tsv"));
  assert.deepEqual(halves(ALL_FILES, recorded).flat().sort(), ALL_FILES.toSorted());
  const times = [10, 70, 30, 40, 10].map((cpuSeconds, at) => ({
    path: `f${at}`,
    wallSeconds: 1,
    cpuSeconds,
  }));
  assert.deepEqual(halves(["f0", "f1", "f2", "f3", "f4"], times), [
    ["f1", "f0"],
    ["f3", "f2", "f4"],
  ]);
});

test("files that add a bridge start first, and then the longest", () => {
  const bridge = "e2e/cluster-partition.e2e.ts";
  const recorded = Object.entries({ short: 1, long: 300, [bridge]: 2 }).map(
    ([path, wallSeconds]) => ({ path, wallSeconds, cpuSeconds: 1 }),
  );
  const order = inOrder(["short", "new", bridge, "long"], recorded);
  assert.deepEqual(order, [bridge, "long", "new", "short"]);
});

test("the rolling upgrade runs alone", () => {
  const rolling = "e2e/rolling-upgrade.e2e.ts";
  assert.deepEqual(passes(["a", rolling, "b"], []), [
    ["e2e", ["a", "b"]],
    ["e2e-alone", [rolling]],
  ]);
});
