/** `muninn tool bucket copy`: its arguments and its report. */
import { dirname, join, resolve } from "node:path";
import { timeText } from "../../../../base/time-text.ts";
import { ruleBucketOptions } from "../../../../bucket/open-bucket.ts";
import { bucketPlace } from "../../../../config/bucket-settings.ts";
import type { Config } from "../../../../config/config.ts";
import { kindOfPath } from "../../../../config/path-checks.ts";
import { ADOPT } from "../../../../replication/adoption.ts";
import { formatNumberOf } from "../../../../ui/format.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../../command.ts";
import { harmless } from "../../table.ts";
import { parseWithServerFlags, tenantOf } from "../bucket-arguments.ts";
import { whyNoBucket } from "../bucket-root.ts";
import { FLUSH_FLAGS, flushOf } from "../flush.ts";
import { configOf, mustHaveDirectory, withStorage } from "../storage.ts";
import { addBlocks } from "./add-blocks.ts";
import { Copier } from "./copier.ts";
import { type CopyOptions, copyBucket, Refusal } from "./copy-bucket.ts";
import { SET_ASIDE } from "./prune.ts";
import type { Buckets } from "./transfer.ts";

const FLAGS = {
  ...FLUSH_FLAGS,
  from: { type: "string" },
  to: { type: "string" },
  backup: { type: "boolean", default: false },
  "no-ruler-storage": { type: "boolean", default: false },
  delete: { type: "boolean", default: false },
  "add-blocks": { type: "boolean", default: false },
} as const;

export async function copy(argv: readonly string[], machine: CommandMachine): Promise<ExitCode> {
  const { values, positionals, serverWords } = parseWithServerFlags(argv, FLAGS);
  const addsBlocks = values["add-blocks"];
  if (values.from === undefined && values.to === undefined)
    throw new CommandError("copy needs --to or --from: a directory, or a configuration file");
  if (addsBlocks && (values.backup || values.delete))
    throw new CommandError("--add-blocks goes with neither --backup nor --delete");
  if (!addsBlocks && positionals.length > 0)
    throw new CommandError(
      "copy takes tenants only with --add-blocks; use --from and --to for places",
    );
  const unused = serverWords.find((word) => !/^--?config\./.test(word));
  if (values.from !== undefined && values.to !== undefined && unused !== undefined)
    throw new CommandError(`${unused.split("=")[0]} has no effect with both --from and --to`);
  const tenants = positionals.map(tenantOf);
  const flush = await flushOf(
    values,
    machine,
    values.backup ? undefined : "a copy without --backup",
  );
  const source = await configAt("--from", values.from, serverWords, machine);
  const destination = await configAt("--to", values.to, serverWords, machine);
  await mustHaveDirectory(source, {}, machine);
  // A volume that is not mounted has no such folder.
  const { backend, filesystem } = destination.storage;
  const parent = dirname(resolve(filesystem.dir));
  if (backend === "filesystem" && (await kindOfPath(machine.fileSystem, parent)) !== "directory")
    throw new CommandError(`the directory ${parent} does not exist; nothing was changed`);
  const [left, right] = [placeOf(source), placeOf(destination)];
  if (left.startsWith(right) || right.startsWith(left))
    throw new CommandError(
      "the source and the destination are the same, or one is inside the other",
    );
  const rules = ruleBucketOptions(source);
  const lacksRules = !addsBlocks && !placeOf({ storage: rules }).startsWith(left);
  if (values["no-ruler-storage"] && !(values.backup && lacksRules))
    throw new CommandError(
      "--no-ruler-storage has an effect only on a backup with a separate ruler_storage",
    );
  if (lacksRules && !values.backup)
    machine.err("warning: ruler_storage is elsewhere, and needs a copy of its own");

  const run = async (buckets: Buckets): Promise<ExitCode> => {
    machine.out(`From ${buckets.from.name} to ${buckets.to.name}`);
    const copier = new Copier(buckets, (block) => machine.err(`copied ${harmless(block)}`));
    try {
      const wrongPlace = await whyNoBucket(buckets.from);
      if (wrongPlace !== undefined) throw new Refusal(wrongPlace);
      const nowMs = machine.clock.nowMs();
      const options = { isBackup: values.backup, deletesAll: values.delete, nowMs, flush };
      if (addsBlocks) await addBlocks(buckets, copier, tenants);
      const notes = addsBlocks ? [] : await copyAll(buckets, copier, options);
      if (lacksRules && values.backup && !values["no-ruler-storage"]) {
        copier.problems.push(
          "the backup lacks the rule groups, because ruler_storage is elsewhere. Back that up with a --from that names it, and pass --no-ruler-storage here",
        );
      }
      return report(copier, notes, machine);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      machine.err(`${error.message}. Nothing was changed.`);
      return EXIT.refused;
    }
  };
  return await withStorage(source, machine, ({ whole: from }) =>
    withStorage(destination, machine, ({ whole: to }) => run({ from, to })),
  );
}

