/** Rule groups from YAML: Prometheus' rule file, and the forms of Mimir's API and of mimirtool. */
import { closest, distance } from "fastest-levenshtein";
import { compareText } from "../../base/text-order.ts";
import type { Labels } from "../../model/labels.ts";
import { readDurationMs } from "../../promql/syntax/number-literal.ts";
import { quoted, subjectText } from "./subject.ts";
import type { Rule, RuleGroup, RuleNamespace } from "./types.ts";
import { groupFaults, type ValidationOptions } from "./validate.ts";
import { type Mapping, readYamlTrees, type Tree, type YamlTrees } from "./yaml-tree.ts";

export interface RuleParseOptions extends ValidationOptions {
  /** Put in front of "line:column" in messages. */
  readonly fileName?: string;
}

/** Each message is `file:line:column: group "g", rule 2 ("name"): cause`. */
export type ParsedRules<Value> =
  | { readonly ok: true; readonly value: Value; readonly warnings: readonly string[] }
  | { readonly ok: false; readonly problems: readonly string[] };

type Input = string | Uint8Array;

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

/** mimirtool's file: documents with `groups` and an optional `namespace`. */
export function parseNamespaceFile(
  input: Input,
  defaultNamespace: string,
  options: RuleParseOptions = {},
): ParsedRules<RuleNamespace[]> {
  const reader = new Reader(input, options);
  const namespaces = reader.documents.map((document) => {
    const top = reader.fields(document, "the file", ["namespace", "groups"]);
    const name = reader.text(top("namespace"), "namespace") || defaultNamespace;
    return { name, groups: reader.groups(top("groups")) };
  });
  return reader.result(namespaces);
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
] as const;
const PROBLEMS_MAX = 50;
/** A rule has about 70. All tenants share the thread that parses. */
const GROUP_TOKENS_MAX = 100_000;
const FILE_TOKENS_MAX = 2_000_000;
/** The stored format has 32 bits for it. */
const LIMIT_MAX = 2 ** 31 - 1;

class Reader {
  readonly documents: readonly Tree[];
  readonly #yaml: YamlTrees;
  readonly #options: RuleParseOptions;
  readonly #validates: boolean;
  readonly #problems: string[] = [];
  #problemCount = 0;
  /** The group and rule being read, for messages. */
  #subject = "";

  constructor(
    input: Input,
    options: RuleParseOptions,
    { validates = true, tokensMax = FILE_TOKENS_MAX } = {},
  ) {
    this.#yaml = readYamlTrees(input, tokensMax);
    this.#options = options;
    this.#validates = validates;
    this.documents = this.#yaml.documents;
    for (const { offset, message } of this.#yaml.errors) this.problem(offset, message);
  }

  result<Value>(value: Value | undefined): ParsedRules<Value> {
    const warnings = this.#yaml.oddities.map(({ offset, message }) => this.#at(offset, message));
    if (this.#problemCount === 0 && value !== undefined) return { ok: true, value, warnings };
    const more = this.#problemCount - this.#problems.length;
    const rest = more > 0 ? [`and ${more} more problems`] : [];
    return { ok: false, problems: [...warnings, ...this.#problems, ...rest] };
  }

  problem(offset: number, cause: string): void {
    if (++this.#problemCount > PROBLEMS_MAX) return;
    this.#problems.push(
      this.#at(offset, this.#subject === "" ? cause : `${this.#subject}: ${cause}`),
    );
  }

  #at(offset: number, message: string): string {
    const { fileName } = this.#options;
    return `${fileName === undefined ? "" : `${fileName}:`}${this.#yaml.place(offset)}: ${message}`;
  }

  onlyDocument(): Tree | undefined {
    const [first, second] = this.documents;
    if (second !== undefined) this.problem(second.offset, "only one YAML document is allowed");
    return first;
  }

  onlyGroup(): RuleGroup | undefined {
    const document = this.onlyDocument();
    if (this.#problemCount > 0) return undefined;
    if (document === undefined || child(document, "groups") !== undefined) {
      this.problem(0, "expected one rule group with name and rules, without a groups key");
      return undefined;
    }
    const group = this.#group(document);
    if (group.rules.length === 0 && this.#problemCount === 0) {
      this.problem(document.offset, "the group has no rules");
    }
    return group;
  }

  groups(list: Tree | undefined): RuleGroup[] {
    const names = new Set<string>();
    const groups = this.#items(list, "groups").map((tree) => {
      const group = this.#group(tree);
      if (names.has(group.name)) this.problem(tree.offset, "the name is repeated in the same file");
      names.add(group.name);
      return group;
    });
    this.#subject = "";
    return groups;
  }

  #group(tree: Tree): RuleGroup {
    const problemsBefore = this.#problemCount;
    const groupName = nameOf(tree, "name");
    this.#subject = subjectText(groupName);
    const field = this.fields(tree, "a group", GROUP_KEYS);
    const ruleTrees = this.#items(field("rules"), "rules");
    const align = "align_evaluation_time_on_interval";
    const group: RuleGroup = {
      name: this.text(field("name"), "name"),
      intervalMs: this.#duration(field("interval"), "interval") ?? 0,
      queryOffsetMs: this.#duration(field("query_offset"), "query_offset"),
      evaluationDelayMs: this.#duration(field("evaluation_delay"), "evaluation_delay"),
      limit: this.#limit(field("limit")),
      labels: this.#labels(field("labels"), "labels"),
      sourceTenants: this.#items(field("source_tenants"), "source_tenants").map((item) =>
        this.text(item, "an item of source_tenants"),
      ),
      alignEvaluationTimeOnInterval: this.#boolean(field(align), align),
      rules: ruleTrees.map((ruleTree, index) => this.#rule(ruleTree, groupName, index)),
    };
    // A value that could not be read would be reported again as missing.
    if (this.#validates && this.#problemCount === problemsBefore) {
      for (const { rule, path, cause } of groupFaults(group, this.#options)) {
        const owner = rule === undefined ? tree : (ruleTrees[rule] ?? tree);
        this.#subject = subjectText(groupName, rule, group.rules[rule ?? -1]?.name);
        this.problem(path.reduce((at, key) => child(at, key) ?? at, owner).offset, cause);
      }
    }
    this.#subject = subjectText(groupName);
    return group;
  }

  #rule(tree: Tree, groupName: string, index: number): Rule {
    this.#subject = subjectText(groupName, index, nameOf(tree, "alert") || nameOf(tree, "record"));
    const field = this.fields(tree, "a rule", RULE_KEYS);
    const record = this.text(field("record"), "record");
    const alert = this.text(field("alert"), "alert");
    if (record !== "" && alert !== "") {
      this.problem(tree.offset, "only one of 'record' and 'alert' must be set");
    }
    return {
      kind: record === "" ? "alert" : "record",
      name: record || alert,
      expr: this.text(field("expr"), "expr"),
      forMs: this.#duration(field("for"), "for") ?? 0,
      keepFiringForMs: this.#duration(field("keep_firing_for"), "keep_firing_for") ?? 0,
      labels: this.#labels(field("labels"), "labels"),
      annotations: this.#labels(field("annotations"), "annotations"),
    };
  }

  /** Looks up the values of a mapping that may have only these keys. Null counts as absent. */
  fields<Key extends string>(
    tree: Tree | undefined,
    what: string,
    keys: readonly Key[],
  ): (key: Key) => Tree | undefined {
    const entries = this.entries(tree, what);
    for (const [key, { keyOffset }] of entries) {
      if (keys.some((known) => known === key)) continue;
      const short = key.slice(0, 64).toLowerCase();
      const near = closest(short, keys);
      const hint =
        distance(short, near) <= 2
          ? `did you mean ${near}?`
          : `${what} can have ${keys.join(", ")}`;
      this.problem(keyOffset, `unknown key ${quoted(key)}; ${hint}`);
    }
    return (key) => {
      const value = entries.get(key)?.value;
      return value?.kind === "null" ? undefined : value;
    };
  }

  entries(tree: Tree | undefined, what: string): Mapping["entries"] {
    if (tree?.kind === "mapping") return tree.entries;
    this.#wrongKind(tree, what, "a mapping of keys to values");
    return new Map();
  }

  text(tree: Tree | undefined, what: string): string {
    if (tree?.kind === "text") return tree.text;
    this.#wrongKind(tree, what, "a text (quote one that begins with { or [)");
    return "";
  }

  #items(tree: Tree | undefined, what: string): readonly Tree[] {
    if (tree?.kind === "list") return tree.items.filter(({ kind }) => kind !== "null");
    this.#wrongKind(tree, what, "a list");
    return [];
  }

