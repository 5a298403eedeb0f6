import { minOf } from "../../base/arrays.ts";
import type { RejectedSamples, RejectReason } from "../../rpc/ingester.ts";

export interface ReplicaRejections {
  /** The push's replica sets that it belongs to. */
  readonly groups: readonly number[];
  readonly rejected: readonly RejectedSamples[];
}

/**
 * What a push lost, where no replica got all rows and each counts only its own. Exact if every row's replicas have responded and
 * agree; otherwise it errs towards too many, and is never less than `decisive`, the response that decided the quorum.
 */
export function mergeRejections(
  decisive: readonly RejectedSamples[],
  responses: readonly ReplicaRejections[],
): RejectedSamples[] {
  const byGroup = Map.groupBy(
    responses.flatMap(({ groups }) => groups),
    (group) => group,
  );
  const copies = minOf(Array.from(byGroup.values(), ({ length }) => length));
  const all = responses.flatMap(({ rejected }) => rejected);
  const total = (
    list: readonly RejectedSamples[],
    reason: RejectReason,
    field: "count" | "histograms",
  ): number => list.reduce((sum, one) => sum + (one.reason === reason ? (one[field] ?? 0) : 0), 0);
  return [...Map.groupBy([...decisive, ...all], ({ reason }) => reason)].flatMap(
    ([reason, list]) => {
      const [first] = list.toSorted((a, b) => a.seriesIndex - b.seriesIndex);
      const merged = (field: "count" | "histograms"): number =>
        Math.max(total(decisive, reason, field), Math.round(total(all, reason, field) / copies));
      const [count, histograms] = [merged("count"), merged("histograms")];
      if (first === undefined || count === 0) return [];
      // Only the decisive response says whether a retry can reach a quorum.
      const memory = list[0]?.memory;
      return { ...first, count, histograms, ...(memory && { memory }) };
    },
  );
}