/** Without `place`, the bucket is that of the server's flags. */
async function configAt(
  flag: string,
  place: string | undefined,
  serverWords: readonly string[],
  machine: CommandMachine,
): Promise<Config> {
  if (place === undefined) return await configOf(serverWords, machine);
  if (place === "" || /^\w+:/.test(place)) {
    throw new CommandError(
      `${flag} takes a directory, or for an object store a configuration file whose blocks_storage names it`,
    );
  }
  const kind = await kindOfPath(machine.fileSystem, place);
  if (kind === "directory" || (kind === "missing" && !/\.ya?ml$/i.test(place)))
    return await configOf([`-blocks-storage.filesystem.dir=${resolve(place)}`], machine);
  const expansion = serverWords.filter((word) => /^--?config\.expand-env/.test(word));
  return await configOf([`-config.file=${place}`, ...expansion], machine);
}

/** Begins with the place of each bucket that contains this one. */
function placeOf({ storage }: Pick<Config, "storage">): string {
  const { backend, filesystem, storagePrefix } = storage;
  const root = backend === "filesystem" ? [resolve(filesystem.dir)] : bucketPlace(storage, true);
  return join(backend, root.join("/"), storagePrefix, "/");
}

async function copyAll(buckets: Buckets, copier: Copier, options: CopyOptions): Promise<string[]> {
  const { removed, setAside, kept, record } = await copyBucket(buckets, copier, options);
  const notes: string[] = [];
  const gone = (count: number): string =>
    `${formatNumberOf(count, "block or object", "blocks or objects")} that the source no longer has`;
  if (removed > 0) notes.push(`Removed ${gone(removed)}.`);
  if (setAside > 0)
    notes.push(`Moved ${gone(setAside)} to ${SET_ASIDE}/, which a restore leaves out.`);
  if (kept > 0) notes.push(`Kept ${gone(kept)}.`);
  for await (const _ of options.isBackup ? [] : buckets.from.list(`${SET_ASIDE}/`)) {
    notes.push(
      `Left out ${SET_ASIDE}/, which has what was deleted or lost before the last update. --add-blocks brings its blocks back.`,
    );
    break;
  }
  const untilMs = record.backup?.complete_until_ms;
  if (untilMs === 0) copier.problems.push("the source is a backup that was never finished");
  else if (untilMs !== undefined && !options.isBackup) {
    notes.push(
      `This is from a backup, which may lack samples after ${timeText(untilMs)}. Once the servers run, \`${ADOPT}\` accepts that.`,
    );
  }
  return notes;
}

function report(
  { counts, problems }: Copier,
  notes: readonly string[],
  { out }: CommandMachine,
): ExitCode {
  const { blocks, unchanged, unfinished, objects, bytes } = counts;
  for (const note of notes) out(note);
  if (unfinished > 0)
    out(
      `Left out ${formatNumberOf(unfinished, "block", "blocks")} without a meta.json, as during an upload or a deletion.`,
    );
  for (const problem of problems) out(`problem: ${harmless(problem)}`);
  out(
    `${problems.length === 0 ? "ok: " : ""}${formatNumberOf(blocks + unchanged, "block", "blocks")}, of which ${formatNumberOf(blocks, "was", "were")} copied now; wrote and verified ${formatNumberOf(objects, "object", "objects")} with ${bytes} bytes`,
  );
  return problems.length === 0 ? EXIT.ok : EXIT.refused;
}
