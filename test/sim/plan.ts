/** What happens in one run, all of it drawn from the seed: the cluster, its network, the faults in their time, and planned changes. Pure. */
import type { SimNetworkOptions } from "../testkit/sim-network.ts";
import { withBucketFault } from "./bucket-plan.ts";
import { Dice } from "./dice.ts";
import { type Changes, planChanges } from "./operation-plan.ts";

export interface RunPlan extends Partial<Changes> {
  readonly seed: number;
  readonly ingesters: number;
  readonly distributors: number;
  /** Instances go round them; one: zones are not used. */
  readonly zones: number;
  /** Of the one tenant; 0: all ingesters. */
  readonly shardSize: number;
  readonly walSync: "interval" | "commit";
  /** Replica repair is on. It would hide a query that counts on too few copies, so half of the runs do without. */
  readonly repairs?: boolean;
  /** Every ingester has a ruler beside it. */
  readonly rulers?: boolean;
  /** A run of deletion-run.ts. */
  readonly deletions?: { readonly localRetentionMs: number };
  /** An HA pair pushes too, and its first replica stops at this time. */
  readonly haFailoverAtMs?: number | undefined;
  readonly network: SimNetworkOptions;
  /** Wall clocks, by the number of the node. */
  readonly skewsMs: readonly number[];
  readonly chaosMs: number;
  readonly faults: readonly Fault[];
}

/** Nodes by their number: ingesters first, then distributors, the querier, then those that only planned changes touch. */
export type Fault = { readonly atMs: number } & FaultKind;

export type FaultKind =
  /** SIGKILL; started again later. */
  | { readonly kind: "kill"; readonly node: number; readonly backAfterMs: number }
  /** The machine loses power, and what was not synced. */
  | { readonly kind: "power-cut"; readonly node: number; readonly backAfterMs: number }
  /** SIGKILL, and it comes back with an empty disk. */
  | { readonly kind: "lost-disk"; readonly node: number; readonly backAfterMs: number }
  /** It is stopped, a byte of its WAL is flipped, and it starts with quarantine. */
  | { readonly kind: "wal-damage"; readonly node: number; readonly backAfterMs: number }
  /** A snapshot is taken. After `ageMs` it is killed, and it comes back on the snapshot. */
  | {
      readonly kind: "restore";
      readonly node: number;
      readonly ageMs: number;
      readonly backAfterMs: number;
    }
  | { readonly kind: "full-disk"; readonly node: number; readonly forMs: number }
  /** SIGKILL, and it never comes back. */
  | { readonly kind: "gone"; readonly node: number }
  | { readonly kind: "restart"; readonly node: number; readonly backAfterMs: number }
  /** Each ingester in turn, the next when the one before is ready. */
  | { readonly kind: "rolling-restart"; readonly pauseMs: number }
  | { readonly kind: "freeze"; readonly node: number; readonly forMs: number }
  | { readonly kind: "slow"; readonly node: number; readonly byMs: number; readonly forMs: number }
  | {
      readonly kind: "partition";
      readonly nodes: readonly number[];
      /** Only what they send is lost. */
      readonly oneWay: boolean;
      readonly forMs: number;
    }
  /** SIGKILL of all processes; each comes back in its time, one of them perhaps with an empty disk. */
  | {
      readonly kind: "blackout";
      readonly backAfterMs: readonly number[];
      readonly emptyDisk: number | undefined;
    }
  | { readonly kind: "clock-jump"; readonly node: number; readonly byMs: number }
  | BucketFault;

export interface BucketFault {
  /** Silent: a call is not answered until it is aborted or the fault ends. */
  readonly kind: "bucket-errors" | "bucket-slow" | "bucket-silent";
  /** undefined: for all processes. */
  readonly node?: number | undefined;
  /** What each call takes while the bucket is slow. */
  readonly byMs?: number;
  readonly forMs: number;
}

/** Rulers make a run much slower, so few seeds have them. Their model needs all of their input. */
export function planRun(seed: number): RunPlan {
  const plan = planCluster(seed);
  // Alerts keep their exact timing only if the bucket works at a takeover.
  if (seed % RULERS_EVERY === 0) return { ...plan, rulers: !mayLoseAllCopies(plan) };
  return withBucketFault(plan);
}

/** Odd, so that rulers run with and without repair. */
const RULERS_EVERY = 7;

/** Faults and, for three seeds of four, planned changes. */
function planCluster(seed: number): RunPlan {
  const plan = { ...withDiskFaults(planFaults(seed)), repairs: seed % 2 === 0 };
  const dice = new Dice(seed ^ 0x0c4a_0000);
  if (dice.chance(0.25)) return plan;
  return {
    ...plan,
    ...planChanges(dice, plan.zones),
    // An operator does not wait for a machine that never comes back.
    faults: plan.faults.map((fault) =>
      fault.kind === "gone" ? { ...fault, kind: "lost-disk", backAfterMs: 5_000 } : fault,
    ),
  };
}

/** Has its own dice, so that the plans of `planFaults` stay as they are. */
function withDiskFaults(plan: RunPlan): RunPlan {
  const dice = new Dice(plan.seed ^ 0x0d15_0000);
  const place = () => ({
    atMs: dice.between(2_000, plan.chaosMs - 10_000),
    node: dice.between(0, plan.ingesters - 1),
  });
  const backAfterMs = dice.between(100, 6_000);
  const faults = [...plan.faults];
  if (dice.chance(0.25))
    faults.push({ ...place(), kind: "full-disk", forMs: dice.between(500, 9_000) });
  if (dice.chance(lossCount(plan) === 0 ? 0.5 : 0.15)) {
    faults.push(
      dice.chance(0.5)
        ? { ...place(), kind: "wal-damage", backAfterMs }
        : { ...place(), kind: "restore", ageMs: dice.oneOf([400, 1_500, 8_000]), backAfterMs },
    );
  }
  return {
    ...plan,
    haFailoverAtMs: dice.chance(0.3) ? dice.between(5_000, 20_000) : undefined,
    faults: faults.sort((left, right) => left.atMs - right.atMs),
  };
}

