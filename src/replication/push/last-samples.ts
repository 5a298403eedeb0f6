/**
 * After an HA failover, an ingester drops the overlap by each series' last sample. One that missed the old replica's last
 * samples would keep it, so it is sent the newest sample that its peers have before it gets the push.
 */
import { errorMessage, OpError } from "../../base/errors.ts";
import { untilAborted } from "../../base/until-aborted.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { IngesterClient, SeriesBatch } from "../../rpc/ingester.ts";
import { decodeLastSamples, type LastSample, sampleColumns } from "../../rpc/last-samples.ts";
import { asFailoverFrame, encodePushFrame } from "../../wire/push-frame.ts";
import { FINAL_REFUSALS, type RemoteTimeout } from "../../write/appender.ts";
import { type WriteBatch, withLabels } from "../../write/batch.ts";
import { hasCapability } from "../capabilities.ts";
import { type ReadPlan, ReadQuorum } from "../completeness.ts";
import { awaitQuorum } from "../write.ts";
import type { ReplicaPlan, Target } from "./plan.ts";

export interface LastSamplesDependencies extends RemoteTimeout {
  readonly clientFor: (member: Member) => Pick<IngesterClient, "pushFrame" | "lastSamples">;
}

/** Added to the remote timeout of a push after a failover. */
export const SHARING_MS_MAX = 1000;
/** Any closer, the second of two forwarded samples could itself count as overlap. */
const INTERVAL_MS_MIN = 1000n;
/** A lookup needs only ids, times and values. */
const BARE = { labels: undefined, histograms: undefined, startAgesMs: undefined };

interface Newest extends LastSample {
  readonly holder: Member;
}

/** By row of the push. */
type RowSamples = ReadonlyMap<number, readonly LastSample[]>;
type LastSamples = readonly (LastSample | undefined)[];
type LookUp = (member: Member, frame: Uint8Array, rowCount: number) => Promise<LastSamples>;

/**
 * Resolves for each target when it may get the push, and rejects if it would keep the overlap. The samples are looked up wherever a
 * query would, since the targets may have lost them or have only just come to own the series.
 */
