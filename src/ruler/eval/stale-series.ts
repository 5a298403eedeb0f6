/** Ends the series of rules and groups that were removed. */
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { GroupPlan } from "../plan.ts";
import { doubtOf } from "./backlog.ts";
import { labelsKey } from "./label-sets.ts";
import { matcherText } from "./rule-inputs.ts";
import type { Point, RuleIo } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

/** What a removed group, or the removed rules of one, left behind. */
export interface Removed {
  /** Its `rules` are the removed ones. */
  readonly plan: GroupPlan;
  readonly series: readonly Labels[];
  readonly lastSampleMs: number;
}

export function remainsOf(
  plan: GroupPlan,
  states: readonly RuleState[],
  lastSampleMs: number,
): Removed {
  const series = states.flatMap((state) => [...state.series.values()]);
  return { plan: { ...plan, rules: states.map(({ rule }) => rule) }, series, lastSampleMs };
}

/** Some time after the removal: marks the series stale, unless another group continues them. */
export async function retireSeries(
  io: RuleIo,
  { plan, series: all, lastSampleMs }: Removed,
  nowMs: number,
  signal: AbortSignal,
): Promise<void> {
  const { stored } = plan;
  const own = { ...stored, group: { ...stored.group, sourceTenants: [] } };
  const byName = Map.groupBy(all, (labels) => labelValue(labels, METRIC_NAME));
  for (const [name, series] of byName) {
    const retired = io.inTurn(stored.tenant, signal, async () => {
      // A range also finds a series that was continued and has ended since.
      const range = `[${Math.floor(nowMs - lastSampleMs)}ms]`;
      const query = `last_over_time({${matcherText(METRIC_NAME, name)}}${range})`;
      const result = await io.query(own, { query, timeMs: nowMs }, signal);
      if (doubtOf(result) !== undefined) return;
      const continued = new Set(result.samples.map(({ labels }) => labelsKey(labels)));
      const ended = series.filter((labels) => !continued.has(labelsKey(labels)));
      await markStale(io, plan, ended, lastSampleMs + plan.intervalMs);
    });
    // After a failure, such as a query limit, these series end with the lookback instead.
    await retired.catch(() => undefined);
  }
}

/** If it fails, the series end with the lookback instead. */
export async function markStale(
  io: RuleIo,
  plan: GroupPlan,
  series: readonly Labels[],
  timeMs: number,
): Promise<void> {
  const points = series.map((labels): Point => ({ labels, value: "stale" }));
  await io.write(plan.stored.tenant, points, timeMs).catch(() => undefined);
}
