/** What rule groups, alerts and recorded series take of the process's memory, and when they may. */
import type { OpError } from "../base/errors.ts";
import type { Holding, ProcessMemory } from "../base/process-memory.ts";
import type { Labels } from "../model/labels.ts";
import type { RuleGroup } from "./rules/types.ts";

type Owner = "alerts" | "rule-groups";

/** Of the capacity: what each owner may hold beyond its tenants' room. Rules matter most when series have taken that. */
const ASSURED_SHARE = 0.08;
/** Of the capacity: what those additions leave for the series of small tenants. */
const SERIES_SHARE = 0.025;
/** Of the capacity: what each owner may hold even if nothing is free. */
const OVERDRAFT_SHARE = 0.005;
/** Of the capacity: what a small addition leaves free for other tenants. */
const KEPT_SHARE = 0.05;
const SMALL_BYTES = 256 * 1024;

/** Estimates. A group has a runner and metrics, and a rule its state and parsed forms. */
export const GROUP_BYTES = 24_000;
const RULE_BYTES = 2_000;
const LABEL_BYTES = 100;
const CHARACTER_BYTES = 8;
/** Of the syntax tree, for each character of a template's actions. */
const ACTION_CHARACTER_BYTES = 48;

/** One tenant's memory for one purpose. */
export class Claim {
  readonly #memory: ProcessMemory;
  readonly #owner: Owner;
  readonly #tenant: string;
  readonly #holding: Holding;

  constructor(memory: ProcessMemory, owner: Owner, tenant: string) {
    this.#memory = memory;
    this.#owner = owner;
    this.#tenant = tenant;
    this.#holding = memory.hold(owner, tenant);
  }

  get bytes(): number {
    return this.#holding.bytes;
  }

  /** For memory that is allocated already. 0 returns everything. */
  set(bytes: number): void {
    this.#holding.set(bytes);
  }

  /** Holds `bytes` more, or returns false. `wholeBytes`: the size of the thing that they are a part of. */
  tryAdd(bytes: number, wholeBytes: number = bytes): boolean {
    const memory = this.#memory;
    const isGranted =
      bytes <= 0 ||
      hasRoom(memory, this.#owner, this.#tenant, bytes) ||
      (wholeBytes <= SMALL_BYTES && memory.roomFor() - bytes >= KEPT_SHARE * memory.capacityBytes);
    if (isGranted) this.set(this.bytes + bytes);
    return isGranted;
  }

  refusal(what: string, cure: string): OpError {
    return this.#memory.refusal(this.#tenant, what, cure);
  }
}

/** Stricter than `Claim.tryAdd`, so that a group which the API admits is also loaded. */
export function hasRoom(
  memory: ProcessMemory,
  owner: Owner,
  tenant: string,
  bytes: number,
): boolean {
  if (bytes <= memory.roomFor(tenant)) return true;
  const leavesRoom = memory.roomFor() - bytes >= SERIES_SHARE * memory.capacityBytes;
  const share = leavesRoom ? ASSURED_SHARE : OVERDRAFT_SHARE;
  return memory.bytesOf(owner) + bytes <= share * memory.capacityBytes;
}

export const FEWER_GROUPS = "delete some of the tenant's rule groups";

export function groupBytes({ name, labels, rules, sourceTenants }: RuleGroup): number {
  // Each rule has a copy of the group's labels.
  const ruleBytes = RULE_BYTES + templateBytes(labels);
  let bytes = GROUP_BYTES + CHARACTER_BYTES * name.length + LABEL_BYTES * sourceTenants.length;
  for (const rule of rules) {
    bytes += ruleBytes + CHARACTER_BYTES * (rule.name.length + rule.expr.length);
    bytes += templateBytes(rule.labels) + templateBytes(rule.annotations);
  }
  return bytes;
}

function templateBytes(labels: Labels): number {
  let bytes = 0;
  for (const { name, value } of labels) {
    bytes += LABEL_BYTES + (CHARACTER_BYTES / 2) * (name.length + value.length);
    for (let at = value.indexOf("{{"); at >= 0;) {
      const end = value.indexOf("}}", at);
      if (end < 0) break;
      bytes += ACTION_CHARACTER_BYTES * (end - at);
      at = value.indexOf("{{", end);
    }
  }
  return bytes;
}

/** Of the JSON that the labels make, in the stored state, a notification or an answer. */
export function textLength(labels: Labels): number {
  let length = 0;
  for (const { name, value } of labels) length += name.length + value.length + 16;
  return length;
}

/**
 * These cover a rule's next evaluation too, during which the old and the new exist together. So a rule that has been admitted
 * keeps running while its result does not grow. `length`: see `textLength`.
 */
export function alertBytes(length: number): number {
  return 1_200 + 6 * length;
}

export function recordedBytes(length: number): number {
  return 700 + 3 * length;
}
