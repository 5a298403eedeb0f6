/** Rule groups from YAML: Prometheus' rule file, and the forms of Mimir's API and of the tools. */
import { isManifest, readManifest } from "./manifest.ts";
import { subjectText } from "./subject.ts";
import {
  child,
  FILE_TOKENS_MAX,
  type Input,
  nameOf,
  type ParsedRules,
  TreeReader,
} from "./tree-reader.ts";
import type { Rule, RuleGroup, RuleNamespace } from "./types.ts";
import { groupFaults, type ValidationOptions } from "./validate.ts";
import type { Tree } from "./yaml-tree.ts";

export type { ParsedRules };

export interface RuleParseOptions extends ValidationOptions {
  /** Put in front of "line:column" in messages. */
  readonly fileName?: string;
  readonly ignoresUnknownKeys?: boolean;
}

/** A Prometheus rule file. An empty file has no groups. */
export function parseRuleFile(
  input: Input,
  options: RuleParseOptions = {},
): ParsedRules<RuleGroup[]> {
  const reader = new Reader(input, options);
  const document = reader.onlyDocument();
  const top = reader.fields(document, "the file", ["groups"]);
  return reader.result(reader.groups(top("groups")));
}

/** The body of a POST to the configuration API: one group, which must have rules. */
export function parseRuleGroup(
  input: Input,
  options: RuleParseOptions = {},
): ParsedRules<RuleGroup> {
  const reader = new Reader(input, options, { tokensMax: GROUP_TOKENS_MAX });
  return reader.result(reader.onlyGroup());
}

export interface FileNamespace extends RuleNamespace {
  /** Of a manifest: `NAMESPACE/NAME`, which tells apart objects whose `name` is the same. */
  readonly objectName: string | undefined;
}

/**
 * A file for the tools. Each document is mimirtool's (`groups` and an optional `namespace`) or a
 * Kubernetes manifest. `isOther`: the file has only objects of other kinds.
 */
export function parseNamespaceFile(
  input: Input,
  defaultNamespace: string,
  options: RuleParseOptions = {},
): ParsedRules<FileNamespace[]> & { readonly isOther: boolean } {
  const reader = new Reader(input, options);
  const namespaces: FileNamespace[] = [];
  const groupNames = new Map<string, Set<string>>();
  const add = (name: string, list: Tree | undefined, objectName?: string): void => {
    const names = groupNames.getOrInsert(objectName ?? name, new Set());
    namespaces.push({ name, objectName, groups: reader.groups(list, names) });
  };
  const otherKinds = new Set<string>();
  for (const document of reader.documents) {
    reader.isInManifest = isManifest(document);
    if (reader.isInManifest) {
      readManifest(reader, document, {
        onRules: (identity, list) => add(identity.join("-"), list, identity.join("/")),
        onOther: (kind) => otherKinds.add(kind),
      });
    } else {
      const top = reader.fields(document, "the file", ["namespace", "groups"]);
      add(reader.text(top("namespace"), "namespace") || defaultNamespace, top("groups"));
    }
  }
  if (otherKinds.size > 0) reader.warn(0, `skipped: objects of kind ${[...otherKinds].join(", ")}`);
  return { ...reader.result(namespaces), isOther: otherKinds.size > 0 && namespaces.length === 0 };
}

/** A response of the configuration API. Stored groups are not validated: they may need replacing. */
export function parseNamespaces(input: Input): ParsedRules<RuleNamespace[]> {
  const reader = new Reader(input, {}, { validates: false });
  const document = reader.onlyDocument();
  if (document === undefined) reader.problem(0, "the document is empty");
  const entries = [...reader.entries(document, "the document")];
  return reader.result(
    entries.map(([name, { value }]) => ({ name, groups: reader.groups(value) })),
  );
}

const GROUP_KEYS = [
  "name",
  "interval",
  "query_offset",
  "evaluation_delay",
  "limit",
  "labels",
  "source_tenants",
  "align_evaluation_time_on_interval",
  "partial_response_strategy",
  "remote_write",
  "rules",
] as const;
const RULE_KEYS = [
  "record",
  "alert",
  "expr",
  "for",
  "keep_firing_for",
  "labels",
  "annotations",
  "metadata",
] as const;
/** A rule has about 70. All tenants share the thread that parses. */
export const GROUP_TOKENS_MAX = 100_000;
/** The stored format has 32 bits for it. */
const LIMIT_MAX = 2 ** 31 - 1;

class Reader extends TreeReader {
  isInManifest = false;
  readonly #options: RuleParseOptions;
  readonly #validates: boolean;

  constructor(
    input: Input,
    options: RuleParseOptions,
    { validates = true, tokensMax = FILE_TOKENS_MAX } = {},
  ) {
    super(input, options.fileName, tokensMax);
    this.ignoresUnknownKeys = options.ignoresUnknownKeys ?? false;
    this.#options = options;
    this.#validates = validates;
  }

  onlyGroup(): RuleGroup | undefined {
    const document = this.onlyDocument();
    if (this.problemCount > 0) return undefined;
    if (document === undefined || child(document, "groups") !== undefined) {
      this.problem(0, "expected one rule group with name and rules, without a groups key");
      return undefined;
    }
    const group = this.#group(document);
    if (group.rules.length === 0 && this.problemCount === 0) {
      this.problem(document.offset, "the group has no rules");
    }
    return group;
  }

