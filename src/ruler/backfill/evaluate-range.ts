/** Evaluates recording rules at past times with the live ruler's evaluator, and keeps what it would write. */

import { Registry } from "prom-client";
import { OpError } from "../../base/errors.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";
import { timeText } from "../../base/time-text.ts";
import { isApproximateNote } from "../../promql/engine/approximate.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import type { RejectedSamples } from "../../rpc/ingester.ts";
import { TIED_VALUES } from "../../storage/warnings.ts";
import type { TypedSeries } from "../../write/series.ts";
import { GroupEvaluator } from "../eval/group-evaluator.ts";
import { doubtOf, LiveIo, type LiveIoDependencies, type RuleIo } from "../eval/rule-io.ts";
import type { Claim } from "../memory.ts";
import { TenantMetrics } from "../metrics.ts";
import type { GroupPlan } from "../plan.ts";
import { quoted } from "../rules/subject.ts";
import type { Rule } from "../rules/types.ts";
import { laterSamples } from "./later-rules.ts";
import { SampleBuffer } from "./sample-buffer.ts";

export type RangeDependencies = Omit<LiveIoDependencies, "appender" | "metrics"> & {
  readonly memory?: ProcessMemory | undefined;
};

export interface RangeOptions {
  /** Those of the group's rules that are evaluated. */
  readonly rules: readonly Rule[];
  /** Times of samples. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** It stops early after so long, or when the samples after the first evaluation take so much memory. */
  readonly durationMaxMs: number;
  readonly bytesMax: number;
  /** A rule that fails by itself leaves a gap, as it does live. */
  readonly allowGaps: boolean;
  readonly federationEnabled: boolean;
  /** Holds the memory of the samples. It also stops early when that cannot grow. */
  readonly claim: Claim;
  readonly signal: AbortSignal;
}

export interface EvaluatedRange {
  readonly buffer: SampleBuffer;
  /** The first time that was not evaluated. */
  readonly nextMs: number;
  readonly gaps: number;
  /** The first rule that has read downsampled data for want of raw samples, as a message. */
  readonly approximate: string | undefined;
  readonly warnings: string[];
}

interface Failure {
  readonly text: string;
  readonly isOwn: boolean;
}

const READS_LATER =
  "reads a later rule: its results may differ from live ones if anything else writes series with that name and labels";
const WARNINGS_MAX = 10;
/** Covers the lookback down to an interval of a second. The step's time limit does not apply to these. */
const EARLIER_EVALUATIONS_MAX = 300;

