import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import test from "node:test";
import { BUILD } from "../../src/sys/build.ts";
import { readRevision } from "../../src/sys/revision.ts";

const ROOT = join(import.meta.dirname, "../..");

test("the revision of a clone, a worktree and an archive is the commit", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "muninn-revision-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const [clone, worktree, archive] = ["clone", "worktree", "archive"].map((name) =>
    join(folder, name),
  ) as [string, string, string];
  const settings = ["user.name=test", "user.email=test@example.invalid", "commit.gpgsign=false"];
  const git = (...words: string[]) =>
    execFileSync("git", [...settings.flatMap((one) => ["-c", one]), ...words], {
      cwd: clone,
      encoding: "utf8",
      stdio: "pipe",
    });
  mkdirSync(clone);
  mkdirSync(archive);
  cpSync(join(ROOT, ".gitattributes"), join(clone, ".gitattributes"));
  cpSync(join(ROOT, ".git-revision"), join(clone, ".git-revision"));
  git("init");
  assert.equal(readRevision(clone), "unknown");

  git("add", ".");
  git("commit", "--message=first");
  const first = git("rev-parse", "HEAD").slice(0, 8);
  assert.equal(readRevision(clone), first);
  git("worktree", "add", "-b", "other/branch", worktree);
  git("archive", `--output=${folder}/source.tar`, "HEAD");
  execFileSync("tar", ["-xf", "../source.tar"], { cwd: archive });
  git("pack-refs", "--all");
  assert.deepEqual(
    [clone, worktree, archive].map((root) => readRevision(root)),
    [first, first, first],
  );

  git("commit", "--allow-empty", "--message=second");
  assert.equal(readRevision(clone), git("rev-parse", "HEAD").slice(0, 8));
  git("checkout", "--detach", first);
  assert.equal(readRevision(clone), first);
});

test("the chart has the program's version", () => {
  const chart = readFileSync(join(ROOT, "deploy/helm/muninn/Chart.yaml"), "utf8");
  assert.ok(chart.includes(`\nversion: ${BUILD.version}\nappVersion: "${BUILD.version}"\n`));
});
