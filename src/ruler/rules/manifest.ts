/** Finds the rules in Kubernetes manifests: the Prometheus Operator's `PrometheusRule`, alone or in lists. */
import { quoted } from "./subject.ts";
import { child, nameOf, type TreeReader } from "./tree-reader.ts";
import type { Tree } from "./yaml-tree.ts";

const KIND = "PrometheusRule";

export interface ManifestVisitor {
  /** `identity`: the object's namespace, if it has one, and its name. */
  readonly onRules: (identity: readonly string[], groups: Tree | undefined) => void;
  readonly onOther: (kind: string) => void;
}

export function isManifest(document: Tree): boolean {
  return child(document, "kind") !== undefined || child(document, "spec") !== undefined;
}

/** The items of a typed list need not repeat their kind. */
export function readManifest(
  reader: TreeReader,
  tree: Tree,
  visitor: ManifestVisitor,
  defaultKind = "",
): void {
  const kind = nameOf(tree, "kind") || defaultKind;
  const items = child(tree, "items");
  if (kind === KIND) readRules(reader, tree, visitor);
  else if (kind.endsWith("List") && items !== undefined) {
    for (const item of reader.items(items, "items")) {
      readManifest(reader, item, visitor, kind.slice(0, -"List".length));
    }
  } else if (mayHaveRules(tree, kind)) {
    // Were a mistyped kind skipped, a sync would delete its groups.
    const { offset } = child(tree, "kind") ?? tree;
    reader.problem(offset, `kind must be ${KIND} or a List with items, not ${quoted(kind)}`);
  } else visitor.onOther(quoted(kind));
}

function mayHaveRules(tree: Tree, kind: string): boolean {
  const groups = child(child(tree, "spec") ?? tree, "groups");
  const hasRules = groups?.kind === "list" && groups.items.some((one) => child(one, "rules"));
  return hasRules || /^(?:|list|prometheusrule.*)$/i.test(kind);
}

function readRules(reader: TreeReader, tree: Tree, visitor: ManifestVisitor): void {
  const top = reader.fields(tree, `a ${KIND}`, [
    "apiVersion",
    "kind",
    "metadata",
    "spec",
    "status",
  ]);
  const metadata = reader.entries(top("metadata"), "metadata");
  const [namespace, name = ""] = ["namespace", "name"].map((key) =>
    reader.text(metadata.get(key)?.value, `metadata.${key}`),
  );
  if (!name) reader.problem((top("metadata") ?? tree).offset, `a ${KIND} needs metadata.name`);
  const spec = reader.fields(top("spec"), "spec", ["groups"]);
  visitor.onRules(namespace ? [namespace, name] : [name], spec("groups"));
}
