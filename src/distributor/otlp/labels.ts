/**
 * The labels of translated series, encoded as in remote write. Of equal names, the first here wins:
 * the metric name, `le` or `quantile`, scope labels, `job` and `instance`, the point's attributes, promoted resource attributes.
 * An empty attribute replaces nothing. One that loses to the resource or scope gets the prefix `exported_`.
 */

import { copyShort, viewOf } from "../../base/data-view.ts";
import { compareText } from "../../base/text-order.ts";
import { OTLP_LABEL } from "../../model/hidden-labels.ts";
import type { Limits, OtlpLimits } from "../../model/limits.ts";
import { allReplicaLabels, PAIR_LABELS } from "../../model/replica-labels.ts";
import { type Attribute, valueOf } from "../../wire/otlp/attributes.ts";
import type { ProtoReader, Span } from "../../wire/otlp/proto-reader.ts";
import { type ProtoWriter, varintSize } from "../../wire/otlp/proto-writer.ts";
import type { Scope } from "../../wire/otlp/request.ts";
import { type DerivedInstance, deriveInstance } from "./instance.ts";
import { labelName, type NameRules, nameRules } from "./names.ts";

const [SERVICE_NAMESPACE, SERVICE_NAME, SERVICE_INSTANCE] = [
  "service.namespace",
  "service.name",
  "service.instance.id",
];
const IDENTIFYING: readonly string[] = [SERVICE_NAMESPACE, SERVICE_NAME, SERVICE_INSTANCE];
const SEPARATOR = Buffer.from(";");
const UTF8 = new TextDecoder();
const SLASH = Buffer.from("/");

export type TranslationLimits = OtlpLimits &
  Pick<Limits, "acceptHaSamples" | "haReplicaLabel" | "queryReplicaLabels">;

/** Entries of a cache that lives for one request. */
export const CACHE_ENTRIES_MAX = 4096;

/** Field 1 of a TimeSeries or an Exemplar. */
export function writeLabel(
  out: ProtoWriter,
  name: Uint8Array,
  source: Uint8Array,
  start = 0,
  end = source.length,
): void {
  out.byte(0x0a);
  out.varint(2 + varintSize(name.length) + name.length + varintSize(end - start) + end - start);
  out.field(1, name);
  out.field(2, source, start, end);
}

interface Key {
  readonly key: string;
  readonly label: string;
  readonly labelBytes: Uint8Array;
  readonly labelView: DataView;
}

/** Which attributes make which labels. Consecutive points nearly always have the same keys, and so the same plan. */
interface Plan {
  readonly attributes: readonly Attribute[];
  /** Attributes whose names become equal share a label, in the order of their keys. */
  readonly labels: readonly {
    readonly name: Key;
    readonly sources: number[];
    readonly promoted: Uint8Array | undefined;
  }[];
  /** From the resource and the scope. */
  readonly constant: readonly Uint8Array[];
  readonly hasBoundName: boolean;
  readonly hasHiddenName: boolean;
}

type EncodedLabels = Map<string, Uint8Array>;

export class LabelTranslator {
  readonly #reader: ProtoReader;
  readonly #scratch: ProtoWriter;
  readonly #limits: TranslationLimits;
  readonly #rules: NameRules;
  readonly #keys = new Map<string, Key>();
  #resource: readonly Attribute[] = [];
  #resourceKeys: readonly Key[] = [];
  #identity: EncodedLabels = new Map();
  #promoted: EncodedLabels = new Map();
  /** It adds the resource's HA replica, without which the equal points of a pair would both count. */
  #promotedForParts: EncodedLabels = this.#promoted;
  #promotedForPoint: EncodedLabels = this.#promoted;
  readonly #replicaLabels: readonly string[];
  #overriding: EncodedLabels = this.#identity;
  #plan: Plan | undefined;
  #derived: DerivedInstance | undefined;
  #hasInstanceId = false;
  #hasHiddenName = false;

