/** `muninn tool bucket`: looks at blocks in object storage and marks them, without a server. */

import type { Bucket } from "../../../objstore/bucket.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { verbOf } from "../words.ts";
import { type BucketArguments, parseBucketArguments } from "./bucket-arguments.ts";
import { isEmpty, whyNoBucket } from "./bucket-root.ts";
import { FLUSH_HELP } from "./flush-help.ts";
import { inspect } from "./inspect.ts";
import { lifecycle } from "./lifecycle.ts";
import { ls } from "./ls.ts";
import { mark } from "./mark.ts";
import { configOf, mustHaveDirectory, type Storage, withStorage } from "./storage.ts";
import { verify } from "./verify.ts";

export const BUCKET_HELP = `Usage: muninn tool bucket ls [TENANT] [flags]
       muninn tool bucket inspect TENANT BLOCK [flags]
       muninn tool bucket verify [TENANT [BLOCK…]] [flags]
       muninn tool bucket mark TENANT BLOCK… --as=deletion|no-compact|no-downsample [flags]
       muninn tool bucket restore TENANT [BLOCK…] [flags]
       muninn tool bucket dry-run [TENANT] [flags]
       muninn tool bucket lifecycle [flags]
       muninn tool bucket adopt [--from=ID | --forget-disk=ID,…] [flags]
       muninn tool bucket copy [--from=PLACE] [--to=PLACE] [--backup | --add-blocks [TENANT…]] [flags]

  ls          list the tenants in the bucket, or one tenant's blocks: time range, resolution, size, marks
  inspect     summarise a block, like muninn tool block inspect; reads only a small part of it
  verify      exit with status 1 and the reasons if blocks are corrupt or incomplete
  mark        mark blocks for deletion, or exclude them from compaction or downsampling
  restore     take back deletions within their delay: of the named blocks, or else of the tenant or of all
              marked blocks whose samples are not in other blocks
  dry-run     show what a compactor with these settings would delete or restore, and why; changes nothing
  lifecycle   check that the S3 lifecycle rules of the bucket save money and keep all blocks readable
  adopt       accept a new, restored or other bucket as it is, which ends the warning of its missing blocks
  copy        copy the bucket while it is in use, and read back what is written; the same command resumes or updates the copy

The bucket comes from the server's configuration. Pass the server's flags with one dash, and always with "=":
  -config.file=muninn.yaml, or -blocks-storage.backend=s3 -blocks-storage.s3.bucket-name=metrics …

For ls, verify and dry-run:
  --json               JSON on standard output

For inspect:
  --top=N              how many labels are listed (default 10)

For verify:
  --deep               read and verify every block in full

For mark:
  --as=MARK            deletion: the compactor deletes the block after its delay; no-compact: it does not compact it;
                       no-downsample: it does not downsample it
  --details=TEXT       the reason, stored in the mark
  --remove             remove the mark

For restore:
  --series-deletion=ID abandon this pending series deletion, and restore the blocks that were rewritten for it

For lifecycle:
  --print              print the rules as JSON for the AWS tools, without contacting the bucket
  --apply              write them to the bucket; other rules are preserved

For adopt (the warning or error names the IDs):
  --from=ID            let the ingesters of that bucket use this one; lists the deletions that then apply to their data
  --forget-disk=ID,…   only give up the samples that these disks have not uploaded
  --dry-run            list those deletions, and change nothing

For copy (the destination must be empty, or an earlier copy of the source that no server has used):
  --from=PLACE, --to=PLACE   a directory, or a configuration file whose blocks_storage names a bucket;
                       the one that is left out is the bucket of the server's flags
  --backup             flush all ingesters first, leave out the state of the running cluster, and record the time
  --delete             remove what the source no longer has, also from earlier runs; otherwise it is set aside in the copy
  --add-blocks         only add the blocks that the destination lacks, also those set aside, without marks; it may be in use

For copy --backup:
  --no-ruler-storage   do without the rule groups of a separate ruler_storage, which needs a backup of its own
${FLUSH_HELP}

Exit status: 0 done, or nothing is wrong; 1 something is wrong, or was refused; 2 the command could not be run.`;

type Verb = (
  storage: Storage,
  bucketArguments: BucketArguments,
  machine: CommandMachine,
) => Promise<ExitCode>;

const VERBS: ReadonlyMap<string, Verb> = new Map([
  ["ls", ls],
  ["inspect", inspect],
  ["verify", verify],
  ["mark", mark],
  // These load the compactor's planner, which --help does not need.
  [
    "restore",
    async (storage, given, machine) =>
      (await import("./restore.ts")).restore(storage, given, machine),
  ],
  [
    "dry-run",
    async (storage, given, machine) =>
      (await import("./dry-run.ts")).dryRun(storage, given, machine),
  ],
  ["lifecycle", lifecycle],
  [
    "adopt",
    async (storage, given, machine) => (await import("./adopt.ts")).adopt(storage, given, machine),
  ],
]);

export async function bucketTool(
  argv: readonly string[],
  machine: CommandMachine,
): Promise<ExitCode> {
  const [verb = "", ...rest] = argv;
  // It has two buckets, so it opens them itself.
  if (verb === "copy") return await (await import("./copy/copy.ts")).copy(rest, machine);
  const run = verbOf(VERBS, verb, BUCKET_HELP);
  const { serverWords, ...bucketArguments } = parseBucketArguments(verb, rest);
  const config = await configOf(serverWords, machine);
  if (!bucketArguments.print) await mustHaveDirectory(config, bucketArguments, machine);
  return await withStorage(config, machine, async (storage) => {
    const { tenant } = bucketArguments;
    const isSurvey = ["ls", "verify", "dry-run"].includes(verb);
    const text = isSurvey ? await whyNothing(storage.bucket, tenant) : undefined;
    if (text !== undefined) {
      // An empty list is the right answer for a new bucket, but a check of nothing proves nothing.
      const isListed = verb === "ls" && tenant === undefined;
      machine.err(isListed ? `warning: ${text}` : text);
      if (!isListed) return EXIT.refused;
    }
    return await run(storage, bucketArguments, machine);
  });
}

async function whyNothing(bucket: Bucket, tenant: string | undefined): Promise<string | undefined> {
  if (!(await isEmpty(bucket, tenant))) return await whyNoBucket(bucket);
  return tenant === undefined
    ? `${bucket.name} is empty; check the storage flags and the storage prefix`
    : `${bucket.name} has nothing of the tenant ${tenant}`;
}
