/** Finds the names that a process may have had, in the `target_info` of its job (docs/internals/decisions/0033-otlp-identity.md). */
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import { deriveInstance, isDescriptive, isSetBySdk } from "./instance.ts";

/** It has the stored labels of a `target_info` that stand for attributes. */
export type Attributes = ReadonlyMap<string, string>;

export interface OtherName {
  readonly instance: string;
  /** These descriptive labels are in only one of the two resources. They may have been promoted to all its series. */
  readonly ignored: readonly string[];
  /** Only the rule for the name has changed, as between releases. */
  readonly hasSameAttributes: boolean;
}

interface Target {
  readonly instance: string;
  readonly attributes: Attributes;
}

export function attributesOf(targetInfo: Labels): Attributes {
  const attributes = new Map(targetInfo.map(({ name, value }) => [name, value]));
  for (const name of [METRIC_NAME, "job", "instance"]) attributes.delete(name);
  return attributes;
}

export class OtherNames {
  readonly #targets: readonly Target[];
  /** This has the targets by the name and the value of a label. */
  readonly #indexes = new Map<string, Map<string, Target[]>>();

  constructor(targetInfos: readonly Labels[]) {
    const targets = targetInfos.map((labels) => ({
      instance: labelValue(labels, "instance"),
      attributes: attributesOf(labels),
    }));
    // A resource without attributes has no `target_info`.
    this.#targets = [...targets.filter(isDerived), { instance: "", attributes: new Map() }];
  }

  /** Returns the targets whose attributes include the given ones, or are included in them. */
  of(instance: string, own: Attributes, isFromSdk: boolean): OtherName[] {
    const names = new Map<string, OtherName>();
    for (const target of this.#narrowed(own)) {
      if (target.instance === instance || names.get(target.instance)?.hasSameAttributes) continue;
      const { attributes } = target;
      const [fewer, more] = own.size < attributes.size ? [own, attributes] : [attributes, own];
      if (!fewer.entries().every(([name, value]) => more.get(name) === value)) continue;
      const differing = [...more.keys()].filter((name) => !fewer.has(name));
      const ignored = differing.filter((name) => isDescriptive(keyOf(name)));
      // A receiver may have one resource for a server, and a longer one for each of its databases.
      if (!isFromSdk && ignored.length < differing.length) continue;
      if (differing.some((name) => isSetBySdk(keyOf(name)))) continue;
      const hasSameAttributes = differing.length === 0;
      names.set(target.instance, { instance: target.instance, ignored, hasSameAttributes });
    }
    return [...names.values()];
  }

  /** One request may have thousands of resources, so each is compared only with the targets that fit its rarest attribute. */
  #narrowed(own: Attributes): readonly Target[] {
    let fewest: readonly (readonly Target[])[] = [this.#targets];
    const count = (lists: typeof fewest): number => lists.reduce((sum, one) => sum + one.length, 0);
    for (const [name, value] of own) {
      const index = this.#indexes.getOrInsertComputed(name, () =>
        Map.groupBy(this.#targets, ({ attributes }) => attributes.get(name) ?? ""),
      );
      const fitting = [index.get(value) ?? [], index.get("") ?? []];
      if (count(fitting) < count(fewest)) fewest = fitting;
    }
    return fewest.flat();
  }
}

/** A `target_info` does not say whether its `instance` is an instance id. */
function isDerived({ instance, attributes }: Target): boolean {
  const keyed = new Map(attributes.entries().map(([name, value]) => [keyOf(name), value]));
  const { name } = deriveInstance(keyed, [], () => false);
  return instance.split("#", 1)[0] === name.split("#", 1)[0];
}

/** This is exact for the attributes of a derived `instance` and for namespaces, which have no underscore. */
function keyOf(label: string): string {
  return label.replaceAll("_", ".");
}
