/** What a push lost, reason by reason, for the answer and for the tenants page. */
import type { IntakeRows } from "../kernel/host/intake.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { clustersMax } from "./ha-tracker/ha-tracker.ts";
import { haClustersText, problemSeriesText, problemText, rejectedText } from "./messages.ts";

export interface Refusal {
  /** Mimir's id, without "err-mimir-". */
  readonly id: string;
  readonly samples: number;
  readonly series?: number;
  /** About the first of them. Empty if the kernel kept no example of this reason. */
  readonly text: string;
  /** One of the series. A function where finding it means decoding the push again. */
  readonly example: string | (() => string);
}

interface Checked extends Pick<IntakeRows, "problems" | "rejections"> {
  readonly tenant: string;
  readonly limits: Limits;
  /** Of HA clusters beyond the limit. */
  readonly refusedSamples: number;
  readonly refusedExemplars: number;
}

/** Those of the ingesters first, in the order of `rejected`. */
export function refusalsOf(
  { tenant, limits, problems, rejections, refusedSamples, refusedExemplars }: Checked,
  rejected: readonly RejectedSamples[],
  rowText: (row: number) => string,
): Refusal[] {
  const refusals: Refusal[] = [];
  for (const one of rejected) {
    const first = refusals.find(({ id }) => id === one.reason);
    const example = first?.example ?? rowText(one.seriesIndex);
    const text = first?.text ?? rejectedText(one, tenant, String(example));
    refusals.push({ id: one.reason, samples: one.count, text, example });
  }
  for (const { code: id, samples, series } of rejections) {
    const problem = problems.find(({ code }) => code === id);
    const text = problem === undefined ? "" : problemText(problem, limits);
    refusals.push({
      id,
      samples,
      series,
      text,
      example: problem ? problemSeriesText(problem) : "",
    });
  }
  if (refusedSamples + refusedExemplars > 0) {
    const text = haClustersText(clustersMax(limits));
    refusals.push({
      id: "tenant-too-many-ha-clusters",
      samples: refusedSamples,
      text,
      example: "",
    });
  }
  return refusals;
}
