/**
 * What becomes of each row of an HA replica, by who wrote its series last (docs/internals/decisions/0010-ha-pairs.md). The election
 * only says who has priority: replicas of one cluster value may send different series.
 */
import { SKEW_MAX_MS, WRITER_UNFLAGGED, WRITER_UNKNOWN } from "../../kernel/layout/writers.ts";
import type { Writers } from "../../rpc/writers.ts";

/** The first three are stored, in this order, because a series may have several rows. */
export const FATE = {
  /** With the failover flag, so that ingesters leave out what another replica has covered. */
  overlapping: 0,
  /** Follows the series' last sample. It is flagged to carry the replica hash, and in case another replica writes first. */
  continuing: 1,
  plain: 2,
  /** Another replica delivers the series. */
  duplicate: 3,
  /** The tenant has too many clusters. */
  refused: 4,
} as const;

export type Fate = (typeof FATE)[keyof typeof FATE];

export interface Sender {
  readonly hash: number;
  readonly isElected: boolean;
  readonly failoverTimeoutMs: number;
  /** Unflagged samples up to this time may be of a replica that is no longer elected. -Infinity: of none. */
  readonly changeMs: number;
  /** Of an elected replica: its rows that start by this time may overlap those of the one before it. */
  readonly overlapEndMs: number;
}

export interface RowTimes {
  firstMs: number;
  lastMs: number;
}

/** Stands in for a spacing that is not known: the longest usual scrape interval. Waiting loses nothing, since rows are kept. */
const SPACING_DEFAULT_MS = 120_000;
/** A longer spacing is taken for a gap. */
const SPACING_MAX_MS = 300_000;
/** A series is silent after this many spacings, which allows for a late push. */
export const SILENT_SPACINGS = 1.5;
/** The next scrape of the same replica comes after at least this part of a spacing. */
const NEXT_SPACINGS = 0.9;

/** `at` is the row's entry in `writers`. */
export function fateOf(
  sender: Sender,
  { firstMs, lastMs }: RowTimes,
  writers: Writers,
  at: number,
): Fate {
  const storedMs = writers.timeMs(at);
  const writer = writers.writer(at);
  if (sender.isElected) {
    const mayOverlap =
      isReplicaHash(writer) && writer !== sender.hash && firstMs < storedMs + SKEW_MAX_MS;
    return mayOverlap ? FATE.overlapping : FATE.plain;
  }
  if (writer === sender.hash) return firstMs > storedMs ? FATE.continuing : FATE.overlapping;
  const silentMs = lastMs - storedMs;
  return silentMs > 0 && silentMs >= patienceMs(sender, writers, at)
    ? FATE.overlapping
    : FATE.duplicate;
}

/** Whether the entry of a single ingester, which may have missed samples or restarted, is enough for that fate. */
export function isSettled(sender: Sender, fate: Fate, writers: Writers, at: number): boolean {
  if (!sender.isElected) return fate === FATE.duplicate;
  return (
    fate === FATE.overlapping ||
    (writers.timeMs(at) > -Infinity && writers.writer(at) !== WRITER_UNKNOWN)
  );
}

/** The spacings are needed only of a series that has no sample after this time. */
export function silentSinceMs(sender: Sender, { lastMs }: RowTimes): number {
  return sender.isElected
    ? -Infinity
    : Math.max(lastMs - sender.failoverTimeoutMs, sender.changeMs);
}

/** Whether nothing shows that another replica than this standby wrote the series last. */
export function mayBeOwn(
  { hash, changeMs }: Pick<Sender, "hash" | "changeMs">,
  writers: Writers,
  at: number,
): boolean {
  const [writer, storedMs] = [writers.writer(at), writers.timeMs(at)];
  if (storedMs === -Infinity || writer === hash || writer === WRITER_UNKNOWN) return true;
  return writer === WRITER_UNFLAGGED && storedMs <= changeMs;
}

/** How long after a series' newest sample a standby may continue it. */
function patienceMs(sender: Sender, writers: Writers, at: number): number {
  const [lastMs, beforeMs] = [writers.spacingMs(at, 0), writers.spacingMs(at, 1)];
  // The sample may be this standby's own, and then its next scrape must not be lost.
  if (mayBeOwn(sender, writers, at))
    return NEXT_SPACINGS * Math.min(lastMs, beforeMs || lastMs, SPACING_MAX_MS);
  return silenceMs(sender.failoverTimeoutMs, writers, at);
}

/** After this long without a sample, a series that another replica writes is silent. */
export function silenceMs(failoverTimeoutMs: number, writers: Writers, at: number): number {
  return Math.max(failoverTimeoutMs, SILENT_SPACINGS * intervalMs(writers, at));
}

/** The longer of the last two spacings, since a change of replicas leaves a short one. */
export function intervalMs(writers: Writers, at: number, unknownMs = SPACING_DEFAULT_MS): number {
  const [lastMs, beforeMs] = [writers.spacingMs(at, 0), writers.spacingMs(at, 1)];
  return Math.min(Math.max(lastMs || unknownMs, beforeMs || unknownMs), SPACING_MAX_MS);
}

export function isReplicaHash(writer: number): boolean {
  return writer > 0 && writer < WRITER_UNKNOWN;
}

/** A polynomial modulo a prime, so that names which differ in one byte never collide. */
export function replicaHash(name: string): number {
  return 1 + Buffer.from(name).reduce((hash, byte) => (hash * 257 + byte) % 65_521, 0);
}
