import type { RejectedSamples, RejectReason } from "../rpc/ingester.ts";

export interface ReplicaAnswer {
  /** How many of the push's replica sets it belongs to. */
  readonly groups: number;
  readonly rejected: readonly RejectedSamples[];
}

/**
 * What a push lost, where no replica got all rows and each counts only its own. Exact if every row's replicas have answered and
 * agree; otherwise an estimate, and never less than `decisive`, the answer that decided the quorum.
 */
export function mergeRejections(
  decisive: readonly RejectedSamples[],
  answers: readonly ReplicaAnswer[],
  groups: number,
): RejectedSamples[] {
  const copies = answers.reduce((sum, answer) => sum + answer.groups, 0) / groups;
  const all = answers.flatMap(({ rejected }) => rejected);
  const total = (
    list: readonly RejectedSamples[],
    reason: RejectReason,
    field: "count" | "histograms",
  ): number => list.reduce((sum, one) => sum + (one.reason === reason ? (one[field] ?? 0) : 0), 0);
  return [...Map.groupBy([...decisive, ...all], ({ reason }) => reason)].flatMap(
    ([reason, [first]]) => {
      const merged = (field: "count" | "histograms"): number =>
        Math.max(total(decisive, reason, field), Math.round(total(all, reason, field) / copies));
      const [count, histograms] = [merged("count"), merged("histograms")];
      return first === undefined || count === 0 ? [] : { ...first, count, histograms };
    },
  );
}