  constructor(reader: ProtoReader, scratch: ProtoWriter, limits: TranslationLimits) {
    this.#reader = reader;
    this.#scratch = scratch;
    this.#limits = limits;
    this.#rules = nameRules(limits);
    this.#replicaLabels = allReplicaLabels(limits);
  }

  setResource(attributes: readonly Attribute[]): void {
    const keys = attributes.map((attribute) => this.#keyOf(attribute));
    const find = (wanted: string): Uint8Array | undefined => {
      const attribute = attributes[keys.findIndex(({ key }) => key === wanted)];
      return attribute && valueOf(attribute);
    };
    const [namespace, name, instance] = IDENTIFYING.map(find);
    const identity: EncodedLabels = new Map();
    if (name !== undefined) {
      const job = namespace === undefined ? name : Buffer.concat([namespace, SLASH, name]);
      if (job.length > 0) identity.set("job", this.encoded("job", job));
    }
    this.#promoted = new Map();
    for (const wanted of this.#limits.promoteOtelResourceAttributes.toSorted(compareText)) {
      const value = find(wanted);
      if (value === undefined) continue;
      const { label } = this.#named(wanted);
      if (!this.#promoted.has(label)) this.#promoted.set(label, this.encoded(label, value));
    }
    this.#promotedForParts = this.#promoted;
    for (const [at, { label }] of keys.entries()) {
      if (!this.#replicaLabels.includes(label) || this.#promotedForParts.has(label)) continue;
      const encoded = this.encoded(label, valueOf(attributes[at] as Attribute));
      this.#promotedForParts = new Map(this.#promotedForParts).set(label, encoded);
    }
    this.#resource = attributes;
    this.#resourceKeys = keys;
    this.#hasHiddenName = keys.some(({ label }) => label === OTLP_LABEL);
    this.#hasInstanceId = (instance?.length ?? 0) > 0;
    const derived = this.#hasInstanceId ? undefined : this.#derivedInstance();
    this.#derived = derived;
    const instanceName = derived === undefined ? instance : Buffer.from(derived.name);
    if (instanceName?.length) identity.set("instance", this.encoded("instance", instanceName));
    this.#identity = identity;
    this.#overriding = identity;
    this.#plan = undefined;
  }

  #derivedInstance(): DerivedInstance | undefined {
    const { otelDistinctSeriesEnabled, promoteOtelResourceAttributes } = this.#limits;
    if (!otelDistinctSeriesEnabled || this.#promoted.has("instance")) return undefined;
    const attributes = new Map<string, string>();
    for (const [at, { key }] of this.#resourceKeys.entries()) {
      const value = valueOf(this.#resource[at] as Attribute);
      if (value.length > 0 && !IDENTIFYING.includes(key)) attributes.set(key, UTF8.decode(value));
    }
    const { haReplicaLabel, queryReplicaLabels } = this.#limits;
    const replicaLabels = [...PAIR_LABELS, haReplicaLabel, ...queryReplicaLabels];
    return deriveInstance(attributes, promoteOtelResourceAttributes, (key) =>
      replicaLabels.includes(this.#named(key).label),
    );
  }

  /** It is undefined if the resource has an instance id, or gets no `instance`. */
  get derived(): DerivedInstance | undefined {
    return this.#derived;
  }

  /** Whether no other process sends the resource. */
  get namesProcess(): boolean {
    return this.#hasInstanceId || this.#derived?.namesProcess === true;
  }

  /** Whether several processes or resources of an SDK may get these labels, so that only start times tell them apart. */
  get isShared(): boolean {
    const derived = this.#derived;
    return derived?.isFromSdk === true && (!derived.namesProcess || derived.mayHaveSiblings);
  }

  setScope({ name, version, schemaUrl, attributes = [] }: Scope): void {
    if (!this.#limits.otelPromoteScopeMetadata) return;
    const labels = new Map(this.#identity);
    const set = (key: string, value: Uint8Array): void => {
      if (value.length === 0) return;
      const { label } = this.#named(`otel_scope_${key}`);
      labels.set(label, this.encoded(label, value));
    };
    for (const one of attributes) set(this.#reader.text(one.key), valueOf(one));
    set("name", this.#reader.slice(name));
    set("version", this.#reader.slice(version));
    set("schema_url", this.#reader.slice(schemaUrl));
    this.#overriding = labels;
    this.#plan = undefined;
  }

  /** Call it before each point is written. Returns false if the point or its resource has a label that only Muninn may set. */
  setPoint(attributes: readonly Attribute[], isInPart: boolean): boolean {
    const promoted = isInPart ? this.#promotedForParts : this.#promoted;
    if (promoted !== this.#promotedForPoint) this.#plan = undefined;
    this.#promotedForPoint = promoted;
    if (this.#plan === undefined || !this.#haveSameKeys(this.#plan.attributes, attributes)) {
      const keys = this.#keysBeside(this.#overriding, attributes);
      this.#plan = planOf(attributes, keys, this.#overriding, promoted);
    }
    return !this.#plan.hasHiddenName && !this.#hasHiddenName;
  }

  /** All labels of a point but the metric name. */
  writePoint(out: ProtoWriter, attributes: readonly Attribute[]): void {
    writePlanned(out, this.#reader, this.#plan as Plan, attributes);
  }

  /** Whether the point has a label `le` or `quantile`. */
  get hasBoundName(): boolean {
    return this.#plan?.hasBoundName === true;
  }

  writePointWithout(out: ProtoWriter, attributes: readonly Attribute[], label: string): void {
    const keys = this.#keysBeside(this.#overriding, attributes);
    const overriding = new Map(this.#overriding).set(label, new Uint8Array(0));
    writePlanned(
      out,
      this.#reader,
      planOf(attributes, keys, overriding, this.#promotedForPoint),
      attributes,
    );
  }

  /** The labels of the resource's `target_info` but the metric name. Undefined without attributes, or without job and instance. */
  targetInfo(): Buffer | undefined {
    const describes = ({ key }: Key): boolean => !IDENTIFYING.includes(key);
    const identifies = ({ label }: Key): boolean => label === "job" || label === "instance";
    const all = this.#resourceKeys;
    if (!all.some(describes) || (this.#identity.size === 0 && !all.some(identifies)))
      return undefined;
    const isKept = all.map(
      (key) => this.#limits.otelKeepIdentifyingResourceAttributes || describes(key),
    );
    const attributes = this.#resource.filter((_, at) => isKept[at]);
    const keys = this.#keysBeside(this.#identity, attributes);
    this.#scratch.length = 0;
    writePlanned(
      this.#scratch,
      this.#reader,
      planOf(attributes, keys, this.#identity, new Map()),
      attributes,
    );
    return Buffer.from(this.#scratch.written);
  }

  encoded(name: string, value: Uint8Array): Uint8Array {
    this.#scratch.length = 0;
    writeLabel(this.#scratch, Buffer.from(name), value);
    return Buffer.from(this.#scratch.written);
  }

  /** Points may differ only in an attribute whose name is taken. */
  #keysBeside(taken: EncodedLabels, attributes: readonly Attribute[]): Key[] {
    return attributes.map((attribute) => {
      const key = this.#keyOf(attribute);
      const isRenamed = taken.has(key.label) && this.#limits.otelDistinctSeriesEnabled;
      return isRenamed ? this.#named(`exported_${key.label}`) : key;
    });
  }

  #keyOf(attribute: Attribute): Key {
    return this.#named(this.#reader.text(attribute.key));
  }

  #named(key: string): Key {
    let found = this.#keys.get(key);
    if (found === undefined) {
      if (this.#keys.size >= CACHE_ENTRIES_MAX) this.#keys.clear();
      const label = labelName(key, this.#rules);
      const labelBytes = Buffer.from(label);
      found = { key, label, labelBytes, labelView: viewOf(labelBytes) };
      this.#keys.set(key, found);
    }
    return found;
  }

  #haveSameKeys(left: readonly Attribute[], right: readonly Attribute[]): boolean {
    if (left.length !== right.length) return false;
    for (let at = 0; at < left.length; at++) {
      const key = (left[at] as Attribute).key;
      if (!areEqual(this.#reader.view, key, (right[at] as Attribute).key)) return false;
    }
    return true;
  }
}

function areEqual(view: DataView, a: Span, b: Span): boolean {
  if (a.end - a.start !== b.end - b.start) return false;
  const shift = b.start - a.start;
  let at = a.start;
  for (; at + 4 <= a.end; at += 4)
    if (view.getInt32(at, true) !== view.getInt32(at + shift, true)) return false;
  for (; at < a.end; at++) if (view.getUint8(at) !== view.getUint8(at + shift)) return false;
  return true;
}

function planOf(
  attributes: readonly Attribute[],
  keys: readonly Key[],
  overriding: EncodedLabels,
  promoted: EncodedLabels,
): Plan {
  const byName = new Map<string, Plan["labels"][number]>();
  keys.forEach((name, at) => {
    const { label } = name;
    if (label === "__name__" || overriding.has(label)) return;
    const shared = byName.get(label);
    if (shared === undefined)
      byName.set(label, { name, sources: [at], promoted: promoted.get(label) });
    else shared.sources.push(at);
  });
  const labels = [...byName.values()];
  for (const { sources } of labels) {
    if (sources.length > 1)
      sources.sort((a, b) => compareText(keys[a]?.key ?? "", keys[b]?.key ?? ""));
  }
  const constant = [...overriding.values()];
  for (const [label, encoded] of promoted) {
    if (label !== "__name__" && !byName.has(label) && !overriding.has(label))
      constant.push(encoded);
  }
  const hasBoundName = ["le", "quantile"].some((name) => byName.has(name) || promoted.has(name));
  return { attributes, labels, constant, hasBoundName, hasHiddenName: byName.has(OTLP_LABEL) };
}

/** From the first value that is not empty. */
function joined(values: readonly Uint8Array[]): Uint8Array {
  const kept = values.slice(values.findIndex(({ length }) => length > 0));
  return Buffer.concat(kept.flatMap((value) => [SEPARATOR, value]).slice(1));
}

function writePlanned(
  out: ProtoWriter,
  reader: ProtoReader,
  plan: Plan,
  attributes: readonly Attribute[],
): void {
  for (const { name, sources, promoted } of plan.labels) {
    const { source, start, end } = attributes[sources[0] as number] as Attribute;
    const nameBytes = name.labelBytes.length;
    const length = 4 + nameBytes + end - start;
    if (sources.length > 1) {
      const value = joined(sources.map((at) => valueOf(attributes[at] as Attribute)));
      if (promoted !== undefined && value.length === 0) out.raw(promoted);
      else writeLabel(out, name.labelBytes, value);
    } else if (promoted !== undefined && end === start) {
      out.raw(promoted);
    } else if (length >= 128 || source !== reader.bytes) {
      writeLabel(out, name.labelBytes, source, start, end);
    } else {
      // The usual label, whose three lengths take a byte each.
      let at = out.advance(2 + length);
      const { view } = out;
      view.setInt32(at, 0x0a | (length << 8) | (0x0a << 16) | (nameBytes << 24), true);
      at = copyShort(view, at + 4, name.labelView, 0, nameBytes);
      view.setUint16(at, 0x12 | ((end - start) << 8), true);
      copyShort(view, at + 2, reader.view, start, end);
    }
  }
  for (const encoded of plan.constant) out.raw(encoded);
}
