/** Is this ring all right, and if not: what does not work, whose fault is it, and what is to be done. */
import type { Loss } from "../../ring/impact.ts";
import { type InstanceStatus, isUnhealthy, type RingStatus } from "../../ring/status.ts";
import { formatDuration, formatNumberOf, formatShare, formatSome } from "../format.ts";
import type { Verdict } from "../verdict.ts";
import { ringKind } from "./ring-kind.ts";

/** `isNeeded`: whether an empty ring is a fault. */
export function ringVerdict(
  name: string,
  status: RingStatus,
  isNeeded = ringKind(name).neededBy.length > 0,
): Verdict {
  const kind = ringKind(name);
  const { instances } = status;
  if (instances.length === 0 && !isNeeded) {
    return { tone: "good", title: `This cluster has no ${kind.many}`, facts: [], advice: [] };
  }
  if (instances.length === 0) {
    return {
      tone: kind.hasQuorum ? "bad" : "warn",
      title: `No ${kind.one} is in the ring`,
      facts: [],
      advice: [
        `Start ${anOr(kind.one)}; if one is running, it has not joined this cluster: compare the members on the memberlist page and the join addresses (-memberlist.join) of both.`,
      ],
    };
  }
  return kind.hasQuorum ? quorumVerdict(name, status) : presenceVerdict(name, status);
}

/** Where instances only have to be there. */
function presenceVerdict(name: string, { instances }: RingStatus): Verdict {
  const { one, many } = ringKind(name);
  const dead = instances.filter((instance) => isUnhealthy(name, instance));
  if (dead.length === 0) {
    const are = instances.length === 1 ? "is" : "are";
    return {
      tone: "good",
      title: `${formatNumberOf(instances.length, one, many)} ${are} registered and healthy`,
      facts: [],
      advice: [],
    };
  }
  return {
    tone: dead.length === instances.length ? "bad" : "warn",
    title: `${dead.length} of ${formatNumberOf(instances.length, one, many)} ${dead.length === 1 ? "is" : "are"} unhealthy`,
    facts: downFacts(dead),
    advice: [
      name === "sidecar"
        ? "Queries that need them fail or warn. Restart them, or Forget those that are permanently gone."
        : `Start ${formatSome(dead.map(({ id }) => id))}. Instances that are permanently gone are eventually forgotten automatically; Forget removes them now.`,
    ],
  };
}

function quorumVerdict(name: string, status: RingStatus): Verdict {
  const { many } = ringKind(name);
  const { writes, reads } = status.quorum;
  const needed = minSuccess(status);
  const writesFail = isLost(writes);
  const readsFail = isLost(reads);
  if (writesFail || readsFail) {
    return {
      tone: "bad",
      title: brokenTitle(writesFail, readsFail),
      facts: [
        ...(writesFail ? [writesFact(writes, needed)] : []),
        ...(readsFail ? [readsFact(reads)] : []),
        ...trouble(status),
      ],
      advice: brokenAdvice(status, { writesFail, readsFail, many }),
    };
  }
  const facts = trouble(status);
  if (facts.length === 0) {
    return {
      tone: "good",
      title: "Healthy: all writes and reads have quorum",
      facts: [
        `Each series goes to ${formatNumberOf(status.replicationFactor, one(name), many)}, and a write is acknowledged once ${needed} of them ${needed === 1 ? "has" : "have"} it.`,
      ],
      advice: [],
    };
  }
  const down = status.instances.filter(({ isAlive }) => !isAlive).map(({ id }) => id);
  return {
    tone: "warn",
    title: "Writes and reads work, but the ring is degraded",
    facts,
    advice: [
      ...(down.length === 0
        ? []
        : [
            `Start ${formatSome(down)} soon: until then, one more failure may lose quorum. Select an instance in the table to see what would happen without it.`,
          ]),
      ...(status.instances.length < status.replicationFactor
        ? [`Start or add ${many}, until there are ${status.replicationFactor}.`]
        : []),
    ],
  };
}

function one(name: string): string {
  return ringKind(name).one;
}

