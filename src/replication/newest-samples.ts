/** Quorum reads, by a distributor, of the newest samples of some series. */
import { errorMessage, OpError } from "../base/errors.ts";
import type { Member } from "../ring/ring-view.ts";
import type { IngesterClient, SeriesBatch } from "../rpc/ingester.ts";
import { decodeLastSamples, type LastSample } from "../rpc/last-samples.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { mergeSelected } from "../storage/merge-answers.ts";
import type { SelectRequest } from "../storage/queryable.ts";
import { isOverLimit } from "../storage/select-limits.ts";
import { encodePushFrame } from "../wire/push-frame.ts";
import { ReadQuorum } from "./completeness.ts";
import { type PeerSamplesDependencies, planRecentReads } from "./peer-samples.ts";

interface Dependencies<Call extends keyof IngesterClient>
  extends Omit<PeerSamplesDependencies, "ownId" | "isUnreachable" | "clientFor"> {
  readonly clientFor: (member: Member) => Pick<IngesterClient, Call>;
}

/** By row. A sample that the batch has itself does not count. Rejects with `unavailable` without a quorum. */
export async function newestSamples(
  tenant: string,
  batch: SeriesBatch,
  deps: Dependencies<"lastSamples">,
): Promise<(LastSample | undefined)[]> {
  const frame = encodePushFrame({ ...batch, labels: undefined });
  const answers = await askQuorum(tenant, deps, async (member, signal) => {
    const response = await deps.clientFor(member).lastSamples(tenant, frame, signal);
    const samples = decodeLastSamples(response, batch.seriesCount);
    if (samples === undefined) throw new OpError("rpc-malformed-answer", "malformed response");
    return samples;
  });
  const newest = new Array<LastSample | undefined>(batch.seriesCount).fill(undefined);
  for (const samples of answers) {
    for (const [row, sample] of samples.entries()) {
      const known = newest[row];
      if (sample && (known === undefined || sample.time > known.time)) newest[row] = sample;
    }
  }
  return newest;
}

/** Rejects as `newestSamples`, or with the error of a limit in the request. */
export async function newestSeries(
  tenant: string,
  request: SelectRequest,
  deps: Dependencies<"select">,
): Promise<EncodedSeriesSet> {
  const sets = await askQuorum(tenant, deps, (member, signal) =>
    deps.clientFor(member).select(tenant, { ...request, signal }),
  );
  return await mergeSelected(sets, request);
}

async function askQuorum<Answer>(
  tenant: string,
  deps: Dependencies<never>,
  ask: (member: Member, signal: AbortSignal) => Promise<Answer>,
): Promise<Answer[]> {
  const { clock, timeoutMs } = deps;
  const plan = planRecentReads(deps, { tenant, size: deps.shardSize(tenant) }, clock.nowMs());
  const quorum = new ReadQuorum(plan);
  const answers: Answer[] = [];
  const decided = Promise.withResolvers<void>();
  const late = new AbortController();
  let why = plan.fault ?? `no response within ${timeoutMs} ms`;
  const timer = clock.after(timeoutMs, () => {
    late.abort(new OpError("canceled", `no response within ${timeoutMs} ms`));
    decided.resolve();
  });
  const read = async (member: Member): Promise<void> => {
    try {
      answers.push(await ask(member, late.signal));
      quorum.answered(member);
    } catch (error) {
      if (isOverLimit(error)) decided.reject(error);
      why = errorMessage(error);
      quorum.failed(member);
    }
    if (quorum.verdict !== "pending") decided.resolve();
  };
  // Calls that the quorum does not need run on, since aborting one closes its connection.
  void Promise.all(plan.ask.map(read)).then(() => {
    timer.cancel();
    decided.resolve();
  });
  await decided.promise;
  if (quorum.verdict === "enough") return answers.slice();
  throw new OpError(
    "unavailable",
    `the newest samples cannot be read from enough ingesters: ${why}`,
  );
}
