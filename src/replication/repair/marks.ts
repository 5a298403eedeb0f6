/** What ingesters tell each other about replica repair, in `Instance.versions` (docs/formats/replica-repair.md). */
import type { RingDescriptor } from "../../ring/descriptor.ts";
import { hashText } from "../../ring/hash-text.ts";
import { type Instance, lossAtMs } from "../../ring/instance.ts";
import type { Loss, RingView } from "../../ring/ring-view.ts";

const STATE_FACT = "repair_state";
const COPIED_FACT = "repair_copied";
const CLOSED_FACT = "repair_closed";
/** On an ingester with samples of a weaker quorum: a number that names its request to copy them, or STILL_THIN. */
export const WANTED_FACT = "repair_wanted";
/** More such samples may come, so it is too early to copy. */
export const STILL_THIN = "0";

/** Every heartbeat carries the facts, and a text in the ring has at most 1024 bytes. */
const DETAIL_CHARACTERS_MAX = 240;
export const MARKS_MAX = 64;

export const REPAIR_PHASES = ["off", "running", "waiting", "done"] as const;

export interface RepairState {
  readonly phase: (typeof REPAIR_PHASES)[number];
  /** From 0 to 100. */
  readonly percent: number;
  /** While waiting: why. */
  readonly detail: string;
}

export interface RepairFacts {
  readonly state: RepairState;
  /** Marks of the losses and requests since which this ingester has compared everything with every peer. */
  readonly copied: readonly string[];
  /** Marks of the losses that it has seen all ingesters list as copied. */
  readonly closed: readonly string[];
}

export function formatRepairFacts({
  state,
  copied,
  closed,
}: RepairFacts): Record<string, string | undefined> {
  const detail = state.detail.slice(0, DETAIL_CHARACTERS_MAX).toWellFormed();
  return {
    [STATE_FACT]: `${state.phase} ${state.percent} ${detail}`.trimEnd(),
    [COPIED_FACT]: copied.slice(0, MARKS_MAX).join() || undefined,
    [CLOSED_FACT]: closed.slice(0, MARKS_MAX).join() || undefined,
  };
}

/** Undefined: it has not said. */
export function repairStateOf({ versions }: Pick<Instance, "versions">): RepairState | undefined {
  const [, name, percent, detail = ""] =
    /^(\w+) (\d+)(?: (.*))?$/s.exec(versions[STATE_FACT] ?? "") ?? [];
  const phase = REPAIR_PHASES.find((known) => known === name);
  return phase && { phase, percent: Math.min(100, Number(percent)), detail };
}

export function hasCopied({ versions }: Pick<Instance, "versions">, mark: string): boolean {
  return versions[COPIED_FACT]?.split(",").includes(mark) ?? false;
}

/**
 * Marks of the open requests to copy thin writes, by the id of who asks. They cover what decides who owns a key, so copies that
 * were made by another ring or replication factor do not count.
 */
export function requestMarks({ members, options, spansZones }: RingView): Map<string, string> {
  const holders = members.map(({ instance }) => instance).filter(({ hasData }) => hasData);
  const asking = holders.filter(({ versions }) => Number(versions[WANTED_FACT]) > 0);
  if (asking.length === 0) return new Map();
  const owners = holders.map((one) => [
    one.id,
    one.zone,
    one.registeredAtMs,
    one.readOnly,
    one.tokens.length,
  ]);
  const ring = hashText(
    JSON.stringify([options.replicationFactor, options.zoneAware, spansZones, owners]),
  );
  return new Map(
    asking.map(({ id, versions }) => [
      id,
      hashText(`${id}@${versions[WANTED_FACT]}@${ring}`).toString(36),
    ]),
  );
}

/** Names one loss without comparing the clocks of different machines. */
export function lossMark({ id, lostDataAtMs }: Loss): string {
  return hashText(`${id}@${lostDataAtMs}`).toString(36);
}

/** Whether every sample that the loss left with fewer copies has all of them again. */
export function isRepaired(loss: Loss, ring: RingDescriptor): boolean {
  const mark = lossMark(loss);
  for (const { versions } of ring.values()) {
    if (versions[CLOSED_FACT]?.split(",").includes(mark)) return true;
  }
  return false;
}

/** Those that repair has yet to deal with, newest first. */
export function openLosses({ losses }: Pick<RingView, "losses">, ring: RingDescriptor): Loss[] {
  return losses
    .filter((loss) => !isRepaired(loss, ring))
    .sort((left, right) => right.lostDataAtMs - left.lostDataAtMs)
    .slice(0, MARKS_MAX);
}

/** Repaired or not, newest first. */
export function allLosses(ring: RingDescriptor): Loss[] {
  return [...ring.values()]
    .map((instance) => ({ id: instance.id, zone: instance.zone, lostDataAtMs: lossAtMs(instance) }))
    .filter(({ lostDataAtMs }) => lostDataAtMs > 0)
    .sort((left, right) => right.lostDataAtMs - left.lostDataAtMs);
}