export function shareLastSamples(
  batch: WriteBatch,
  plan: ReplicaPlan,
  reads: ReadPlan,
  deps: LastSamplesDependencies,
): Map<Target, Promise<void>> {
  const { clientFor } = deps;
  const isAble = ({ instance }: Member): boolean => hasCapability(instance, "last-other");
  const targets = plan.targets.filter(({ member }) => isAble(member));
  const members = [...reads.ask.filter(isAble), ...targets.map(({ member }) => member)];
  const byId = new Map(members.map((member) => [member.instance.id, member]));
  if (byId.size < 2 || targets.length === 0) return new Map();
  const newest = new Map<number, Newest>();
  const lookUp: LookUp = async (member, frame, rowCount) => {
    const response = await step(deps, (signal) =>
      clientFor(member).lastSamples(batch.tenant, frame, signal),
    );
    return decodeLastSamples(response, rowCount) ?? [];
  };
  const all = encodePushFrame({ ...batch, ...BARE });
  const readFrom = async (holder: Member): Promise<LastSamples> => {
    const last = await lookUp(holder, all, batch.seriesCount);
    const forwardable = await batch.origin?.withoutLater(batch, last, (rows) =>
      lookUp(holder, encodePushFrame(rows), rows.seriesCount),
    );
    (forwardable ?? last).forEach((sample, row) => {
      if (sample && isNewer(sample, newest.get(row))) newest.set(row, { ...sample, holder });
    });
    return last;
  };
  const lookups = new Map(Array.from(byId, ([id, member]) => [id, readFrom(member)]));
  const own = new Map(
    targets.map((one) => [one, lookups.get(one.member.instance.id) as Promise<LastSamples>]),
  );
  const looked = Promise.all([quorumOf(plan, own, deps), untilRead(reads, lookups, deps)]);

  const forward = async (target: Target): Promise<void> => {
    const [last] = await Promise.all([own.get(target)?.catch(() => undefined), looked]);
    const ahead = new Map<number, Newest>();
    for (const row of target.rows ?? batch.tokens.keys()) {
      const sample = newest.get(row);
      // One that did not respond may be behind in any row.
      if (sample && isNewer(sample, last?.[row])) ahead.set(row, sample);
    }
    if (ahead.size === 0) return;
    const unknown = [...ahead].filter(([row]) => last !== undefined && last[row] === undefined);
    const previous = await samplesBefore(batch, unknown, lookUp);
    const samples = Array.from(
      ahead,
      ([row, one]) => [row, [previous.get(row) ?? [], one].flat()] as const,
    );
    // With labels, since the ingester may have missed the whole series.
    const frame = asFailoverFrame(encodePushFrame(withSamples(batch, new Map(samples))));
    await step(deps, () => clientFor(target.member).pushFrame(batch.tenant, frame));
  };
  const forwards = new Map(targets.map((target) => [target, forward(target)]));
  // A sample that only one ingester had must be on a quorum before the push's samples are dropped in its favour.
  const forwarded = quorumOf(plan, forwards, deps);
  return new Map(
    Array.from(forwards, ([target, done]) => [
      target,
      Promise.all([done, forwarded]).then(() => undefined),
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
  const timer = clock.after(SHARING_MS_MAX, enough.resolve);
  const ended = reads.ask.map(async (member) => {
    if (await lookups.get(member.instance.id)?.catch(() => undefined)) quorum.answered(member);
    else quorum.failed(member);
    if (quorum.verdict === "enough") enough.resolve();
  });
  await Promise.race([enough.promise, Promise.all(ended)]);
  timer.cancel();
}

/** The sample before each of these. An ingester that lacks a series needs two to know its interval. */
async function samplesBefore(
  batch: WriteBatch,
  newest: readonly (readonly [row: number, Newest])[],
  lookUp: LookUp,
): Promise<Map<number, LastSample>> {
  const previous = new Map<number, LastSample>();
  const byHolder = Map.groupBy(newest, ([, { holder }]) => holder);
  const lookups = Array.from(byHolder, async ([holder, rows]) => {
    // A lookup skips the samples of its frame.
    const skipped = new Map(rows.map(([row, last]) => [row, [last, ...samplesOf(batch, row)]]));
    const frame = encodePushFrame({ ...withSamples(batch, skipped), ...BARE });
    const found = await lookUp(holder, frame, rows.length);
    for (const [at, [row, last]] of rows.entries()) {
      const sample = found[at];
      if (sample && last.time - sample.time >= INTERVAL_MS_MIN) previous.set(row, sample);
    }
  });
  await Promise.all(lookups);
  return previous;
}

function samplesOf(
  { sampleOffsets, timestampsMs, values }: SeriesBatch,
  row: number,
): LastSample[] {
  const [from = 0, to = 0] = sampleOffsets.subarray(row, row + 2);
  const bits = new BigInt64Array(values.buffer, values.byteOffset, values.length);
  return Array.from(timestampsMs.subarray(from, to), (time, at) => ({
    time,
    bits: bits[from + at] ?? 0n,
    message: undefined,
  }));
}

/** Resolves when the steps of a quorum have succeeded. Ingesters that have no step count only after all steps have ended. */
function quorumOf(
  plan: ReplicaPlan,
  steps: ReadonlyMap<Target, Promise<unknown>>,
  { clock }: RemoteTimeout,
): Promise<unknown> {
  const ended = Promise.allSettled(steps.values());
  return awaitQuorum<unknown>({ plan, send: (target) => steps.get(target) ?? ended }, clock);
}

function isNewer(sample: LastSample, other: LastSample | undefined): boolean {
  return other === undefined || sample.time > other.time;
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

function withSamples(batch: WriteBatch, samples: RowSamples): SeriesBatch {
  let count = 0;
  return {
    ...withLabels(batch, Uint32Array.from(samples.keys())),
    sampleOffsets: Uint32Array.from([
      0,
      ...samples.values().map(({ length }) => (count += length)),
    ]),
    ...sampleColumns([...samples.values()].flat()),
    startAgesMs: undefined,
  };
}
