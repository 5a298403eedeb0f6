/** What an OTLP request lost for good, in its translation and in the distributor. */
import { OpError } from "../../base/errors.ts";
import { addTo, type TenantCounts } from "../metrics.ts";
import type { PushOutcome } from "../push-outcome.ts";
import type { Refusal } from "../refusals.ts";
import type { Translation } from "./translate.ts";

export interface Loss {
  /** Too high if samples of classic histograms or summaries were refused: the distributor counts those one by one. */
  readonly points: number;
  /** Nothing was stored. */
  readonly isTotal: boolean;
  readonly error: OpError;
}

/** Also counts what was not translated. */
export function lossOf(
  translation: Translation,
  outcome: PushOutcome,
  counts: TenantCounts,
): Loss | undefined {
  const { omissions, points } = translation;
  if (omissions.length === 0 && outcome.status < 300) return undefined;
  const omitted = omissions.reduce((sum, one) => sum + one.points, 0);
  if (omitted > 0) addTo(counts.discardedSamples, "otlp_parse_error", omitted);
  const ours = omissions.map(({ points: count, text, isWarning }): Refusal => {
    const id = "otlp-parse-error";
    if (isWarning) return { id, samples: 0, text: `stored, but check ${text}.`, example: "" };
    const what =
      count === 0 ? "ignored" : `${count} data point${count === 1 ? "" : "s"} rejected, first`;
    return { id, samples: count, text: `${what} in ${text}.`, example: "" };
  });
  const { refusedSamples = 0, storedSamples = 0 } = outcome.counts ?? {};
  const ofTargets = translation.endsWithTargets ? targetSamples(outcome.refusals ?? []) : 0;
  const refused = Math.max(0, refusedSamples - ofTargets);
  const message = [...ours.map(({ text }) => text), outcome.message].join(" ").trim();
  const refusals = [...ours, ...(outcome.refusals ?? [])];
  return {
    points: omitted + Math.min(refused, points),
    isTotal: omitted + refused > 0 && storedSamples === 0,
    error: new OpError("push-invalid", message, { refusals, storedSamples }),
  };
}

/** A refusal's example is its first row. If that is a `target_info`, so are the rest, and the sender has lost no point. */
function targetSamples(refusals: readonly Refusal[]): number {
  let count = 0;
  for (const [first, ...others] of Map.groupBy(refusals, ({ id }) => id).values()) {
    if (first === undefined || others.length > 0) continue;
    if (String(first.example).startsWith("target_info{")) count += first.samples;
  }
  return count;
}
