/** The rule groups in files and folders. */
import { basename, dirname, extname, join } from "node:path";
import { errorMessage } from "../../../base/errors.ts";
import type { FileSystem } from "../../../base/file-system.ts";
import { decodeText } from "../../../base/file-text.ts";
import { labelsKey, overlaid } from "../../../ruler/eval/label-sets.ts";
import { parseNamespaceFile } from "../../../ruler/rules/parse.ts";
import { quoted, subjectText } from "../../../ruler/rules/subject.ts";
import type { RuleGroup } from "../../../ruler/rules/types.ts";
import { type ValidationOptions } from "../../../ruler/rules/validate.ts";
import { RULE_FILE_BYTES_MAX } from "../../../ruler/rules/yaml-tree.ts";

export interface LocalGroup {
  readonly file: string;
  readonly namespace: string;
  /** Of a manifest: the namespace that it gets if another has a group of its name in `namespace`. */
  readonly longNamespace: string | undefined;
  readonly group: RuleGroup;
}

export interface RuleFiles {
  readonly files: string[];
  readonly groups: LocalGroup[];
  /** Files without groups. The namespace is undefined if the file has no content that could name it. */
  readonly empty: { readonly file: string; readonly namespace: string | undefined }[];
  /** The given paths that led to no rule file. */
  readonly barren: string[];
  readonly problems: string[];
  readonly warnings: string[];
}

const RULE_FILE = /\.(?:ya?ml|rules)$/i;
/** Other JSON files, such as dashboards, often lie beside the rules. */
const JSON_RULES =
  /"kind"\s*:\s*"PrometheusRule(?:List)?"|^\s*\{\s*"(?:groups|namespace)"\s*:.*"expr"\s*:/s;
/** Ends a cycle of symbolic links. */
const DEPTH_MAX = 12;

export async function readRuleFiles(
  paths: readonly string[],
  fileSystem: FileSystem,
  options: ValidationOptions,
): Promise<RuleFiles> {
  const found: RuleFiles = {
    files: [],
    groups: [],
    empty: [],
    barren: [],
    problems: [],
    warnings: [],
  };
  let isTooDeep = false;
  /** By file: the folder from which its namespace is counted. Files of different ones are never synced together. */
  const roots = new Map<string, string>();
  const isJsonRules = async (path: string, sizeBytes: number): Promise<boolean> =>
    /\.json$/i.test(path) &&
    sizeBytes <= RULE_FILE_BYTES_MAX &&
    JSON_RULES.test(decodeText(await fileSystem.readFile(path, RULE_FILE_BYTES_MAX)));
  /** `names`: the way to `path` from the folder that was given. */
  const visit = async (path: string, names: readonly string[]): Promise<void> => {
    const depth = names.length;
    try {
      const { isDirectory, sizeBytes } = await fileSystem.stat(path);
      if (isDirectory) {
        isTooDeep ||= depth >= DEPTH_MAX;
        if (isTooDeep) throw new Error(`folders are nested more than ${DEPTH_MAX} deep`);
        // Kubernetes keeps a second copy of a ConfigMap's files under `..data`.
        for (const name of await fileSystem.list(path)) {
          if (!name.startsWith(".") && !isTooDeep) await visit(join(path, name), [...names, name]);
        }
      } else if (depth > 0 && !RULE_FILE.test(path) && !(await isJsonRules(path, sizeBytes))) {
        found.warnings.push(`${path}: skipped: not a .yaml, .yml or .rules file`);
      } else if (sizeBytes > RULE_FILE_BYTES_MAX) {
        throw new Error(`the file is larger than ${RULE_FILE_BYTES_MAX} bytes`);
      } else {
        const bytes = await fileSystem.readFile(path, RULE_FILE_BYTES_MAX);
        addFile(found, path, names.slice(0, -1), bytes, options);
        roots.set(path, join(dirname(path), "../".repeat(Math.max(0, depth - 1)), "."));
      }
    } catch (error) {
      found.problems.push(`${path}: ${errorMessage(error)}`);
    }
  };
  for (const path of paths) {
    const before = found.files.length + found.problems.length;
    await visit(path, []);
    if (found.files.length + found.problems.length === before) found.barren.push(path);
  }
  const repeated = (): LocalGroup[][] =>
    [...Map.groupBy(found.groups, (one) => roots.get(one.file) + groupKey(one)).values()].filter(
      (same) => same.length > 1,
    );
  const clashing = new Set(repeated().flatMap((same) => same.map((one) => one.longNamespace)));
  for (const [at, one] of found.groups.entries()) {
    if (one.longNamespace !== undefined && clashing.has(one.longNamespace))
      found.groups[at] = { ...one, namespace: one.longNamespace };
  }
  for (const same of repeated()) {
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
  subfolders: readonly string[],
  bytes: Uint8Array,
  options: ValidationOptions,
): void {
  const inSubfolder = (name: string): string => [...subfolders, name].join("/");
  const parsed = parseNamespaceFile(bytes, inSubfolder(basename(file, extname(file))), {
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
  for (const { name: namespace, objectName, groups } of parsed.value) {
    // Without a namespace in its metadata, an object gets one from Kustomize or Helm, by its folder.
    const longNamespace =
      objectName?.includes("/") === false ? inSubfolder(objectName) : objectName;
    if (groups.length === 0) found.empty.push({ file, namespace });
    for (const group of groups) found.groups.push({ file, namespace, longNamespace, group });
  }
}

export type PlacedGroup = Pick<LocalGroup, "namespace" | "group">;

export function groupKey({ namespace, group }: PlacedGroup): string {
  return JSON.stringify([namespace, group.name]);
}

export function groupTitle({ namespace, group }: PlacedGroup): string {
  return `namespace ${quoted(namespace)}, group ${quoted(group.name)}`;
}
