/** A quorum read, by a distributor, of the newest sample of some series. */
import { errorMessage, OpError } from "../base/errors.ts";
import type { Member } from "../ring/ring-view.ts";
import type { SeriesBatch } from "../rpc/ingester.ts";
import { decodeLastSamples, type LastSample } from "../rpc/last-samples.ts";
import { encodePushFrame } from "../wire/push-frame.ts";
import { ReadQuorum } from "./completeness.ts";
import { type PeerSamplesDependencies, planRecentReads } from "./peer-samples.ts";

type Dependencies = Omit<PeerSamplesDependencies, "ownId" | "isUnreachable">;

/** By row. A sample that the batch has itself does not count. Rejects with `unavailable` without a quorum. */
export async function newestSamples(
  tenant: string,
  batch: SeriesBatch,
  deps: Dependencies,
): Promise<(LastSample | undefined)[]> {
  const { clientFor, clock, timeoutMs } = deps;
  const plan = planRecentReads(deps, { tenant, size: deps.shardSize(tenant) }, clock.nowMs());
  const quorum = new ReadQuorum(plan);
  const frame = encodePushFrame({ ...batch, labels: undefined });
  const newest = new Array<LastSample | undefined>(batch.seriesCount).fill(undefined);
  const decided = Promise.withResolvers<void>();
  const late = new AbortController();
  let why = plan.fault ?? `no response within ${timeoutMs} ms`;
  const timer = clock.after(timeoutMs, () => {
    late.abort(new OpError("canceled", `no response within ${timeoutMs} ms`));
    decided.resolve();
  });
  const read = async (member: Member): Promise<void> => {
    try {
      const response = await clientFor(member).lastSamples(tenant, frame, late.signal);
      const samples = decodeLastSamples(response, batch.seriesCount);
      if (samples === undefined) throw new OpError("rpc-malformed-answer", "malformed response");
      for (const [row, sample] of samples.entries()) {
        const known = newest[row];
        if (sample && (known === undefined || sample.time > known.time)) newest[row] = sample;
      }
      quorum.answered(member);
    } catch (error) {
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
  if (quorum.verdict === "enough") return newest.slice();
  throw new OpError("unavailable", `the last samples cannot be read from enough ingesters: ${why}`);
}
