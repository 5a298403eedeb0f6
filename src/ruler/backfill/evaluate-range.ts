/** Compares the rules of one pass with what is stored, from a time on, and collects the differences for a block. */
import { Registry } from "prom-client";
import { errorMessage, OpError } from "../../base/errors.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { timeText } from "../../base/time-text.ts";
import { isApproximateNote } from "../../promql/engine/approximate.ts";
import type { StoredSeriesService } from "../../query/vector-service.ts";
import {
  type CompareContext,
  type Comparison,
  compare,
  type Difference,
} from "../corrections/compare.ts";
import { blockRevision } from "../corrections/rule-blocks.ts";
import type { Evaluation } from "../corrections/rule-reads.ts";
import { SampleBuffer } from "../corrections/sample-buffer.ts";
import { type Span, stepCount } from "../corrections/steps.ts";
import { undecidable } from "../corrections/undecidable.ts";
import { WindowSize, withMemory } from "../corrections/window.ts";
import { pacer } from "../eval/pace.ts";
import { LiveIo, type LiveIoDependencies } from "../eval/rule-io.ts";
import type { PlannedRule } from "../inputs.ts";
import type { Claim } from "../memory.ts";
import { TenantMetrics } from "../metrics.ts";
import type { GroupPlan } from "../plan.ts";
import { quoted } from "../rules/subject.ts";
import type { Rule } from "../rules/types.ts";

export interface RangeDependencies extends Omit<LiveIoDependencies, "appender" | "metrics"> {
  readonly stored: StoredSeriesService;
  /** Returns the tenant's rules that write this metric name. */
  readonly writersOf: (tenant: string, name: string) => readonly PlannedRule[];
  readonly memory?: ProcessMemory | undefined;
}

export interface RangeOptions {
  /** Those of the group's rules that are evaluated. */
  readonly rules: readonly Rule[];
  /** Times of samples. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** It stops early after so long, or when the differences take so much memory. */
  readonly durationMaxMs: number;
  readonly bytesMax: number;
  /** A rule that fails by itself leaves a gap, as it does live. */
  readonly allowGaps: boolean;
  readonly federationEnabled: boolean;
  readonly evaluation: Evaluation;
  /** Holds the memory of the differences. It also stops early when that cannot grow. */
  readonly claim: Claim;
  readonly signal: AbortSignal;
}

export interface EvaluatedRange {
  readonly buffer: SampleBuffer;
  /** The first time that was not evaluated. */
  readonly nextMs: number;
  readonly gaps: number;
  /** These count the stored samples that were right, and those that the buffer replaces or withdraws. */
  readonly unchanged: number;
  readonly replaced: number;
  /** The first rule that has read downsampled data for want of raw samples, as a message. */
  readonly approximate: string | undefined;
  readonly warnings: string[];
}

const WARNINGS_MAX = 10;
/** Covers the lookback down to an interval of a second. */
const EARLIER_EVALUATIONS_MAX = 300;

