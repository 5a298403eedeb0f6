/** The planned changes of one run, drawn from the seed. Pure. */
import type { Dice } from "./dice.ts";

/** `which` and `first` count round the ingesters, or all nodes, that are there at the time. */
export type OperationKind =
  /** One ingester for each entry, all at once. */
  | { readonly kind: "scale-up"; readonly zones: readonly number[] }
  | {
      readonly kind: "scale-down";
      readonly which: number;
      readonly count: number;
      readonly how: Retirement;
    }
  /** For each ingester a new one joins, then the old one leaves. */
  | { readonly kind: "replace-all"; readonly how: Retirement }
  /** Ingesters come back in turn on the same disks. */
  | {
      readonly kind: "recreate";
      readonly which: number;
      readonly count: number;
      readonly changes: "name" | "address" | "both";
      readonly isKilled: boolean;
      readonly backAfterMs: number;
    }
  /** A new ingester starts on a copy of a running one's disk. */
  | { readonly kind: "copy-disk"; readonly which: number }
  /** By a rolling restart. */
  | { readonly kind: "replication-factor"; readonly to: number; readonly first: number }
  | { readonly kind: "enable-zones"; readonly first: number }
  | {
      readonly kind: "shard-size";
      readonly to: number;
      readonly first: number;
      readonly lagMs: number;
    }
  | { readonly kind: "third-zone"; readonly count: number };

/** "read-only": for a second, before prepare-shutdown. */
export type Retirement = "prepare-shutdown" | "shutdown" | "read-only";

export type Operation = OperationKind & {
  /** After the one before. */
  readonly pauseMs: number;
  /** The querier is cut off meanwhile, and queried as soon as it is back. */
  readonly cutsQuerier?: boolean;
};

/** The first ingester has been a single process before the cluster starts. */
export interface SingleStart {
  readonly isFlushed: boolean;
  /** Its token file is as release 06bb0de writes it. */
  readonly isOldRelease: boolean;
  readonly joinsLast: boolean;
}

export interface Changes {
  /** At the start. */
  readonly zones: number;
  readonly replicationFactor: number;
  /** The first ingesters joined days ago. In a young ring queries ask all ingesters and the bucket anyway. */
  readonly isAged: boolean;
  readonly single?: SingleStart | undefined;
  readonly operations: readonly Operation[];
}

export function planChanges(dice: Dice, plannedZones: number): Changes {
  const zones = plannedZones === 3 && dice.chance(0.5) ? 2 : plannedZones;
  const replicationFactor = dice.chance(0.1) ? 1 : 3;
  const kinds = Array.from({ length: dice.between(1, 2) }, () => operationOf(dice, zones));
  if (zones === 2) kinds.unshift({ kind: "third-zone", count: dice.between(1, 2) });
  if (replicationFactor === 1) {
    kinds.unshift({ kind: "replication-factor", to: 3, first: dice.between(0, 8) });
  }
  const single = {
    isFlushed: dice.chance(0.5),
    isOldRelease: dice.chance(0.5),
    joinsLast: dice.chance(0.5),
  };
  return {
    zones,
    replicationFactor,
    isAged: dice.chance(0.7),
    single: dice.chance(0.15) ? single : undefined,
    operations: kinds.map((kind) => ({
      ...kind,
      pauseMs: dice.between(500, 6_000),
      cutsQuerier: dice.chance(0.25),
    })),
  };
}

function operationOf(dice: Dice, zones: number): OperationKind {
  const which = dice.between(0, 8);
  const count = dice.between(1, 3);
  const how = dice.oneOf<Retirement>(["prepare-shutdown", "shutdown", "read-only"]);
  const recreate = (): OperationKind => ({
    kind: "recreate",
    which,
    count,
    changes: dice.oneOf(["name", "address", "both"] as const),
    isKilled: dice.chance(0.5),
    backAfterMs: dice.between(100, 2_000),
  });
  return dice.oneOf<() => OperationKind>([
    () => ({ kind: "scale-up", zones: Array.from({ length: count }, (_, at) => at % zones) }),
    () => ({ kind: "scale-down", which, count, how }),
    () => ({ kind: "replace-all", how }),
    recreate,
    recreate,
    () => ({ kind: "copy-disk", which }),
    () => ({ kind: "replication-factor", to: dice.oneOf([1, 2, 5]), first: which }),
    () => ({
      kind: "shard-size",
      to: dice.oneOf([0, 3, 3, 4]),
      first: which,
      lagMs: dice.between(0, 1_000),
    }),
    ...(zones === 1 ? [() => ({ kind: "enable-zones", first: which }) as const] : []),
  ])();
}
