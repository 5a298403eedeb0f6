/** `muninn tool bucket adopt`: accepts the bucket as it is, or gives up the samples of disks that are gone. */

import { defaultConfig } from "../../../config/defaults.ts";
import type { Bucket } from "../../../objstore/bucket.ts";
import {
  listDeletions,
  mustHaveRecords,
  adopt as record,
  type TenantDeletions,
} from "../../../replication/adoption.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import type { Storage } from "./storage.ts";

export async function adopt(
  { bucket, config }: Storage,
  { from, forgetDisks, dryRun }: BucketArguments,
  { out }: CommandMachine,
): Promise<ExitCode> {
  // Only a bucket that a server has refused may be empty. The default one is there if the flags were left out.
  const isDefault =
    config.storage.backend === "filesystem" &&
    config.storage.filesystem.dir === defaultConfig().storage.filesystem.dir;
  if ((from === undefined || isDefault) && !(await hasObjects(bucket))) {
    throw new CommandError(
      `no server uses ${bucket.name}: add the server's storage flags or its -config.file; nothing was changed`,
    );
  }
  out(`Bucket: ${bucket.name}`);
  if (from !== undefined) {
    const lines = (await listDeletions(bucket, new AbortController().signal)).flatMap(linesOf);
    out(
      lines.length === 0
        ? "It has no deletions."
        : "Its deletions will apply to the ingesters' disks and to rules:",
    );
    for (const line of lines) out(`  ${line}`);
  }
  if (dryRun) {
    await mustHaveRecords(bucket, forgetDisks);
    out("Nothing was changed.");
    return EXIT.ok;
  }
  await record(bucket, { from, forgetDisks });
  if (forgetDisks.length > 0)
    out(`Gave up the samples that ${forgetDisks.join(", ")} had not uploaded.`);
  if (from !== undefined) out(`Disks that have used the bucket ${from} may now use this one.`);
  if (from !== undefined || forgetDisks.length === 0) out("Blocks that it lacks are given up.");
  out("Running processes notice within 10 seconds.");
  return EXIT.ok;
}

async function hasObjects(bucket: Bucket): Promise<boolean> {
  for await (const _ of bucket.list("__mimir_cluster/")) return true;
  return false;
}

function linesOf({ tenant, deletedAtMs, hasMark, series }: TenantDeletions): string[] {
  const before =
    deletedAtMs === undefined ? [] : [`all data from before ${new Date(deletedAtMs).toJSON()}`];
  return [
    ...(hasMark ? ["all data and rules"] : before),
    ...series.map(({ id, selectors }) => `series deletion ${id}: ${JSON.stringify(selectors)}`),
  ].map((what) => `tenant ${tenant}: ${what}`);
}
