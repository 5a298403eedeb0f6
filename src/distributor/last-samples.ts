/**
 * After an HA failover, an ingester drops the overlap by each series' last sample. One that missed the old replica's last
 * samples would keep it, so it is sent the newest sample that its peers have before it gets the push.
 */
import type { Clock } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { untilAborted } from "../base/until-aborted.ts";
import { hasCapability } from "../ring/capabilities.ts";
import { WriteQuorum } from "../ring/quorum.ts";
import type { Member } from "../ring/ring-view.ts";
import { type IngesterClient, NO_SAMPLE, type SeriesBatch } from "../rpc/ingester.ts";
import { type LastHistogram, lastHistograms } from "../rpc/last-histograms.ts";
import { asFailoverFrame, encodePushFrame } from "../wire/push-frame.ts";
import type { ReplicaPlan, Target } from "./replica-plan.ts";
import { type DecodedPush, FINAL_REFUSALS } from "./row-store.ts";
import { idsOf } from "./subset.ts";

export interface LastSamplesDependencies {
  readonly clientFor: (member: Member) => Pick<IngesterClient, "pushFrame" | "lastSamples">;
  readonly clock: Clock;
  readonly remoteTimeoutMs: number;
}

/** Added to the remote timeout of a push after a failover. */
export const SHARING_MS_MAX = 1000;

interface LastSample {
  readonly time: bigint;
  readonly bits: bigint;
  /** Of a histogram; `bits` are then those of its sum. */
  readonly message: Uint8Array | undefined;
  /** It is a sample of this push, which an earlier attempt has stored. */
  isOwn: boolean;
}

/**
 * Resolves for each target when it may get the push, and rejects if it would keep the overlap. A target waits for a quorum and
 * for itself, so a dead one delays no other. Reads `rows` before it returns.
 */
export function shareLastSamples(
  push: DecodedPush,
  rows: SeriesBatch,
  plan: ReplicaPlan,
  deps: LastSamplesDependencies,
): Map<Target, Promise<void>> {
  const { clientFor } = deps;
  const targets = plan.targets.filter(({ member }) =>
    hasCapability(member.instance, "last-samples"),
  );
  if (targets.length < 2) return new Map();
  const allRows = new Uint32Array(rows.seriesCount).map((_, row) => row);
  const newestTimes = new BigInt64Array(rows.seriesCount).fill(NO_SAMPLE);
  // Time and value bits for each of the target's rows.
  const answers = new Map<Target, BigInt64Array>();
  const histograms = new Map<Target, Map<number, LastHistogram> | undefined>();

  const lookUp = async (target: Target): Promise<void> => {
    const { member, rows: numbers = allRows } = target;
    const ids = idsOf(rows.ids, numbers);
    const last = await step(deps, (signal) =>
      clientFor(member).lastSamples(push.tenant, ids, signal),
    );
    histograms.set(target, lastHistograms(last, numbers.length));
    histograms
      .get(target)
      ?.forEach(({ timeMs, sumBits }, at) => last.set([timeMs, sumBits], 2 * at));
    answers.set(target, last);
    numbers.forEach((row, at) => {
      if (timeAt(last, at) > (newestTimes[row] ?? NO_SAMPLE)) newestTimes[row] = timeAt(last, at);
    });
  };
  const lookups = new Map(targets.map((target) => [target, lookUp(target)]));
  const looked = quorumOf(plan, lookups);

  /** The last samples of the rows in which the target is behind. One that did not answer may be behind in any. */
  const aheadOf = (target: Target): Map<number, LastSample[]> => {
    const last = answers.get(target);
    const found = new Map<number, LastSample[]>();
    (target.rows ?? allRows).forEach((row, at) => {
      if (timeAt(last, at) < (newestTimes[row] ?? NO_SAMPLE)) found.set(row, []);
    });
    if (found.size === 0) return found;
    for (const [peer, theirs] of answers) {
      (peer.rows ?? allRows).forEach((row, at) => {
        const [time, bits] = [timeAt(theirs, at), theirs[2 * at + 1] ?? 0n];
        const message = histograms.get(peer)?.get(at)?.message;
        if (time !== NO_SAMPLE) found.get(row)?.push({ time, bits, message, isOwn: false });
      });
    }
    markOwn(push, found);
    return found;
  };

  const forward = async (target: Target): Promise<void> => {
    await Promise.all([lookups.get(target)?.catch(() => undefined), looked]);
    let ahead = aheadOf(target);
    // An earlier attempt hides the old replica's last sample there, so a quorum of answers is not enough.
    if (ahead.values().some((samples) => samples.some(({ isOwn }) => isOwn))) {
      await Promise.allSettled(lookups.values());
      ahead = aheadOf(target);
    }
    const frame = newestFrame(push, ahead, plan.groups[0]?.minSuccess ?? 1);
    if (frame === undefined) return;
    await step(deps, () => clientFor(target.member).pushFrame(push.tenant, frame));
  };
  const forwards = new Map(targets.map((target) => [target, forward(target)]));
  // If fewer stored the push, it would hide the old replica's last sample from the retry.
  const forwarded = quorumOf(plan, forwards);
  return new Map(
    Array.from(forwards, ([target, done]) => [
      target,
      Promise.all([done, forwarded]).then(() => undefined),
    ]),
  );
}

