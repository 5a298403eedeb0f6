/** The data of every release opens whole, and stays whole. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { runTool } from "./harness/cluster-tool.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Api } from "./harness/query.ts";
import { checkSamples } from "./upgrade/check.ts";
import { at, DOWNSAMPLED_ONLY } from "./upgrade/model.ts";
import { openFixture } from "./upgrade/open-fixture.ts";
import { BACKUP_FOLDER, checkFiles } from "./upgrade/records.ts";

for (const fixture of ["06bb0de", "2eccfe18", "a5362bc3", "875eef48", "175eaeaa"])
  test(`data of ${fixture}, opened a minute later`, () => openFixture(fixture, "a minute later"));

test("data of downsampled-folder, opened years later", () =>
  openFixture("downsampled-folder", "years later"));

test("a final deletion of 175eaeaa stays final, and its backup is restored with a warning", async () => {
  await using folder = await temporaryFolder("upgrade");
  execFileSync("tar", [
    "-xzf",
    join(import.meta.dirname, "upgrade/175eaeaa.tar.gz"),
    "-C",
    folder.path,
  ]);
  const undo = ["bucket", "restore", "team-a", `--series-deletion=${checkFiles(folder.path)}`];
  const refused = await runTool(...undo, `-data-dir=${folder.path}`);
  assert.match(`${refused.code} ${refused.output}`, /^1 .*final/s);

  await using empty = await temporaryFolder("upgrade-empty");
  const from = `--from=${join(folder.path, BACKUP_FOLDER)}`;
  const { code, output } = await runTool("bucket", "copy", from, `-data-dir=${empty.path}`);
  assert.equal(code, 0, output);
  await using muninn = await Muninn.start({ dataDirectory: empty.path });
  const api = new Api(`${muninn.url}/prometheus`, "team-b");
  await checkSamples(api, "team-b", [DOWNSAMPLED_ONLY], at(1), at(2));
  const { body } = await muninn.request("/prometheus/api/v1/query?query=load", {
    tenant: "team-b",
  });
  // The time is the backup's `complete_until_ms`.
  assert.match(String(JSON.parse(body).warnings), /may be missing.* 2027-01-09T19:38:37\.696Z and/);
});