/** Evaluates at least once. */
export async function evaluateRange(
  plan: GroupPlan,
  options: RangeOptions,
  deps: RangeDependencies,
): Promise<EvaluatedRange> {
  const { fromMs, untilMs, claim, signal } = options;
  const { intervalMs, offsetMs } = plan;
  const { clock, memory } = deps;
  const buffer = new SampleBuffer();
  const warnings = new Set<string>();
  const warn = (text: string): void => {
    const isShown = warnings.size < WARNINGS_MAX || warnings.has(text);
    warnings.add(
      isShown ? text : `a step had more than ${WARNINGS_MAX} warnings; the others are not shown`,
    );
  };
  let failures: Failure[] = [];
  let approximate: string | undefined;
  const io = bufferedIo(plan, buffer, options, deps);
  const hiddenFrom = (rule: Rule, timeMs: number): HiddenSamples =>
    laterSamples(plan, rule, timeMs, () => warn(`rule ${quoted(rule.name)} ${READS_LATER}`));
  const newEvaluator = (): GroupEvaluator =>
    new GroupEvaluator(
      { ...plan, rules: options.rules },
      {
        io,
        clock,
        memory,
        hiddenFrom,
        options: { externalUrl: "", forGracePeriodMs: Infinity },
        onRule: ({ rule, last }, failure) => {
          if (last === undefined) return;
          const subject = `rule ${quoted(rule.name)}`;
          if (last.timeMs - offsetMs >= fromMs && last.warnings.some(isApproximateNote))
            approximate ??= `only downsampled data is left of the inputs of ${subject}`;
          for (const warning of last.warnings) warn(`${subject}: ${warning}`);
          if (failure === undefined) return;
          const text = `${subject} failed at ${timeText(last.timeMs - offsetMs)}: ${last.error}`;
          failures.push({ text, isOwn: failure === "user" });
        },
      },
    );
  let evaluator = newEvaluator();
  const evaluate = async (timeMs: number): Promise<Failure[]> => {
    failures = [];
    await evaluator.evaluate({ timeMs: timeMs + offsetMs, signal, mayMiss: true });
    const outage = failures.find(({ isOwn }) => !isOwn);
    if (outage !== undefined) throw new OpError("backfill-incomplete", outage.text);
    return failures;
  };

  try {
    // Stale markers are for the series of the last successful evaluation, which lies before the range.
    if ((await evaluate(fromMs - intervalMs)).length > 0) {
      evaluator.close();
      evaluator = newEvaluator();
      const count = Math.min(EARLIER_EVALUATIONS_MAX, Math.ceil(plan.lookbackMs / intervalMs));
      for (let back = count; back > 0; back--) await evaluate(fromMs - back * intervalMs);
    }

    const deadlineMs = clock.monotonicMs() + options.durationMaxMs;
    let bytesMax: number | undefined;
    let nextMs = fromMs;
    let gaps = 0;
    let hasRoom = true;
    do {
      for (const { text } of await evaluate(nextMs)) {
        if (!options.allowGaps) throw new OpError("backfill-rule-failed", text);
        if (gaps++ === 0) warnings.add(text);
      }
      nextMs += intervalMs;
      bytesMax ??= buffer.sizeBytes + options.bytesMax;
      // The rules' own memory covers one evaluation, so this only has to follow.
      hasRoom = buffer.sizeBytes < bytesMax && claim.tryAdd(buffer.sizeBytes - claim.bytes);
      claim.set(buffer.sizeBytes);
    } while (nextMs <= untilMs && hasRoom && clock.monotonicMs() < deadlineMs);
    return { buffer, nextMs, gaps, approximate, warnings: [...warnings] };
  } finally {
    evaluator.close();
  }
}

/** The live ruler's checks of labels and histograms, with a buffer in place of the ingesters. */
function bufferedIo(
  { limits }: GroupPlan,
  buffer: SampleBuffer,
  { fromMs, federationEnabled }: RangeOptions,
  deps: RangeDependencies,
): RuleIo {
  const append = async (_: string, series: readonly TypedSeries[]): Promise<RejectedSamples[]> => {
    const rejected: RejectedSamples[] = [];
    for (const [seriesIndex, { labels, samples }] of series.entries()) {
      for (const { timestampMs, value } of samples) {
        if (timestampMs < fromMs || buffer.add({ labels, value }, timestampMs)) continue;
        rejected.push({ seriesIndex, reason: "sample-duplicate-timestamp", count: 1, timestampMs });
      }
    }
    return rejected;
  };
  // Its failures must not show in the live ruler's metrics, on which operators alert.
  const metrics = new TenantMetrics(new Registry());
  const live = new LiveIo(
    { maxConcurrent: 1, federationEnabled, writeEnabled: true },
    { ...deps, metrics, appender: { append } },
  );
  return {
    inTurn: (_tenant, _signal, run) => run(),
    write: (tenant, points, timeMs) => live.write(tenant, points, timeMs),
    query: async (group, request, signal) => {
      const result = await live.query(group, request, signal);
      // Unlike a live rule, a backfill can wait until the value is decided.
      const doubt = doubtOf(result) ?? result.warnings.find((one) => one.includes(TIED_VALUES));
      if (doubt !== undefined) {
        throw new OpError("backfill-incomplete", `its result may be incomplete: ${doubt}`);
      }
      const seriesMax = limits.maxGlobalSeriesPerUser || Infinity;
      if (result.samples.length <= seriesMax) return result;
      const text = `its ${result.samples.length} series exceed max_global_series_per_user`;
      throw new OpError("execution", text);
    },
  };
}
