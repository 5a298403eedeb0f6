/** Finds out which times of a tenant have gained samples since a group last asked: from the ingesters' logs and the bucket index. */
import type { Clock } from "../../base/clock.ts";
import { INGESTER, isUpload, mayBeFromSidecar, SIDECAR } from "../../blocks/block-source.ts";
import type { BucketIndex, IndexedBlock } from "../../blocks/bucket-index.ts";
import { ARRIVALS_TIMEOUT_MS, type ArrivalsResponse } from "../../rpc/calls/arrivals.ts";
import { BACKFILL_SOURCE, CORRECTION_SOURCE } from "./rule-blocks.ts";
import type { Span } from "./steps.ts";

/** Samples of these times have arrived. The other times are those of the ruler's clock, and are upper bounds. */
export interface Touch {
  /** With "doubt", samples may have arrived, but nothing says so. */
  readonly kind: "push" | "rule" | "doubt";
  readonly times: Span;
  readonly arrivedMs: number;
  /** No sample arrived later than its own time plus this. */
  readonly lateMs: number;
  readonly names?: readonly number[] | undefined;
  readonly isBackfill?: boolean;
}

/** These are the calls to all ingesters that may have taken the tenant's samples lately. */
export interface ArrivalCalls {
  /** The keys are the ingesters' IDs. */
  readonly calls: ReadonlyMap<string, Promise<ArrivalsResponse>>;
  /** Tells whether these ingesters together have every acknowledged sample. */
  readonly areQuorum: (ids: ReadonlySet<string>) => boolean;
  /** An ingester last left the ring at this time, and took its log along. */
  readonly lastLossMs: number;
}

export type AskArrivals = (tenant: string, withinMs: number, signal: AbortSignal) => ArrivalCalls;

export interface Arrived {
  readonly askedMs: number;
  /** Returns the touches since a time that is no earlier than the one asked for. */
  since(checkedMs: number): { touches: Touch[]; isBlind: boolean; witnesses: ReadonlySet<string> };
}

/** The clocks of the bucket and the compactor may differ by this, and an upload takes time. */
export const UPLOAD_MARGIN_MS: number = 10 * 60_000;
/** Within this time the index still lists an upload that has been merged. */
const LISTED_MS = 6 * 3_600_000;

/**
 * It waits for all ingesters, because a sample that one had in time may have reached those that an evaluation read only later.
 * Returns undefined without a quorum.
 */
export async function askArrivals(
  tenant: string,
  sinceMs: number,
  { ask, clock, signal }: { ask: AskArrivals; clock: Clock; signal: AbortSignal },
): Promise<Arrived | undefined> {
  const askedMs = clock.nowMs();
  const withinMs = askedMs - sinceMs + ARRIVALS_TIMEOUT_MS;
  const { calls, areQuorum, lastLossMs } = ask(tenant, withinMs, signal);
  const settled = await Promise.allSettled(
    Array.from(calls, async ([id, call]) => {
      const log = await call;
      return { id, ...log, shiftMs: clock.nowMs() - log.nowMs };
    }),
  );
  const logs = settled.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  if (!areQuorum(new Set(logs.map(({ id }) => id)))) return undefined;
  const since: Arrived["since"] = (checkedMs) => {
    const touches = logs.flatMap(({ arrivals, shiftMs }) =>
      arrivals.flatMap(({ kind, minTimeMs, maxTimeMs, names, ...arrival }): Touch | [] => {
        const [arrivedMs, lateMs] = [arrival.arrivedMs + shiftMs, arrival.lagMs + shiftMs];
        // The older samples of a long entry were reported before.
        const times: Span = [Math.max(minTimeMs, checkedMs - lateMs), maxTimeMs];
        if (arrivedMs < checkedMs || times[0] > times[1]) return [];
        return { kind: kind === "repair" ? "doubt" : kind, times, arrivedMs, lateMs, names };
      }),
    );
    const whole = logs.filter((log) => log.sinceMs + log.shiftMs <= checkedMs);
    const witnesses = new Set(whole.map(({ id }) => id));
    const isBlind = !areQuorum(witnesses);
    for (const { minTimeMs, maxTimeMs } of isBlind ? logs.flatMap(({ held }) => held) : [])
      touches.push(doubt([minTimeMs, maxTimeMs], askedMs));
    return { touches, isBlind: isBlind || lastLossMs >= checkedMs, witnesses };
  };
  return { askedMs, since };
}

export function doubt(times: Span, nowMs: number): Touch {
  return { kind: "doubt", times, arrivedMs: nowMs, lateMs: Infinity };
}

export interface SeenBlocks {
  readonly blocksMs: number;
  readonly blind: Span | undefined;
  /** These are the ULIDs of the last index that the group has seen in this process. */
  readonly ulids: ReadonlySet<string> | undefined;
}

const ULIDS = new WeakMap<BucketIndex, ReadonlySet<string>>();

export function ulidsOf(index: BucketIndex): ReadonlySet<string> {
  return ULIDS.getOrInsertComputed(index, () => new Set(blocksOf(index).map(({ ulid }) => ulid)));
}

function blocksOf({ blocks, hiddenBlocks = [] }: BucketIndex): IndexedBlock[] {
  return blocks.concat(hiddenBlocks).filter(({ resolutionMs }) => resolutionMs === 0);
}

/** Returns the touches of the blocks whose samples no log has told of. */
export function newBlocks(index: BucketIndex, seen: SeenBlocks, nowMs: number): Touch[] {
  if (seen.ulids === ulidsOf(index)) return [];
  const { blocksMs, blind: [fromMs, toMs] = [Infinity, -Infinity] } = seen;
  return blocksOf(index).flatMap(
    ({ ulid, source, uploadedAtMs, minTimeMs, maxTimeMs }): Touch | [] => {
      if (seen.ulids?.has(ulid) ?? uploadedAtMs < blocksMs - UPLOAD_MARGIN_MS) return [];
      const touch = doubt([minTimeMs, maxTimeMs - 1], nowMs);
      if (source === INGESTER) return fromMs <= uploadedAtMs && uploadedAtMs <= toMs ? touch : [];
      if (source === CORRECTION_SOURCE) return { ...touch, kind: "rule" };
      if (source === BACKFILL_SOURCE) return { ...touch, kind: "rule", isBackfill: true };
      // Rules have read a sidecar's samples from its Prometheus.
      if (source === SIDECAR) return touch;
      if (mayBeFromSidecar(source)) return blocksMs < nowMs - LISTED_MS ? touch : [];
      return isUpload(source) ? { ...touch, kind: "push" } : [];
    },
  );
}