/** ⌊RF/2⌋ + 1 */
export function minSuccess({ replicationFactor }: Pick<RingStatus, "replicationFactor">): number {
  return Math.floor(replicationFactor / 2) + 1;
}

export function isLost({ rangesBelowQuorum, share }: Loss): boolean {
  return rangesBelowQuorum > 0 || share > 0;
}

function brokenTitle(writesFail: boolean, readsFail: boolean): string {
  if (writesFail && readsFail) return "Writes and reads fail";
  return writesFail ? "Writes fail, reads work" : "Reads fail, writes work";
}

function writesFact({ share, because }: Loss, needed: number): string {
  return `${formatShare(share)} of the keys cannot be written to ${formatNumberOf(needed, "instance", "instances")}: pushes that touch them fail with 5xx, and senders retry${missing(because)}.`;
}

function readsFact({ share, because }: Loss): string {
  return `Samples of ${formatShare(share)} of the keys may be only on unavailable instances: queries fail with an error${missing(because)}.`;
}

function missing(because: readonly string[]): string {
  return because.length === 0 ? "" : ` (missing: ${formatSome(because)})`;
}

function brokenAdvice(
  { instances, replicationFactor }: RingStatus,
  broken: { readonly writesFail: boolean; readonly readsFail: boolean; readonly many: string },
): string[] {
  const dead = instances.filter(({ isAlive }) => !isAlive);
  const advice: string[] = [];
  if (dead.length > 0) {
    advice.push(
      `Restart ${formatSome(dead.map(({ id }) => id))}: the ring recovers automatically, with all acknowledged samples.`,
    );
  } else if (broken.writesFail) {
    advice.push(
      `Wait for those that are starting or leaving, or add ${broken.many}: at least ${minSuccess({ replicationFactor })} must be ACTIVE.`,
    );
  }
  if (broken.readsFail && dead.length > 0) {
    advice.push(
      "Forget an instance only if it and its disk are permanently lost: reads then work again, without the samples that only it held.",
    );
  }
  return advice;
}

/** One line for each kind of instance that is not as it should be. */
function trouble({ instances, replicationFactor }: RingStatus): string[] {
  const dead = instances.filter(({ isAlive }) => !isAlive);
  const moving = instances.filter(
    ({ isAlive, state }) => isAlive && !["ACTIVE", "ACTIVE, read-only"].includes(state),
  );
  const readOnly = instances.filter(({ isAlive, readOnly }) => isAlive && readOnly);
  const suspect = instances.filter(({ isAlive, gossip }) => isAlive && gossip === "suspect");
  return [
    ...downFacts(dead),
    ...(instances.length >= replicationFactor
      ? []
      : [
          `The ring has only ${formatNumberOf(instances.length, "instance", "instances")} for a replication factor of ${replicationFactor}.`,
        ]),
    ...(suspect.length === 0
      ? []
      : [`Not responding to gossip probes: ${formatSome(suspect.map(({ id }) => id))}.`]),
    ...(moving.length === 0
      ? []
      : [
          `In transition: ${formatSome(moving.map(({ id, state }) => `${id} (${state})`))}. Their writes go to the next instance meanwhile.`,
        ]),
    ...(readOnly.length === 0
      ? []
      : [`Read-only, so others take their writes: ${formatSome(readOnly.map(({ id }) => id))}.`]),
  ];
}

function downFacts(dead: readonly InstanceStatus[]): string[] {
  const longest = [...dead].sort((left, right) => right.heartbeatAgeMs - left.heartbeatAgeMs);
  const names = longest.map(({ id, heartbeatAgeMs, hasStopped }) => {
    const age = formatDuration(heartbeatAgeMs);
    return `${id} (${hasStopped ? `stopped ${age} ago` : `no heartbeat for ${age}`})`;
  });
  return dead.length === 0 ? [] : [`Unhealthy: ${formatSome(names)}.`];
}

function anOr(noun: string): string {
  return /^[aeiou]/.test(noun) ? `an ${noun}` : `a ${noun}`;
}
