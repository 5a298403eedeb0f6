/** Whether one more ingester may be restarted, or lose its disk, without putting an acknowledged sample at risk. */
import { type Member, type RingView, shownState, takesWrites } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import { incompleteness, planReads, uncheckedIds } from "./completeness.ts";
import { lossMark } from "./losses.ts";
import { hasCopied, openLosses } from "./repair/marks.ts";
import { stateOf } from "./state.ts";
import { isStopped } from "./succession.ts";

export interface RestartSafety {
  /** "unknown": all are ACTIVE, but some do not repair. "never": the ring is too small to do without one. */
  readonly verdict: "safe" | "wait" | "unknown" | "never";
  readonly reasons: readonly string[];
}

export type SafetyRing = Pick<RingWatch, "view" | "descriptor"> & {
  /** Older samples are in the bucket. */
  readonly retainedSinceMs?: number;
};

/** `unreachable`: instances that gossip has given up on before their heartbeats time out. */
export function restartSafety(ring: SafetyRing, unreachable: ReadonlySet<string>): RestartSafety {
  const { view, descriptor } = ring;
  const { members } = view;
  const busy = [
    ...members.flatMap((member) => whyAway(member, unreachable)),
    // One that is down is not catching up, whatever it said last.
    ...members
      .filter(
        ({ isAlive, instance }) => isAlive && instance.serving && !unreachable.has(instance.id),
      )
      .flatMap((member) => whyBehind("running", member)),
  ];
  if (busy.length > 0) return { verdict: "wait", reasons: busy };
  const writers = members.filter(takesWrites);
  const isNeeded = (member: Member): boolean =>
    view.countUnits(writers.filter((other) => other !== member)) < view.minSuccess;
  const copies = Math.min(view.countUnits(writers), view.options.replicationFactor);
  const isTight =
    copies < view.minSuccess || (copies === view.minSuccess && members.some(isNeeded));
  if (isTight || view.options.replicationFactor <= view.minSuccess) {
    const reason = `a write needs ${view.minSuccess} of its ${copies} replicas, so none can be spared`;
    return { verdict: "never", reasons: [reason] };
  }
  const limited = members.flatMap(whyLimited);
  if (limited.length > 0) return { verdict: "wait", reasons: limited };
  const waiting = members.flatMap((member) => whyBehind("waiting", member));
  const unrepairing = members.flatMap(whyNoRepair);
  if (waiting.length > 0) return { verdict: "wait", reasons: waiting };
  if (unrepairing.length > 0) return { verdict: "unknown", reasons: unrepairing };
  const uncopied = [
    ...openLosses(view, descriptor)
      .filter((loss) => !members.every(({ instance }) => hasCopied(instance, lossMark(loss))))
      .map(({ id }) => `the samples that ${id} held are being copied again`),
    ...members.flatMap(whyUnderReplicated),
    ...uncheckedIds(view, ring.retainedSinceMs).map((id) => `${id} has not read the bucket yet`),
  ];
  const reasons = uncopied.length > 0 ? uncopied : whyNeeded(view, ring.retainedSinceMs);
  return { verdict: reasons.length > 0 ? "wait" : "safe", reasons };
}

/** The first member without which complete results would become incomplete. */
function whyNeeded(view: RingView, sinceMs: number | undefined): string[] {
  const plan = planReads(view, sinceMs);
  // Beyond repair: waiting does not help.
  if (incompleteness(plan, []) !== undefined) return [];
  for (const member of plan.ask) {
    const warning = incompleteness(plan, [member]);
    if (warning !== undefined) return [`without ${member.instance.id}, ${warning}`];
  }
  return [];
}

function whyAway(member: Member, unreachable: ReadonlySet<string>): string[] {
  const { id, state } = member.instance;
  if (isStopped(member.instance)) return [`${id} is down, and must be started`];
  if (!member.isAlive || state !== "ACTIVE") return [`${id} is ${shownState(member)}`];
  return unreachable.has(id) ? [`${id} does not respond`] : [];
}

/** The others alone make the quorum of those pushes. Not so for memory: its cure is a restart with more, and senders retry meanwhile. */
function whyLimited({ instance }: Member): string[] {
  const { reachedLimit } = stateOf(instance);
  if (reachedLimit === undefined || reachedLimit === "memory-full") return [];
  return [`${instance.id} has rejected pushes at a limit (${reachedLimit})`];
}

function whyBehind(phase: "running" | "waiting", { instance }: Member): string[] {
  const { repair } = stateOf(instance);
  if (repair?.phase !== phase) return [];
  return phase === "running"
    ? [`${instance.id} is catching up (${repair.percent}%)`]
    : [`${instance.id} cannot catch up yet: ${repair.detail}`];
}

function whyNoRepair({ instance }: Member): string[] {
  const phase = stateOf(instance).repair?.phase ?? "off";
  return phase === "off" ? [`${instance.id} has repair turned off`] : [];
}

function whyUnderReplicated({ instance }: Member): string[] {
  if (stateOf(instance).repairRequest === undefined) return [];
  return [
    `${instance.id} has samples that were written with fewer copies and are not all copied yet`,
  ];
}
