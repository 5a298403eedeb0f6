/** Stores the rule groups of a folder in a tenant, and deletes those that it has stored earlier and now lacks (decision 0051). */
import { printRuleGroup } from "../../../ruler/rules/print.ts";
import { quoted } from "../../../ruler/rules/subject.ts";
import { type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { groupKey, groupTitle, type PlacedGroup, type RuleFiles } from "./rule-files.ts";
import type { ListedGroup, RulesClient } from "./rules-client.ts";

export interface SyncOptions {
  /** Undefined: all. */
  readonly namespaces: readonly string[] | undefined;
  readonly owner: string;
  /** Also deletes the groups that have another owner, or none. */
  readonly prune: boolean;
  readonly dryRun: boolean;
  readonly allowEmpty: boolean;
}

const PAST = { create: "created", update: "updated", adopt: "adopted", delete: "deleted" } as const;

export async function syncRules(
  local: RuleFiles,
  client: RulesClient,
  options: SyncOptions,
  { out, err }: Pick<CommandMachine, "out" | "err">,
): Promise<ExitCode> {
  const { owner, dryRun } = options;
  const isInScope = ({ namespace }: PlacedGroup): boolean =>
    options.namespaces?.includes(namespace) ?? true;
  const wanted = local.groups.filter((one) => isInScope(one) && one.group.rules.length > 0);
  const wantedKeys = new Set(wanted.map(groupKey));
  const { groups, keepsOwners } = await client.list();
  const stored = new Map(groups.filter(isInScope).map((one) => [groupKey(one), one]));
  const { deletions = [], others = [] } = Object.groupBy(
    stored.values().filter((one) => !wantedKeys.has(groupKey(one))),
    (one) => (options.prune || one.owner === owner ? "deletions" : "others"),
  );
  const doubts = options.allowEmpty ? [] : emptyReads(local, wanted, deletions, options);
  if (doubts.length > 0) {
    for (const doubt of doubts) err(doubt);
    err("Nothing was changed. If that is intended, pass --allow-empty.");
    return EXIT.refused;
  }
  if (dryRun && !keepsOwners)
    err("warning: this server makes no dry runs, so its limits and permissions were not checked");
  const counts = { create: 0, update: 0, adopt: 0, delete: 0 };
  const createdIn = new Map<string, number>();
  let [failures, unchanged] = [0, 0];
  const apply = async (verb: keyof typeof PAST, one: PlacedGroup, note = ""): Promise<void> => {
    const here = createdIn.get(one.namespace) ?? 0;
    const trial = dryRun ? { all: counts.create, here } : undefined;
    const change = () =>
      verb === "delete" ? client.delete(one, trial) : client.put(one, owner, trial);
    const refusal = dryRun && !keepsOwners ? undefined : await change();
    if (refusal === undefined) {
      counts[verb]++;
      if (verb === "create") createdIn.set(one.namespace, here + 1);
      out(`${dryRun ? `would ${verb}` : PAST[verb]} ${groupTitle(one)}${note}`);
    } else if (verb === "adopt") {
      // The group is as the folder has it. A protected namespace refuses even this.
      err(`warning: cannot adopt ${groupTitle(one)}, so no sync will delete it: ${refusal}`);
    } else {
      failures++;
      err(`cannot ${verb} ${groupTitle(one)}: ${refusal}`);
    }
  };
  for (const one of wanted) {
    const before = stored.get(groupKey(one));
    const note = keepsOwners && before && before.owner !== owner ? ` (${originOf(before)})` : "";
    if (before === undefined) await apply("create", one);
    else if (printRuleGroup(before.group) !== printRuleGroup(one.group))
      await apply("update", one, note);
    else {
      unchanged++;
      if (note !== "") await apply("adopt", one, note);
    }
  }
  // A group that failed may be the new name of one that would be deleted.
  if (failures === 0) for (const one of deletions) await apply("delete", one);
  else if (deletions.length > 0) {
    for (const one of deletions) err(`not deleted, because a write failed: ${groupTitle(one)}`);
    err("If the limit on groups is the cause, raise it or delete these first.");
  }
  for (const one of others)
    out(`left alone ${groupTitle(one)}${keepsOwners ? ` (${originOf(one)})` : ""}`);
  if (others.length > 0) err(adviceFor(others, keepsOwners));
  const changes = (["create", "update", "delete"] as const).map((verb) =>
    dryRun ? `${counts[verb]} to ${verb}` : `${counts[verb]} ${PAST[verb]}`,
  );
  const left = others.length > 0 ? `, ${others.length} left alone` : "";
  const failed = failures > 0 ? `, ${failures} failed` : "";
  out(`Groups: ${changes.join(", ")}, ${unchanged} unchanged${left}${failed}.`);
  return failures === 0 ? EXIT.ok : EXIT.refused;
}

function originOf({ owner }: ListedGroup): string {
  return owner === undefined
    ? "stored through the API, or before release 0.6.0"
    : `synced by ${JSON.stringify(owner)}`;
}

function adviceFor(others: readonly ListedGroup[], keepsOwners: boolean): string {
  const prune = "--prune deletes every group that the folder lacks.";
  if (!keepsOwners) return `This server does not record which groups a sync has stored. ${prune}`;
  return others.some(({ owner }) => owner !== undefined)
    ? `If this folder was synced from another path, give that path as --owner. ${prune}`
    : prune;
}

/** What was read as empty: nothing would be synced, or it may be the reason for a deletion. */
function emptyReads(
  local: RuleFiles,
  wanted: readonly PlacedGroup[],
  deletions: readonly PlacedGroup[],
  { namespaces }: SyncOptions,
): string[] {
  const missing = (namespaces ?? [])
    .filter((name) => !wanted.some(({ namespace }) => namespace === name))
    .map((name) => `The folder has no rules for namespace ${quoted(name)}.`);
  if (missing.length > 0) return missing;
  if (wanted.length === 0) {
    const effect = deletions.length > 0 ? ", and groups would be deleted" : "";
    return [`The folder has no rules to sync${effect}.`];
  }
  if (deletions.length === 0) return [];
  const shrinking = new Set(deletions.map(({ namespace }) => namespace));
  const deletedKeys = new Set(deletions.map(groupKey));
  return [
    ...local.empty
      .filter(({ namespace }) => namespace === undefined || shrinking.has(namespace))
      .map(({ file }) => `${file} has no groups, and groups would be deleted.`),
    ...local.groups
      .filter((one) => deletedKeys.has(groupKey(one)))
      .map((one) => `${one.file}: ${groupTitle(one)} has no rules and would be deleted.`),
  ];
}