  #wrongKind(tree: Tree | undefined, what: string, expected: string): void {
    if (tree === undefined || tree.kind === "null") return;
    this.problem(tree.offset, `${what} must be ${expected}, not a ${tree.kind}`);
  }

  #labels(tree: Tree | undefined, what: string): Labels {
    return Array.from(this.entries(tree, what), ([name, { value }]) => ({
      name,
      value: this.text(value, `the value of ${quoted(name)} in ${what}`),
    })).sort((a, b) => compareText(a.name, b.name));
  }

  #duration(tree: Tree | undefined, key: string): number | undefined {
    return this.#scalar(tree, key, "a duration such as 30s, 5m or 1h30m", (text) => {
      if (text === "0") return 0;
      const ms = /^(?:\d{1,20}[a-z]{1,2}){1,7}$/.test(text) ? readDurationMs(text) : "";
      return typeof ms === "number" ? ms : undefined;
    });
  }

  #limit(tree: Tree | undefined): number {
    // As in Prometheus, a negative one is none.
    const read = (text: string): number | undefined =>
      /^-?(?:0|[1-9][\d_]*)$/.test(text) && Number(text.replaceAll("_", "")) <= LIMIT_MAX
        ? Math.max(0, Number(text.replaceAll("_", "")))
        : undefined;
    return this.#scalar(tree, "limit", `a whole number up to ${LIMIT_MAX}`, read) ?? 0;
  }

  #boolean(tree: Tree | undefined, key: string): boolean {
    const read = (text: string): boolean | undefined => {
      if (/^(?:true|yes|on|y)$/i.test(text)) return true;
      return /^(?:false|no|off|n)$/i.test(text) ? false : undefined;
    };
    return this.#scalar(tree, key, "true or false", read) ?? false;
  }

  #scalar<Value>(
    tree: Tree | undefined,
    key: string,
    expected: string,
    read: (text: string) => Value | undefined,
  ): Value | undefined {
    if (tree?.kind !== "text") {
      this.#wrongKind(tree, key, expected);
      return undefined;
    }
    const value = read(tree.text);
    if (value === undefined) {
      this.problem(tree.offset, `${key} must be ${expected}, not ${quoted(tree.text)}`);
    }
    return value;
  }
}

function child(tree: Tree, key: string): Tree | undefined {
  return tree.kind === "mapping" ? tree.entries.get(key)?.value : undefined;
}

function nameOf(tree: Tree, key: string): string {
  const value = child(tree, key);
  return value?.kind === "text" ? value.text : "";
}