  /** `names`: of the groups that the namespace has so far. */
  groups(list: Tree | undefined, names = new Set<string>()): RuleGroup[] {
    const groups = this.items(list, "groups").map((tree) => {
      const group = this.#group(tree);
      if (names.has(group.name)) this.problem(tree.offset, "the name is repeated in the same file");
      names.add(group.name);
      return group;
    });
    this.subject = "";
    return groups;
  }

  #group(tree: Tree): RuleGroup {
    const problemsBefore = this.problemCount;
    const groupName = nameOf(tree, "name");
    this.subject = subjectText(groupName);
    const field = this.fields(tree, "a group", GROUP_KEYS);
    this.#noteUnused(field("partial_response_strategy"), field("remote_write"));
    const ruleTrees = this.items(field("rules"), "rules");
    const align = "align_evaluation_time_on_interval";
    const group: RuleGroup = {
      name: this.text(field("name"), "name"),
      intervalMs: this.#durationOrZero(field("interval"), "interval"),
      queryOffsetMs: this.duration(field("query_offset"), "query_offset"),
      evaluationDelayMs: this.duration(field("evaluation_delay"), "evaluation_delay"),
      limit: this.#limit(field("limit")),
      labels: this.labels(field("labels"), "labels"),
      sourceTenants: this.items(field("source_tenants"), "source_tenants").map((item) =>
        this.text(item, "an item of source_tenants"),
      ),
      alignEvaluationTimeOnInterval: this.boolean(field(align), align),
      rules: ruleTrees.map((ruleTree, index) => this.#rule(ruleTree, groupName, index)),
    };
    // A value that could not be read would be reported again as missing.
    if (this.#validates && this.problemCount === problemsBefore) {
      for (const { rule, path, cause } of groupFaults(group, this.#options)) {
        const owner = rule === undefined ? tree : (ruleTrees[rule] ?? tree);
        this.subject = subjectText(groupName, rule, group.rules[rule ?? -1]?.name);
        this.problem(path.reduce((at, key) => child(at, key) ?? at, owner).offset, cause);
      }
    }
    this.subject = subjectText(groupName);
    return group;
  }

  /** Keys of Thanos and of mimirtool. They are not stored, so that every client can read the group back. */
  #noteUnused(strategy: Tree | undefined, remoteWrite: Tree | undefined): void {
    const key = "partial_response_strategy";
    const read = (text: string): string | undefined => /^(?:abort|warn|)$/i.exec(text)?.[0];
    if (strategy !== undefined && this.scalar(strategy, key, "abort or warn", read)) {
      this.warn(strategy.offset, `${key} is ignored: all groups treat incomplete results alike`);
    }
    if (remoteWrite !== undefined && this.items(remoteWrite, "remote_write").length > 0) {
      const text = "remote_write is ignored: results are stored in the tenant, and not forwarded";
      this.warn(remoteWrite.offset, text);
    }
  }

  #rule(tree: Tree, groupName: string, index: number): Rule {
    this.subject = subjectText(groupName, index, nameOf(tree, "alert") || nameOf(tree, "record"));
    const field = this.fields(tree, "a rule", RULE_KEYS);
    const record = this.text(field("record"), "record");
    const alert = this.text(field("alert"), "alert");
    if (record !== "" && alert !== "") {
      this.problem(tree.offset, "only one of 'record' and 'alert' must be set");
    }
    this.#noteMetadata(field("metadata"), record !== "");
    return {
      kind: record === "" ? "alert" : "record",
      name: record || alert,
      expr: this.text(field("expr"), "expr"),
      forMs: this.#durationOrZero(field("for"), "for"),
      keepFiringForMs: this.duration(field("keep_firing_for"), "keep_firing_for") ?? 0,
      labels: this.labels(field("labels"), "labels"),
      annotations: this.labels(field("annotations"), "annotations"),
    };
  }

  /** The help, type and unit of a recorded metric. */
  #noteMetadata(tree: Tree | undefined, isRecording: boolean): void {
    if (tree === undefined) return;
    this.fields(tree, "metadata", ["help", "type", "unit"]);
    if (isRecording) this.warn(tree.offset, "metadata is ignored: recorded metrics have none");
    else this.problem(tree.offset, "only a recording rule can have metadata");
  }

  /** The Prometheus Operator drops an empty `interval` or `for`, as Helm templates leave them. */
  #durationOrZero(tree: Tree | undefined, key: string): number {
    const isDropped = this.isInManifest && tree?.kind === "text" && tree.text === "";
    return isDropped ? 0 : (this.duration(tree, key) ?? 0);
  }

  #limit(tree: Tree | undefined): number {
    // As in Prometheus, a negative one is none.
    const read = (text: string): number | undefined =>
      /^-?(?:0|[1-9][\d_]*)$/.test(text) && Number(text.replaceAll("_", "")) <= LIMIT_MAX
        ? Math.max(0, Number(text.replaceAll("_", "")))
        : undefined;
    return this.scalar(tree, "limit", `a whole number up to ${LIMIT_MAX}`, read) ?? 0;
  }
}