export function planFaults(seed: number): RunPlan {
  const dice = new Dice(seed);
  const ingesters = dice.oneOf([3, 3, 3, 4, 5, 6]);
  const zones = ingesters >= 3 && dice.chance(0.3) ? 3 : 1;
  const distributors = dice.oneOf([1, 2]);
  const nodes = ingesters + distributors + 1;
  const walSync = dice.chance(0.3) ? "commit" : "interval";
  const chaosMs = 30_000;
  return {
    seed,
    ingesters,
    distributors,
    zones,
    shardSize: zones === 1 && ingesters > 3 && dice.chance(0.3) ? 3 : 0,
    walSync,
    network: {
      lossRate: dice.oneOf([0, 0, 0.02, 0.1, 0.2]),
      duplicateRate: dice.oneOf([0, 0.02, 0.1]),
      delayMsMin: 0.2,
      delayMsMax: dice.oneOf([2, 2, 20, 100]),
    },
    skewsMs: Array.from({ length: nodes }, () =>
      dice.chance(0.3) ? dice.between(-30_000, 30_000) : 0,
    ),
    chaosMs,
    faults: faultsOf(dice, { ingesters, nodes, walSync, chaosMs }),
  };
}

interface Scene {
  readonly ingesters: number;
  readonly nodes: number;
  readonly walSync: RunPlan["walSync"];
  readonly chaosMs: number;
}

function faultsOf(dice: Dice, scene: Scene): Fault[] {
  const faults: Fault[] = [];
  const count = dice.between(1, 7);
  // One replica may be lost, not two.
  let mayLose = true;
  for (let index = 0; index < count; index++) {
    const atMs = dice.between(500, scene.chaosMs - 5_000);
    const fault = faultOf(dice, scene, mayLose);
    if (losesData(fault, scene.walSync)) mayLose = false;
    faults.push({ atMs, ...fault });
  }
  if (dice.chance(0.1)) faults.push(blackout(dice, scene, mayLose));
  return faults.sort((left, right) => left.atMs - right.atMs);
}

function blackout(dice: Dice, { nodes, ingesters, chaosMs }: Scene, mayLose: boolean): Fault {
  const atMs = dice.between(5_000, chaosMs - 5_000);
  const backAfterMs = Array.from({ length: nodes }, () => dice.between(100, 8_000));
  const emptyDisk = mayLose && dice.chance(0.7) ? dice.between(0, ingesters - 1) : undefined;
  return { atMs, kind: "blackout", backAfterMs, emptyDisk };
}

/** Whether what an ingester had acknowledged may be gone from its disk. */
function losesData(fault: FaultKind, walSync: RunPlan["walSync"]): boolean {
  if (fault.kind === "blackout") return fault.emptyDisk !== undefined;
  if (fault.kind === "power-cut") return walSync !== "commit";
  return ["lost-disk", "gone", "wal-damage", "restore"].includes(fault.kind);
}

function lossCount({ faults, walSync }: RunPlan): number {
  return faults.filter((fault) => losesData(fault, walSync)).length;
}

/** The faults may destroy every copy of a sample. Otherwise none may be lost. */
export function mayLoseAllCopies(plan: RunPlan): boolean {
  return lossCount(plan) >= (hasSingleCopies(plan) ? 1 : 2);
}

export function losesDisk({ faults }: RunPlan): boolean {
  return faults.some((fault) => losesData(fault, "commit"));
}

/** Some samples are acknowledged with one copy, which a lost disk takes along. */
function hasSingleCopies({ single, replicationFactor, operations = [] }: RunPlan): boolean {
  const isLowered = operations.some((one) => one.kind === "replication-factor" && one.to === 1);
  return single !== undefined || replicationFactor === 1 || isLowered;
}

function faultOf(dice: Dice, { ingesters, nodes, walSync }: Scene, mayLose: boolean): FaultKind {
  const ingester = dice.between(0, ingesters - 1);
  const node = dice.between(0, nodes - 1);
  const backAfterMs = dice.between(100, 12_000);
  const forMs = dice.between(500, 12_000);
  const kinds: readonly (() => FaultKind)[] = [
    () => ({ kind: "kill", node, backAfterMs }),
    () => ({ kind: "kill", node: ingester, backAfterMs }),
    () => ({ kind: "restart", node, backAfterMs }),
    () => ({ kind: "rolling-restart", pauseMs: dice.between(0, 3_000) }),
    () => ({ kind: "freeze", node, forMs }),
    () => ({ kind: "slow", node, byMs: dice.between(50, 3_000), forMs }),
    () => ({
      kind: "partition",
      nodes: dice.some(nodes),
      oneWay: dice.chance(0.3),
      forMs,
    }),
    () => ({ kind: "clock-jump", node, byMs: dice.between(-20_000, 20_000) }),
    ...(mayLose || walSync === "commit"
      ? [() => ({ kind: "power-cut", node: ingester, backAfterMs }) as const]
      : []),
    ...(mayLose
      ? [
          () => ({ kind: "lost-disk", node: ingester, backAfterMs }) as const,
          () => ({ kind: "gone", node: ingester }) as const,
        ]
      : []),
  ];
  return dice.oneOf(kinds)();
}
