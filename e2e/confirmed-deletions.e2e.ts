/** Series deletions that finished while an earlier release's disk was down. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { commonFlags, KILLED_AT_MS } from "./upgrade/model.ts";

const TENANT = "team-a";

/** The three hours before the kill, finished a day after it. */
const FINISHED = {
  version: 1,
  deletions: [
    {
      id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
      selectors: ['{instance="2"}'],
      min_time: 1706000400000,
      max_time: 1706011200000,
      requested_at: 1706097600000,
    },
  ],
  last_requested_at: 1706097600000,
  crc32c: "96fdbbe4",
};

// Releases 0.1.0 and 0.2.0 did not record which deletions a disk has seen.
for (const [fixture, isApplied] of [
  ["06bb0de", false],
  ["2eccfe18", false],
  ["a5362bc3", true],
  ["875eef48", true],
] as const) {
  test(`a deletion that finished while a disk of ${fixture} was down is ${isApplied ? "applied" : "reported"}`, async () => {
    await using folder = await temporaryFolder("deletion");
    const archive = join(import.meta.dirname, `upgrade/${fixture}.tar.gz`);
    execFileSync("tar", ["-xzf", archive, "-C", folder.path]);
    for (const path of globSync(join(folder.path, "wal/[0-9]*")))
      utimesSync(path, new Date(KILLED_AT_MS), new Date(KILLED_AT_MS));
    const file = join(folder.path, `blocks/${TENANT}/series-deletions-finished.json`);
    writeFileSync(file, JSON.stringify(FINISHED));
    const flags = [...(await commonFlags()), `-compactor.disabled-tenants=${TENANT}`];
    await using muninn = await Muninn.start({ dataDirectory: folder.path, flags });
    const query = `query=in_wal[3h]&time=${KILLED_AT_MS / 1000}`;
    const { body } = await muninn.request(`/prometheus/api/v1/query?${query}`, { tenant: TENANT });
    const has = (instance: number): boolean => body.includes(`"instance":"${instance}"`);
    assert.deepEqual([has(0), has(2)], [true, !isApplied]);
    assert.equal(muninn.program.output.includes("repeat the delete_series"), !isApplied);
  });
}
