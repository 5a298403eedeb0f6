/** Whether one more ingester may be restarted, or lose its disk, without putting an acknowledged sample at risk. */

import type { RingDescriptor } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { type Member, type RingView, shownState, takesWrites } from "../ring/ring-view.ts";
import { hasCapability } from "./capabilities.ts";
import { hasCopied, lossMark, openLosses, repairStateOf, WANTED_FACT } from "./repair/marks.ts";

export interface RestartSafety {
  /** "unknown": all are ACTIVE, but some do not repair. "never": the ring is too small to do without one. */
  readonly verdict: "safe" | "wait" | "unknown" | "never";
  readonly reasons: readonly string[];
}

/** `unreachable`: instances that gossip has given up before their heartbeats time out. */
export function restartSafety(
  view: RingView,
  descriptor: RingDescriptor,
  unreachable: ReadonlySet<string>,
): RestartSafety {
  // The view keeps instances as they were when it was made.
  const members = view.members.map((member) => ({
    ...member,
    instance: descriptor.get(member.instance.id) ?? member.instance,
  }));
  const away = members.flatMap((member) => whyAway(member, unreachable));
  const running = members.flatMap(({ instance }) => whileIn("running", instance));
  if (away.length + running.length > 0) return { verdict: "wait", reasons: [...away, ...running] };
  const writers = members.filter(takesWrites).length;
  if (writers <= view.minSuccess || view.options.replicationFactor <= view.minSuccess) {
    const copies = Math.min(writers, view.options.replicationFactor);
    const reason = `a write needs ${view.minSuccess} of its ${copies} replicas, so none can be spared`;
    return { verdict: "never", reasons: [reason] };
  }
  const unrepairing = members.flatMap(({ instance }) => whyNoRepair(instance));
  if (unrepairing.length > 0) return { verdict: "unknown", reasons: unrepairing };
  const waiting = members.flatMap(({ instance }) => whileIn("waiting", instance));
  const reasons =
    waiting.length > 0
      ? waiting
      : [...uncopiedLosses(view, descriptor, members), ...members.flatMap(whyThin)];
  return { verdict: reasons.length > 0 ? "wait" : "safe", reasons };
}

function whyAway(member: Member, unreachable: ReadonlySet<string>): string[] {
  const { id, state } = member.instance;
  if (!member.isAlive || state !== "ACTIVE") return [`${id} is ${shownState(member)}`];
  return unreachable.has(id) ? [`${id} does not respond`] : [];
}

function whileIn(phase: "running" | "waiting", instance: Instance): string[] {
  const state = repairStateOf(instance);
  if (state?.phase !== phase) return [];
  return phase === "running"
    ? [`${instance.id} is catching up (${state.percent}%)`]
    : [`${instance.id} cannot catch up yet: ${state.detail}`];
}

function whyNoRepair(instance: Instance): string[] {
  if (!hasCapability(instance, "repair")) return [`${instance.id} runs a release without repair`];
  const phase = repairStateOf(instance)?.phase ?? "off";
  return phase === "off" ? [`${instance.id} has repair turned off`] : [];
}

function whyThin({ instance: { id, versions } }: Member): string[] {
  if (versions[WANTED_FACT] === undefined) return [];
  return [`${id} has samples that were written with fewer copies and are not all copied yet`];
}

function uncopiedLosses(
  view: RingView,
  descriptor: RingDescriptor,
  members: readonly Member[],
): string[] {
  return openLosses(view, descriptor)
    .filter((loss) => !members.every(({ instance }) => hasCopied(instance, lossMark(loss))))
    .map(({ id }) => `the samples that ${id} held are being copied again`);
}