/** Resolves when the steps of a quorum have succeeded. Ingesters that have no step count only after all steps have ended. */
async function quorumOf(
  plan: ReplicaPlan,
  steps: ReadonlyMap<Target, Promise<void>>,
): Promise<void> {
  const quorum = new WriteQuorum(plan.groups);
  const isReached = (): boolean => quorum.verdict.outcome === "stored";
  const reached = Promise.withResolvers<void>();
  let failure: unknown;
  const ends = Array.from(steps, async ([{ groups }, done]) => {
    try {
      await done;
      quorum.succeeded(groups);
      if (isReached()) reached.resolve();
    } catch (error) {
      failure ??= error;
    }
  });
  await Promise.race([reached.promise, Promise.all(ends)]);
  for (const target of plan.targets) if (!steps.has(target)) quorum.succeeded(target.groups);
  if (!isReached()) throw failure;
}

function timeAt(samples: BigInt64Array | undefined, at: number): bigint {
  return samples?.[2 * at] ?? NO_SAMPLE;
}

/** Fails with an error that makes the sender retry, unless the push itself would be refused for good. */
async function step<Result>(
  { clock, remoteTimeoutMs }: LastSamplesDependencies,
  call: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const late = new AbortController();
  const timer = clock.after(remoteTimeoutMs, () =>
    late.abort(new OpError("canceled", `no response within ${remoteTimeoutMs} ms`)),
  );
  try {
    return await untilAborted(call(late.signal), late.signal);
  } catch (cause) {
    if (cause instanceof OpError && FINAL_REFUSALS.has(cause.code)) throw cause;
    const message = `ingesters could not share their last samples after an HA failover: ${errorMessage(cause)}`;
    throw new OpError("unavailable", message, {}, { cause });
  } finally {
    timer.cancel();
  }
}

/** Keeps one row of each series. */
function markOwn(push: DecodedPush, byRow: Map<number, readonly LastSample[]>): void {
  const { seriesCount, ids, sampleOffsets, timestampsMs, values } = push.again();
  const idBytes = Buffer.from(ids.buffer, ids.byteOffset, ids.length);
  // By SeriesId, because a series may have several rows.
  const idOf = (row: number): string => idBytes.toString("latin1", 16 * row, 16 * row + 16);
  const bits = new BigInt64Array(values.buffer, values.byteOffset, values.length);
  const byId = new Map(Array.from(byRow.keys(), (row) => [idOf(row), row]));
  for (const row of byRow.keys()) if (byId.get(idOf(row)) !== row) byRow.delete(row);
  for (let row = 0; row < seriesCount; row++) {
    for (const last of byRow.get(byId.get(idOf(row)) ?? -1) ?? []) {
      for (let at = sampleOffsets[row] ?? 0; at < (sampleOffsets[row + 1] ?? 0); at++) {
        if (timestampsMs[at] === last.time && bits[at] === last.bits) last.isOwn = true;
      }
    }
  }
}

/** One of the push's own samples makes an ingester drop those before it, so it is forwarded only if a quorum has got that far. */
function newestFrame(
  push: DecodedPush,
  byRow: ReadonlyMap<number, readonly LastSample[]>,
  minSuccess: number,
): Uint8Array | undefined {
  const chosen = Array.from(byRow).flatMap(([row, samples]) => {
    const newest = samples
      .toSorted((left, right) => Number(right.time - left.time))
      .find(({ isOwn }, rank) => !isOwn || rank + 1 >= minSuccess);
    return newest === undefined ? [] : [{ row, ...newest }];
  });
  if (chosen.length === 0) return undefined;
  const messages = chosen.map(({ message }) => message ?? new Uint8Array(0));
  let sizeBytes = 0;
  const offsets = Uint32Array.from([0, ...messages.map(({ length }) => (sizeBytes += length))]);
  // With labels, since the ingester may have missed the whole series.
  const frame = encodePushFrame({
    ...push.withLabels(Uint32Array.from(chosen, ({ row }) => row)),
    sampleOffsets: new Uint32Array(chosen.length + 1).map((_, at) => at),
    timestampsMs: BigInt64Array.from(chosen, ({ time }) => time),
    values: new Float64Array(BigInt64Array.from(chosen, ({ bits }) => bits).buffer),
    histograms: { offsets, bytes: Buffer.concat(messages) },
  });
  return asFailoverFrame(frame);
}
