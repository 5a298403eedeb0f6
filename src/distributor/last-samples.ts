/**
 * After an HA failover, an ingester drops the overlap by each series' last sample. One that missed the old replica's last
 * samples would keep it, so it is sent the newest sample that its peers have before it gets the push.
 */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { untilAborted } from "../base/until-aborted.ts";
import { hasCapability } from "../ring/capabilities.ts";
import { WriteQuorum } from "../ring/quorum.ts";
import type { Member } from "../ring/ring-view.ts";
import { type IngesterClient, NO_SAMPLE, type SeriesBatch } from "../rpc/ingester.ts";
import { asFailoverFrame, encodePushFrame } from "../wire/push-frame.ts";
import type { ReplicaPlan, Target } from "./replica-plan.ts";
import type { DecodedPush } from "./row-store.ts";
import { idsOf } from "./subset.ts";

export interface LastSamplesDependencies {
  readonly clientFor: (member: Member) => Pick<IngesterClient, "pushFrame" | "lastSamples">;
  readonly clock: Clock;
}

/** For the lookup, and again for forwarding. */
const STEP_TIMEOUT_MS = 500;
export const SHARING_MS_MAX = 2 * STEP_TIMEOUT_MS;

/**
 * Resolves for each target when it may get the push, and never rejects. A target waits for a quorum and for itself, so a dead
 * one delays no other. Reads `rows` before it returns.
 */
export function shareLastSamples(
  push: DecodedPush,
  rows: SeriesBatch,
  plan: ReplicaPlan,
  { clientFor, clock }: LastSamplesDependencies,
): Map<Target, Promise<void>> {
  const targets = plan.targets.filter(({ member }) =>
    hasCapability(member.instance, "last-samples"),
  );
  if (targets.length < 2) return new Map();
  const allRows = new Uint32Array(rows.seriesCount).map((_, row) => row);
  // Time and value bits by row number.
  const newest = new BigInt64Array(2 * rows.seriesCount).fill(NO_SAMPLE);
  const quorum = new WriteQuorum(plan.groups);
  const enough = Promise.withResolvers<void>();

  const lookups = targets.map(async ({ member, groups, rows: numbers = allRows }) => {
    const ids = idsOf(rows.ids, numbers);
    const last = await tryStep(clock, (signal) =>
      clientFor(member).lastSamples(push.tenant, ids, signal),
    );
    if (last === undefined) return undefined;
    numbers.forEach((row, at) => {
      if (timeAt(last, at) <= timeAt(newest, row)) return;
      newest[2 * row] = timeAt(last, at);
      newest[2 * row + 1] = last[2 * at + 1] ?? 0n;
    });
    quorum.succeeded(groups);
    if (quorum.verdict.outcome === "stored") enough.resolve();
    return last;
  });
  void Promise.all(lookups).then(() => enough.resolve());

  const forward = async (
    { member, rows: numbers = allRows }: Target,
    index: number,
  ): Promise<void> => {
    const [last] = await Promise.all([lookups[index], enough.promise]);
    // One that did not answer may lack any of them.
    const lacking = numbers.filter((row, at) => timeAt(last, at) < timeAt(newest, row));
    if (lacking.length === 0) return;
    await tryStep(clock, async () => {
      const frame = newestFrame(push, lacking, newest);
      if (frame !== undefined) await clientFor(member).pushFrame(push.tenant, frame);
    });
  };
  return new Map(targets.map((target, index) => [target, forward(target, index)]));
}

function timeAt(samples: BigInt64Array | undefined, at: number): bigint {
  return samples?.[2 * at] ?? NO_SAMPLE;
}

/** Undefined if it fails or is slow. The push goes on, and reports an ingester that is broken. */
async function tryStep<Result>(
  clock: Clock,
  step: (signal: AbortSignal) => Promise<Result>,
): Promise<Result | undefined> {
  const late = new AbortController();
  const timer = clock.after(STEP_TIMEOUT_MS, () =>
    late.abort(new OpError("canceled", `no response within ${STEP_TIMEOUT_MS} ms`)),
  );
  try {
    return await untilAborted(step(late.signal), late.signal);
  } catch {
    return undefined;
  } finally {
    timer.cancel();
  }
}

/**
 * The newest samples of these rows, except those of the push itself. An earlier attempt left such a sample, perhaps on one
 * ingester only, and it would make the others drop the push's samples before it.
 */
function newestFrame(
  push: DecodedPush,
  lacking: Uint32Array,
  newest: BigInt64Array,
): Uint8Array | undefined {
  const { seriesCount, ids, sampleOffsets, timestampsMs, values } = push.again();
  const idBytes = Buffer.from(ids.buffer, ids.byteOffset, ids.length);
  // By SeriesId, because a series may have several rows.
  const idOf = (row: number): string => idBytes.toString("latin1", 16 * row, 16 * row + 16);
  const bits = new BigInt64Array(values.buffer, values.byteOffset, values.length);
  const rowOfId = new Map(Array.from(lacking, (row) => [idOf(row), row]));
  for (let row = 0; row < seriesCount; row++) {
    const found = rowOfId.get(idOf(row));
    if (found === undefined) continue;
    for (let at = sampleOffsets[row] ?? 0; at < (sampleOffsets[row + 1] ?? 0); at++) {
      const isOwn =
        timestampsMs[at] === timeAt(newest, found) && bits[at] === newest[2 * found + 1];
      if (isOwn) rowOfId.delete(idOf(row));
    }
  }
  const wanted = Uint32Array.from(rowOfId.values()).sort();
  if (wanted.length === 0) return undefined;
  const column = (field: number): BigInt64Array =>
    BigInt64Array.from(wanted, (row) => newest[2 * row + field] ?? 0n);
  // With labels, since the ingester may have missed the whole series.
  const frame = encodePushFrame({
    ...push.withLabels(wanted),
    sampleOffsets: new Uint32Array(wanted.length + 1).map((_, at) => at),
    timestampsMs: column(0),
    values: new Float64Array(column(1).buffer),
    histograms: undefined,
  });
  return asFailoverFrame(frame);
}