/** Evaluates at least one step. */
export async function evaluateRange(
  plan: GroupPlan,
  options: RangeOptions,
  deps: RangeDependencies,
): Promise<EvaluatedRange> {
  const { untilMs, claim, signal, federationEnabled } = options;
  const { clock } = deps;
  // Its failures must not show in the live ruler's metrics, on which operators alert.
  const metrics = new TenantMetrics(new Registry());
  const io = new LiveIo(
    { maxConcurrent: 1, federationEnabled, writeEnabled: false },
    { ...deps, metrics, appender: { append: async () => [] } },
  );
  const buffer = new SampleBuffer();
  const result = { nextMs: options.fromMs, gaps: 0, unchanged: 0, replaced: 0 };
  const warnings = new Set<string>();
  const warn = (text: string): void => {
    const isShown = warnings.size < WARNINGS_MAX || warnings.has(text);
    warnings.add(
      isShown ? text : `a step had more than ${WARNINGS_MAX} warnings; the others are not shown`,
    );
  };
  let approximate: string | undefined;

  const add = async (steps: Span, found: ReadonlyMap<Rule, Comparison>): Promise<void> => {
    const kept: Difference[][] = [];
    for (const [rule, { differences, failures, unchanged, ...rest }] of found) {
      const subject = `rule ${quoted(rule.name)}`;
      for (const [timeMs, error] of [...failures].sort(([left], [right]) => left - right)) {
        const text = `${subject} failed at ${timeText(timeMs)}: ${error}`;
        if (!options.allowGaps) throw new OpError("backfill-rule-failed", text);
        if (result.gaps++ === 0) warnings.add(text);
      }
      for (const warning of rest.warnings) warn(`${subject}: ${warning}`);
      const isApproximate = rest.warnings.values().some(isApproximateNote);
      if (isApproximate)
        approximate ??= `only downsampled data is left of the inputs of ${subject}`;
      const facts = {
        ...deps,
        evaluation: options.evaluation,
        nowMs: clock.nowMs(),
        deletions: [],
      };
      const expiredMs = isApproximate
        ? Infinity
        : undecidable({ plan, rule }, steps, facts)[0]?.steps[1];
      // A stored value was made from the whole input, so a result from what is left only fills gaps.
      kept.push(
        differences.filter(({ timeMs, revision }) => revision === 0 || timeMs > (expiredMs ?? -1)),
      );
      result.unchanged += unchanged;
    }
    const nowMs = clock.nowMs();
    const all = kept.flat();
    result.replaced += all.filter(({ revision }) => revision > 0).length;
    await buffer.addAll(
      all,
      (revision) => revision && blockRevision(revision, nowMs),
      pacer(clock, signal),
    );
  };

  const size = new WindowSize();
  const deadlineMs = clock.monotonicMs() + options.durationMaxMs;
  for (let hasRoom = true; hasRoom && result.nextMs <= untilMs;) {
    const steps = size.firstOf(plan, [result.nextMs, untilMs]);
    const startMs = clock.monotonicMs();
    const isDone = await withMemory(
      deps.memory ?? new ProcessMemory(),
      plan.stored.tenant,
      async (reserve) => {
        const context = {
          ...deps,
          io,
          signal,
          reserve,
          evaluation: options.evaluation,
          failuresMax: Infinity,
        };
        const found = new Map<Rule, Comparison>();
        for (const rule of options.rules) {
          try {
            found.set(rule, await compareFrom({ plan, rule }, steps, context));
          } catch (error) {
            signal.throwIfAborted();
            if (size.shrinksAfter(error, stepCount(plan, steps))) return false;
            const text = `rule ${quoted(rule.name)} failed at ${timeText(steps[0])}: ${errorMessage(error)}`;
            throw new OpError("backfill-incomplete", text, {}, { cause: error });
          }
        }
        await add(steps, found);
        const seriesCount = found.values().reduce((sum, one) => sum + one.seriesCount, 1);
        size.note(stepCount(plan, steps), seriesCount, clock.monotonicMs() - startMs);
        return true;
      },
    );
    if (!isDone) continue;
    result.nextMs = steps[1] + plan.intervalMs;
    hasRoom =
      buffer.sizeBytes < options.bytesMax &&
      claim.tryAdd(buffer.sizeBytes - claim.bytes) &&
      clock.monotonicMs() < deadlineMs;
    claim.set(buffer.sizeBytes);
  }
  return { ...result, buffer, approximate, warnings: [...warnings] };
}

/** Stale markers are for the series of the last successful evaluation, whose block may not be readable yet. */
async function compareFrom(
  { plan, rule }: PlannedRule,
  steps: Span,
  context: CompareContext & Pick<RangeDependencies, "writersOf">,
): Promise<Comparison> {
  const namesakes = context.writersOf(plan.stored.tenant, rule.name);
  const subject = {
    plan,
    rule,
    steps,
    inForce: [0, Infinity] as const,
    isBackfill: true,
    namesakes,
  };
  const found = await compare({ ...subject, leadMs: steps[0] - plan.intervalMs }, context);
  if (!found.hasLeadFailed || found.failures.size === stepCount(plan, steps)) return found;
  const count = Math.min(EARLIER_EVALUATIONS_MAX, Math.ceil(plan.lookbackMs / plan.intervalMs));
  return await compare({ ...subject, leadMs: steps[0] - count * plan.intervalMs }, context);
}
