/** What the fixtures have since 0.5.0, beside samples: merged copies, a final series deletion, daily usage and a backup. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Muninn } from "../harness/muninn.ts";
import { BATCHES, DOWNSAMPLED_ONLY, expectedSeries } from "./model.ts";

/** The folder in the archive that `tool bucket copy --backup` wrote. */
export const BACKUP_FOLDER = "backup";

/** Checks the files, so that an archive cannot lack a format unnoticed. Returns the ID of the final deletion. */
export function checkFiles(folder: string): string {
  const read = (pattern: string) =>
    globSync(join(folder, pattern)).map((path) => JSON.parse(readFileSync(path, "utf8")));
  const copies = read("blocks/team-b/downsampled/*/meta.json");
  assert.ok(copies.some(({ muninn }) => muninn.members?.length === 2));
  assert.equal(read(`${BACKUP_FOLDER}/__mimir_cluster/muninn-copy.json`)[0]?.kind, "backup");
  assert.equal(globSync(join(folder, "wal/~loopback-default")).length, 1);
  const [{ final }] = read("blocks/team-a/series-deletions.json");
  assert.equal(final.length, 1);
  return final[0];
}

/** The first day's raw block has expired, and nobody queries on the 22nd now, so only the records have these figures. */
export async function checkUsage(muninn: Muninn): Promise<void> {
  const path = "/usage?format=json&start=2024-01&end=2024-01";
  const { status, body } = await muninn.request(path, { tenant: "team-b" });
  assert.equal(status, 200, body);
  const { days } = JSON.parse(body) as {
    days: { day: string; samples: number; queries: number }[];
  };
  const on = (day: string) => days.find((one) => one.day === `2024-01-${day}`);
  for (const [day, batch] of [
    ["01", DOWNSAMPLED_ONLY],
    ["20", BATCHES.rewritten],
  ] as const) {
    const pushed = expectedSeries("team-b", [batch]).flatMap(({ samples }) => samples);
    assert.equal(on(day)?.samples, pushed.length, body);
  }
  assert.equal(on("22")?.queries, 1, body);
}
