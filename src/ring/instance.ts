/**
 * The entry of one member of a ring, as it is gossiped.
 *
 *     PENDING ──► JOINING ──► ACTIVE ──► LEAVING ──► LEFT
 *                    ▲                      │
 *                    └──── restart ─────────┘
 *
 * PENDING: registered, has no tokens yet. JOINING: has tokens that it may still change, or replays its WAL.
 * LEAVING: takes no writes. LEFT is the tombstone of a member that unregistered or was forgotten.
 *
 * An instance is two registers in which the newest wins: the tokens, stamped `tokensUpdatedAtMs`, and the
 * head, stamped `heartbeatMs`; and one in which the least wins, `firstDataAtMs`. So a heartbeat travels without the 2 KiB of
 * tokens.
 */
export const INSTANCE_STATES = ["PENDING", "JOINING", "ACTIVE", "LEAVING", "LEFT"] as const;
export type InstanceState = (typeof INSTANCE_STATES)[number];

export interface Instance {
  readonly id: string;
  /** host:port of its RPC listener. */
  readonly address: string;
  /** "" where zones are not used. */
  readonly zone: string;
  readonly state: InstanceState;
  /** By the instance's own clock; never goes back, so it is the version of the head too. */
  readonly heartbeatMs: number;
  /**
   * The registration epoch: since when it may have samples. Set anew when it first becomes ACTIVE or returns without its disk, and
   * unchanged by restarts. Shard look-back uses it.
   */
  readonly registeredAtMs: number;
  /** Accepts no new writes, serves reads. */
  readonly readOnly: boolean;
  /** 0: was never changed. */
  readonly readOnlyUpdatedAtMs: number;
  /** Its RPC listener serves calls. A LEAVING instance clears this with its final heartbeat. */
  readonly serving: boolean;
  /** May hold samples that were acknowledged: true from the first time it was ACTIVE, also if it was forgotten since. */
  readonly hasData: boolean;
  /**
   * What it had acknowledged before this may be gone: it left the ring with it, or came back with an empty disk. 0: nothing.
   * Queries that reach back so far have one replica less to count on (replication/completeness.ts).
   */
  readonly lostDataAtMs: number;
  /**
   * Its earliest registration epoch that is known to have had data; 0: none. A later epoch has lost that data, whether or not
   * the instance knows (`lossAtMs`). The minimum wins, so it is a register of its own.
   */
  readonly firstDataAtMs: number;
  /** Only replication/state.ts interprets it. The ring page calls it `versions`. */
  readonly metadata: Readonly<Record<string, string>>;
  /** 0: the tokens are not known here. */
  readonly tokensUpdatedAtMs: number;
  /** Ascending, each once. Shared, never written to. */
  readonly tokens: Uint32Array;
  /** A tombstone that stands for a member of an excluded zone. It exists only in this process. */
  readonly isExcluded?: true;
}

export const NO_TOKENS: Uint32Array = new Uint32Array(0);

/** Samples acknowledged before this may be gone; 0: none. Any member that has seen both epochs can derive it. */
export function lossAtMs(
  instance: Pick<Instance, "lostDataAtMs" | "firstDataAtMs" | "registeredAtMs">,
): number {
  const { lostDataAtMs, firstDataAtMs, registeredAtMs } = instance;
  const isNewEpoch = firstDataAtMs > 0 && firstDataAtMs < registeredAtMs;
  return Math.max(lostDataAtMs, isNewEpoch ? registeredAtMs : 0);
}

/** Members that are not tombstones. */
export function isMember(instance: Instance): boolean {
  return instance.state !== "LEFT";
}

/** The order of ids, by UTF-16 code units: the same on every machine. */
export function compareText(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
