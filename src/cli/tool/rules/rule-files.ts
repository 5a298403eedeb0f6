/** The rule groups in files and folders. */
import { basename, extname, join } from "node:path";
import { errorMessage } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/file-system.ts";
import { labelsKey, overlaid } from "../../../ruler/eval/label-sets.ts";
import { parseNamespaceFile } from "../../../ruler/rules/parse.ts";
import { quoted, subjectText } from "../../../ruler/rules/subject.ts";
import type { RuleGroup } from "../../../ruler/rules/types.ts";
import { type ValidationOptions } from "../../../ruler/rules/validate.ts";
import { RULE_FILE_BYTES_MAX } from "../../../ruler/rules/yaml-tree.ts";

export interface LocalGroup {
  readonly file: string;
  readonly namespace: string;
  readonly group: RuleGroup;
}

export interface RuleFiles {
  readonly files: string[];
  readonly groups: LocalGroup[];
  /** Files without groups. The namespace is undefined if the file has no content that could name it. */
  readonly empty: { readonly file: string; readonly namespace: string | undefined }[];
  readonly problems: string[];
  readonly warnings: string[];
}

const RULE_FILE = /\.(?:ya?ml|rules)$/i;
/** Ends a cycle of symbolic links. */
const DEPTH_MAX = 12;

export async function readRuleFiles(
  paths: readonly string[],
  fileSystem: FileSystem,
  options: ValidationOptions,
): Promise<RuleFiles> {
  const found: RuleFiles = { files: [], groups: [], empty: [], problems: [], warnings: [] };
  let isTooDeep = false;
  const visit = async (path: string, depth: number): Promise<void> => {
    try {
      const { isDirectory, sizeBytes } = await fileSystem.stat(path);
      if (isDirectory) {
        isTooDeep ||= depth >= DEPTH_MAX;
        if (isTooDeep) throw new Error(`folders are nested more than ${DEPTH_MAX} deep`);
        // Kubernetes keeps a second copy of a ConfigMap's files under `..data`.
        for (const name of await fileSystem.list(path)) {
          if (!name.startsWith(".") && !isTooDeep) await visit(join(path, name), depth + 1);
        }
      } else if (depth > 0 && !RULE_FILE.test(path)) {
        found.warnings.push(`${path}: skipped: not a .yaml, .yml or .rules file`);
      } else if (sizeBytes > RULE_FILE_BYTES_MAX) {
        throw new Error(`the file is larger than ${RULE_FILE_BYTES_MAX} bytes`);
      } else addFile(found, path, await fileSystem.readFile(path, RULE_FILE_BYTES_MAX), options);
    } catch (error) {
      found.problems.push(`${path}: ${errorMessage(error)}`);
    }
  };
  for (const path of paths) await visit(path, 0);
  for (const same of Map.groupBy(found.groups, groupKey).values()) {
    if (same.length === 1) continue;
    const files = same.map(({ file }) => file).join(", ");
    found.problems.push(`${files}: ${groupTitle(same[0] as LocalGroup)} is defined more than once`);
  }
  for (const warning of equalAlerts(found.groups)) found.warnings.push(warning);
  return found;
}

/** Within one group, the ruler keeps such alerts from resolving each other. */
function* equalAlerts(groups: readonly LocalGroup[]): Generator<string> {
  const seen = new Map<string, { group: RuleGroup; place: string }>();
  for (const { file, group } of groups) {
    for (const [at, { kind, name, labels }] of group.rules.entries()) {
      if (kind !== "alert") continue;
      const key = JSON.stringify([name, labelsKey(overlaid(group.labels, labels))]);
      const [first, place] = [seen.get(key), `${file}: ${subjectText(group.name, at, name)}`];
      if (first === undefined) seen.set(key, { group, place });
      else if (first.group !== group)
        yield `${place} has the name and labels of ${first.place}; if both return a series, the end of either alert resolves the other in Alertmanager`;
    }
  }
}

function addFile(
  found: RuleFiles,
  file: string,
  bytes: Uint8Array,
  options: ValidationOptions,
): void {
  const parsed = parseNamespaceFile(bytes, basename(file, extname(file)), {
    ...options,
    fileName: file,
  });
  if (!parsed.isOther) found.files.push(file);
  if (!parsed.ok) {
    for (const problem of parsed.problems) found.problems.push(problem);
    return;
  }
  for (const warning of parsed.warnings) found.warnings.push(warning);
  if (parsed.value.length === 0 && !parsed.isOther)
    found.empty.push({ file, namespace: undefined });
  for (const { name: namespace, groups } of parsed.value) {
    if (groups.length === 0) found.empty.push({ file, namespace });
    for (const group of groups) found.groups.push({ file, namespace, group });
  }
}

export type PlacedGroup = Pick<LocalGroup, "namespace" | "group">;

export function groupKey({ namespace, group }: PlacedGroup): string {
  return JSON.stringify([namespace, group.name]);
}

export function groupTitle({ namespace, group }: PlacedGroup): string {
  return `namespace ${quoted(namespace)}, group ${quoted(group.name)}`;
}
