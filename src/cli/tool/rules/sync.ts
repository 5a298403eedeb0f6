/** Makes a tenant's rule groups match those of a folder. */
import { printRuleGroup } from "../../../ruler/rules/print.ts";
import { quoted } from "../../../ruler/rules/subject.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { groupKey, groupTitle, type PlacedGroup, type RuleFiles } from "./rule-files.ts";
import type { RulesClient } from "./rules-client.ts";

export interface SyncOptions {
  /** Undefined: all. */
  readonly namespaces: readonly string[] | undefined;
  readonly dryRun: boolean;
  readonly allowEmpty: boolean;
}

export async function syncRules(
  local: RuleFiles,
  client: RulesClient,
  options: SyncOptions,
  { out, err }: Pick<CommandMachine, "out" | "err">,
): Promise<ExitCode> {
  const isInScope = ({ namespace }: PlacedGroup): boolean =>
    options.namespaces?.includes(namespace) ?? true;
  const wanted = local.groups.filter((one) => isInScope(one) && one.group.rules.length > 0);
  const wantedKeys = new Set(wanted.map(groupKey));
  const stored = new Map(
    (await client.list()).filter(isInScope).map((one) => [groupKey(one), one]),
  );
  const found = new Set([...wanted, ...stored.values()].map(({ namespace }) => namespace));
  for (const name of options.namespaces?.filter((one) => !found.has(one)) ?? [])
    err(`Neither the folder nor the tenant has rules in namespace ${quoted(name)}.`);
  const writes = wanted.filter((one) => {
    const before = stored.get(groupKey(one));
    return before === undefined || printRuleGroup(before.group) !== printRuleGroup(one.group);
  });
  const deletions = [...stored.values()].filter((one) => !wantedKeys.has(groupKey(one)));
  const doubts = options.allowEmpty ? [] : emptyReads(local, wanted, deletions, options);
  if (doubts.length > 0) {
    for (const doubt of doubts) err(doubt);
    err("Nothing was changed. If that is intended, pass --allow-empty.");
    return EXIT.refused;
  }
  const counts = { create: 0, update: 0, delete: 0 };
  let failures = 0;
  const apply = async (verb: keyof typeof counts, one: PlacedGroup): Promise<void> => {
    const change = verb === "delete" ? () => client.delete(one) : () => client.put(one);
    const refusal = options.dryRun ? undefined : await change();
    if (refusal === undefined) {
      counts[verb]++;
      out(`${options.dryRun ? `would ${verb}` : `${verb}d`} ${groupTitle(one)}`);
    } else {
      failures++;
      err(`cannot ${verb} ${groupTitle(one)}: ${refusal}`);
    }
  };
  for (const one of writes) await apply(stored.has(groupKey(one)) ? "update" : "create", one);
  // A group that failed may be the new name of one that would be deleted.
  if (failures === 0) for (const one of deletions) await apply("delete", one);
  else if (deletions.length > 0) {
    for (const one of deletions) err(`not deleted, because a write failed: ${groupTitle(one)}`);
    err("If the limit on groups is the cause, raise it or delete these first.");
  }
  const changes = Object.entries(counts).map(([verb, count]) =>
    options.dryRun ? `${count} to ${verb}` : `${count} ${verb}d`,
  );
  const failed = failures > 0 ? `, ${failures} failed` : "";
  out(`Groups: ${changes.join(", ")}, ${wanted.length - writes.length} unchanged${failed}.`);
  return failures === 0 ? EXIT.ok : EXIT.refused;
}

/** What was read as empty and may be the reason for a deletion. */
function emptyReads(
  local: RuleFiles,
  wanted: readonly PlacedGroup[],
  deletions: readonly PlacedGroup[],
  { namespaces }: SyncOptions,
): string[] {
  if (deletions.length === 0) return [];
  if (wanted.length === 0)
    return ["The folder has no rules to sync, so all groups would be deleted."];
  const shrinking = new Set(deletions.map(({ namespace }) => namespace));
  const deletedKeys = new Set(deletions.map(groupKey));
  return [
    ...(namespaces ?? [])
      .filter((name) => shrinking.has(name) && !wanted.some(({ namespace }) => namespace === name))
      .map(
        (name) => `The folder has no rules for namespace ${quoted(name)}, which would be deleted.`,
      ),
    ...local.empty
      .filter(({ namespace }) => namespace === undefined || shrinking.has(namespace))
      .map(({ file }) => `${file} has no groups, and groups would be deleted.`),
    ...local.groups
      .filter((one) => deletedKeys.has(groupKey(one)))
      .map((one) => `${one.file}: ${groupTitle(one)} has no rules and would be deleted.`),
  ];
}
