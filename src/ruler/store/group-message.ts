/** A rule group as Mimir's protobuf message (docs/internals/formats/ruler.md). */
import protobuf from "protobufjs/light.js";
import { compareText } from "../../base/text-order.ts";
import type { Label, Labels } from "../../model/labels.ts";
import type { Rule, RuleGroup } from "../rules/types.ts";
import { type StoredGroup, storedGroup } from "./source.ts";

const one = (type: string, id: number) => ({ type, id });
const many = (type: string, id: number) => ({ rule: "repeated", type, id });

const groupType = protobuf.Root.fromJSON({
  nested: {
    Group: {
      fields: {
        name: one("string", 1),
        namespace: one("string", 2),
        interval: one("Duration", 3),
        rules: many("Rule", 4),
        tenant: one("string", 6),
        options: many("Any", 9),
        sourceTenants: many("string", 10),
        evaluationDelay: one("Duration", 11),
        align: one("bool", 12),
        queryOffset: one("Duration", 13),
        labels: many("Label", 14),
        limit: one("int32", 15),
      },
    },
    Rule: {
      fields: {
        expr: one("string", 1),
        record: one("string", 2),
        alert: one("string", 3),
        for: one("Duration", 4),
        labels: many("Label", 5),
        annotations: many("Label", 6),
        keepFiringFor: one("Duration", 13),
      },
    },
    Duration: { fields: { seconds: one("int64", 1), nanos: one("int32", 2) } },
    Label: { fields: { name: one("string", 1), value: one("string", 2) } },
    Any: { fields: { typeUrl: one("string", 1) } },
  },
}).lookupType("Group");

type Duration = { readonly seconds: number; readonly nanos: number } | null;

interface RuleMessage {
  readonly expr: string;
  readonly record: string;
  readonly alert: string;
  readonly for: Duration;
  readonly labels: readonly Label[];
  readonly annotations: readonly Label[];
  readonly keepFiringFor: Duration;
}

interface GroupMessage {
  readonly name: string;
  readonly namespace: string;
  readonly interval: Duration;
  readonly rules: readonly RuleMessage[];
  readonly tenant: string;
  readonly options: readonly { readonly typeUrl: string }[];
  readonly sourceTenants: readonly string[];
  readonly evaluationDelay: Duration;
  readonly align: boolean;
  readonly queryOffset: Duration;
  readonly labels: readonly Label[];
  readonly limit: number;
}

/** In Mimir's message a zero duration means "not set". These options say that it was set to zero. */
const ZERO_OFFSET = "muninn/ZeroQueryOffset";
const ZERO_DELAY = "muninn/ZeroEvaluationDelay";
/** Followed by Unix milliseconds. */
const CREATED_AT = "muninn/CreatedAt/";
/** Followed by the owner's name. */
const OWNER = "muninn/Owner/";

const FIELD_BYTES = 100;
const RULE_TAG = (4 << 3) | 2;

export function encodeGroup(
  tenant: string,
  namespace: string,
  group: RuleGroup,
  createdAtMs?: number,
  owner?: string,
): Uint8Array {
  const message: GroupMessage = {
    name: group.name,
    namespace,
    interval: durationOf(group.intervalMs),
    rules: group.rules.map((rule) => ({
      expr: rule.expr,
      record: rule.kind === "record" ? rule.name : "",
      alert: rule.kind === "alert" ? rule.name : "",
      for: durationOf(rule.forMs),
      labels: rule.labels,
      annotations: rule.annotations,
      keepFiringFor: durationOf(rule.keepFiringForMs),
    })),
    tenant,
    options: [
      ...(group.queryOffsetMs === 0 ? [{ typeUrl: ZERO_OFFSET }] : []),
      ...(group.evaluationDelayMs === 0 ? [{ typeUrl: ZERO_DELAY }] : []),
      ...(createdAtMs === undefined ? [] : [{ typeUrl: `${CREATED_AT}${createdAtMs}` }]),
      ...(owner === undefined ? [] : [{ typeUrl: `${OWNER}${owner}` }]),
    ],
    sourceTenants: group.sourceTenants,
    evaluationDelay: durationOf(group.evaluationDelayMs ?? 0),
    align: group.alignEvaluationTimeOnInterval,
    queryOffset: durationOf(group.queryOffsetMs ?? 0),
    labels: group.labels,
    limit: group.limit,
  };
  return groupType.encode(message).finish();
}

/** About what `decodeGroup` allocates. An empty rule or label has two bytes, so the size alone does not tell. */
export function decodedBytes(bytes: Uint8Array, isRule = false): number {
  const reader = protobuf.Reader.create(bytes);
  let sum = isRule ? 0 : 2 * bytes.length;
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    sum += FIELD_BYTES;
    if (!isRule && tag === RULE_TAG) sum += 2 * FIELD_BYTES + decodedBytes(reader.bytes(), true);
    else reader.skipType(tag & 7);
  }
  return sum;
}

/** Throws an Error on malformed bytes. */
export function decodeGroup(bytes: Uint8Array): StoredGroup {
  const options = { longs: Number, arrays: true, defaults: true };
  const message = groupType.toObject(groupType.decode(bytes), options) as GroupMessage;
  const optional = (duration: Duration, zero: string): number | undefined =>
    msOf(duration) || (message.options.some(({ typeUrl }) => typeUrl === zero) ? 0 : undefined);
  const group: RuleGroup = {
    name: message.name,
    intervalMs: msOf(message.interval),
    queryOffsetMs: optional(message.queryOffset, ZERO_OFFSET),
    evaluationDelayMs: optional(message.evaluationDelay, ZERO_DELAY),
    limit: Math.max(0, message.limit),
    labels: sorted(message.labels),
    sourceTenants: message.sourceTenants,
    alignEvaluationTimeOnInterval: message.align,
    rules: message.rules.map(ruleOf),
  };
  const stored = storedGroup(message.tenant, message.namespace, group, createdAtOf(message));
  const owner = optionOf(message, OWNER);
  return owner === undefined ? stored : { ...stored, owner };
}

function optionOf({ options }: GroupMessage, prefix: string): string | undefined {
  return options.find(({ typeUrl }) => typeUrl.startsWith(prefix))?.typeUrl.slice(prefix.length);
}

function createdAtOf(message: GroupMessage): number | undefined {
  const digits = optionOf(message, CREATED_AT) ?? "";
  return /^\d{1,15}$/.test(digits) ? Number(digits) : undefined;
}

function ruleOf(message: RuleMessage): Rule {
  return {
    kind: message.record === "" ? "alert" : "record",
    name: message.record || message.alert,
    expr: message.expr,
    forMs: msOf(message.for),
    keepFiringForMs: msOf(message.keepFiringFor),
    labels: sorted(message.labels),
    annotations: sorted(message.annotations),
  };
}

function sorted(labels: readonly Label[]): Labels {
  return labels
    .map(({ name, value }) => ({ name, value }))
    .sort((a, b) => compareText(a.name, b.name));
}

function durationOf(ms: number): Duration {
  return { seconds: Math.floor(ms / 1000), nanos: (ms % 1000) * 1e6 };
}

function msOf(duration: Duration): number {
  if (duration === null) return 0;
  return Math.max(0, duration.seconds * 1000 + Math.floor(duration.nanos / 1e6));
}
