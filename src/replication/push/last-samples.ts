/**
 * After an HA failover, an ingester drops the overlap by each series' last sample. One that missed the old replica's last
 * samples would keep it, so it is sent the newest sample that its peers have before it gets the push. The push carries each
 * series' interval, which a new owner cannot tell from that one sample.
 */
import { within } from "../../base/deadline.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { untilAborted } from "../../base/until-aborted.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { IngesterClient } from "../../rpc/ingester.ts";
import { decodeLastSamples, type LastSample, sampleColumns } from "../../rpc/last-samples.ts";
import { asFailoverFrame, encodePushFrame } from "../../wire/push-frame.ts";
import { FINAL_REFUSALS, type RemoteTimeout } from "../../write/appender.ts";
import { type WriteBatch, withLabels } from "../../write/batch.ts";
import { type ReadPlan, ReadQuorum } from "../completeness.ts";
import { awaitQuorum } from "../write.ts";
import type { ReplicaPlan, Target } from "./plan.ts";

export interface LastSamplesDependencies extends RemoteTimeout {
  readonly clientFor: (member: Member) => Pick<IngesterClient, "pushFrame" | "lastSamples">;
}

/** Added to the remote timeout of a push after a failover. */
export const SHARING_MS_MAX = 1000;
/** A lookup needs only ids, times and values. */
const BARE = { labels: undefined, histograms: undefined, startAgesMs: undefined };

interface ForwardedSample extends LastSample {
  readonly row: number;
}

type LastSamples = readonly (LastSample | undefined)[];

/**
 * Resolves for each target to its form of the batch when it may get it, and rejects if it would keep the overlap. The samples are looked up wherever a
 * query would, since the targets may have lost them or have only just come to own the series.
 */
export function shareLastSamples(
  batch: WriteBatch,
  plan: ReplicaPlan,
  reads: ReadPlan,
  deps: LastSamplesDependencies,
): Map<Target, Promise<WriteBatch>> {
  const { clientFor } = deps;
  const { targets } = plan;
  const members = [...reads.ask, ...targets.map(({ member }) => member)];
  const byId = new Map(members.map((member) => [member.instance.id, member]));
  if (byId.size < 2) return new Map();
  const newest = new Map<number, LastSample>();
  const estimates = new Map<number, LastSample>();
  const lookUp = async (
    member: Member,
    frame: Uint8Array,
    rowCount: number,
  ): Promise<LastSamples> => {
    const response = await step(deps, (signal) =>
      clientFor(member).lastSamples(batch.tenant, frame, signal),
    );
    return decodeLastSamples(response, rowCount) ?? [];
  };
  const flagged = asFailoverFrame(encodePushFrame({ ...batch, ...BARE }), batch.replicaHashes);
  const readFrom = async (member: Member): Promise<LastSamples> => {
    const last = await lookUp(member, flagged, batch.seriesCount);
    last.forEach((sample, row) => {
      if (sample?.intervalMs && isBetterEstimate(sample, estimates.get(row)))
        estimates.set(row, sample);
    });
    const forwardable = await batch.origin?.withoutLater(batch, last, (rows) =>
      lookUp(member, encodePushFrame(rows), rows.seriesCount),
    );
    (forwardable ?? last).forEach((sample, row) => {
      if (sample && isNewer(sample, newest.get(row))) newest.set(row, sample);
    });
    return last;
  };
  const lookups = new Map(Array.from(byId, ([id, member]) => [id, readFrom(member)]));
  const own = new Map(
    targets.map((one) => [one, lookups.get(one.member.instance.id) as Promise<LastSamples>]),
  );
  const looked = Promise.all([quorumOf(plan, own, deps), untilRead(reads, lookups, deps)]).then(
    () => ({
      ...batch,
      intervalsMs: Uint16Array.from(batch.tokens, (_, row) =>
        Math.abs(estimates.get(row)?.intervalMs ?? 0),
      ),
    }),
  );

  const forward = async (target: Target): Promise<WriteBatch> => {
    const [last, sent] = await Promise.all([own.get(target)?.catch(() => undefined), looked]);
    const ahead: ForwardedSample[] = [];
    for (const row of target.rows ?? batch.tokens.keys()) {
      const sample = newest.get(row);
      // One that did not respond may be behind in any row.
      if (sample && isNewer(sample, last?.[row])) ahead.push({ row, ...sample });
    }
    if (ahead.length === 0) return sent;
    const frame = forwardedFrame(sent, ahead);
    await step(deps, () => clientFor(target.member).pushFrame(batch.tenant, frame));
    return sent;
  };
  const forwards = new Map(targets.map((target) => [target, forward(target)]));
  // A sample that only one ingester had must be on a quorum before the push's samples are dropped in its favour.
  const forwarded = quorumOf(plan, forwards, deps);
  return new Map(
    Array.from(forwards, ([target, done]) => [
      target,
      Promise.all([done, forwarded]).then(([sent]) => sent),
    ]),
  );
}

/** Resolves when a query would have enough responses. Never rejects: a write must not need more ingesters than its quorum. */
async function untilRead(
  reads: ReadPlan,
  lookups: ReadonlyMap<string, Promise<unknown>>,
  { clock }: RemoteTimeout,
): Promise<void> {
  const quorum = new ReadQuorum(reads);
  const enough = Promise.withResolvers<void>();
  const ended = reads.ask.map(async (member) => {
    if (await lookups.get(member.instance.id)?.catch(() => undefined)) quorum.answered(member);
    else quorum.failed(member);
    if (quorum.verdict === "enough") enough.resolve();
  });
  await within(clock, SHARING_MS_MAX, Promise.race([enough.promise, Promise.all(ended)]));
}

/** Resolves when the steps of a quorum have succeeded. */
function quorumOf(
  plan: ReplicaPlan,
  steps: ReadonlyMap<Target, Promise<unknown>>,
  { clock }: RemoteTimeout,
): Promise<unknown> {
  return awaitQuorum<unknown>(
    { plan, send: (target) => steps.get(target) as Promise<unknown> },
    clock,
  );
}

function isNewer(sample: LastSample, other: LastSample | undefined): boolean {
  return other === undefined || sample.time > other.time;
}

/** A former owner's interval is outdated, and missed samples make one look longer. */
function isBetterEstimate(sample: LastSample, other: LastSample | undefined): boolean {
  if (other?.time !== sample.time) return isNewer(sample, other);
  const [ownMs = 0, otherMs = 0] = [sample.intervalMs, other.intervalMs];
  return ownMs * otherMs < 0 ? ownMs > 0 : Math.abs(ownMs) < Math.abs(otherMs);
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

function forwardedFrame(batch: WriteBatch, chosen: readonly ForwardedSample[]): Uint8Array {
  // With labels, since the ingester may have missed the whole series.
  const frame = encodePushFrame({
    ...withLabels(
      batch,
      Uint32Array.from(chosen, ({ row }) => row),
    ),
    sampleOffsets: new Uint32Array(chosen.length + 1).map((_, at) => at),
    ...sampleColumns(chosen),
    startAgesMs: undefined,
  });
  return asFailoverFrame(frame);
}
