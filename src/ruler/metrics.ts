/** The ruler's metrics, with Mimir's names. Those of the notifier are in notify/metrics.ts. */
import { Counter, Histogram, type Registry } from "prom-client";
import { type MetricSample, registerDerived } from "../http/derived-metric.ts";
import type { RuleCorrections } from "./corrections/steps.ts";
import type { RuleState } from "./eval/rule-state.ts";
import type { GroupPlan } from "./plan.ts";

/** Kept by a group's runner, so that its metrics go when it does. */
export interface GroupCounts {
  iterations: number;
  missed: number;
  late: number;
  evaluations: number;
  readonly failures: { user: number; operator: number };
  restoreMs: number;
  last: { readonly timeMs: number; readonly durationMs: number } | undefined;
}

export function newGroupCounts(): GroupCounts {
  const counts = { iterations: 0, missed: 0, late: 0, evaluations: 0, restoreMs: 0 };
  return { ...counts, failures: { user: 0, operator: 0 }, last: undefined };
}

interface RunningGroup {
  readonly counts: GroupCounts;
  readonly evaluator: { readonly plan: GroupPlan; readonly rules: readonly RuleState[] };
}

export interface RulerView {
  groups(): Iterable<RunningGroup>;
  corrections(plan: GroupPlan): ReadonlyMap<string, RuleCorrections> | undefined;
  /** Each tenant that has rules, and whether all of them can be read. */
  tenants(): Iterable<readonly [tenant: string, isGood: boolean]>;
  reloads(): Iterable<readonly [tenant: string, timeMs: number]>;
}

const BUCKETS = [0.005, 0.025, 0.1, 0.5, 2.5, 10, 60];

export class TenantMetrics {
  readonly queries: Counter<"user">;
  readonly failedQueries: Counter<"user" | "reason">;
  readonly emptyQueries: Counter<"user">;
  readonly querySeconds: Counter<"user">;
  readonly writes: Counter<"user">;
  readonly failedWrites: Counter<"user" | "reason">;
  readonly ruleDuration: Histogram<"user">;
  readonly groupDuration: Histogram<"user">;
  readonly syncs: Counter<"reason">;
  readonly failedSyncs: Counter;
  readonly syncDuration: Histogram;
  readonly stateFailures: Counter;
  readonly configUpdates: Counter<"user">;
  readonly ringCheckErrors: Counter;
  readonly comparedSteps: Counter<"user">;
  readonly correctedSamples: Counter<"user">;
  readonly failedCorrections: Counter<"user">;

  constructor(registry: Registry) {
    const registers = [registry];
    const counter = <Name extends string>(name: string, help: string, labelNames: Name[]) =>
      new Counter({ name, help, labelNames, registers });
    const histogram = <Name extends string>(name: string, help: string, labelNames: Name[]) =>
      new Histogram({ name, help, labelNames, buckets: BUCKETS, registers });
    this.queries = counter("cortex_ruler_queries_total", "Queries run for rules.", ["user"]);
    this.failedQueries = counter(
      "cortex_ruler_queries_failed_total",
      "Queries of rules that failed, by whose fault: user or operator.",
      ["user", "reason"],
    );
    this.emptyQueries = counter(
      "cortex_ruler_queries_zero_fetched_series_total",
      "Queries of rules that selected no series.",
      ["user"],
    );
    this.querySeconds = counter(
      "cortex_ruler_query_seconds_total",
      "Time (in seconds) spent on the queries of rules.",
      ["user"],
    );
    this.writes = counter("cortex_ruler_write_requests_total", "Writes of the results of rules.", [
      "user",
    ]);
    this.failedWrites = counter(
      "cortex_ruler_write_requests_failed_total",
      "Writes of rules that failed, by whose fault: user or operator.",
      ["user", "reason"],
    );
    this.ruleDuration = histogram(
      "cortex_prometheus_rule_evaluation_duration_seconds",
      "Time (in seconds) spent evaluating a rule.",
      ["user"],
    );
    this.groupDuration = histogram(
      "cortex_prometheus_rule_group_duration_seconds",
      "Time (in seconds) spent evaluating a rule group, including waits for its turn.",
      ["user"],
    );
    this.syncs = counter(
      "cortex_ruler_sync_rules_total",
      "Reads of rule storage, by reason: initial, periodic, api-change or ring-change.",
      ["reason"],
    );
    this.failedSyncs = counter(
      "muninn_ruler_sync_rules_failed_total",
      "Reads of rule storage that failed. The loaded rules stay.",
      [],
    );
    this.syncDuration = histogram(
      "cortex_ruler_sync_rules_duration_seconds",
      "Time (in seconds) spent reading rule storage.",
      [],
    );
    this.configUpdates = counter(
      "cortex_ruler_config_updates_total",
      "Changes to the set or the definitions of the tenant's groups that this ruler evaluates.",
      ["user"],
    );
    this.ringCheckErrors = counter(
      "cortex_ruler_ring_check_errors_total",
      "Checks of the ring that found no live ruler, not even this one, so that no group has an owner.",
      [],
    );
    this.comparedSteps = counter(
      "muninn_ruler_compared_steps_total",
      "Past steps of recording rules that were evaluated again, because samples came late or may have.",
      ["user"],
    );
    this.correctedSamples = counter(
      "muninn_ruler_corrected_samples_total",
      "Recorded samples that corrections added, replaced or withdrew.",
      ["user"],
    );
    this.failedCorrections = counter(
      "muninn_ruler_corrections_failed_total",
      "Attempts to correct past steps of a rule that failed. They are repeated.",
      ["user"],
    );
    this.stateFailures = counter(
      "muninn_ruler_state_failures_total",
      "Reads and writes of alert state and evaluation progress that failed.",
      [],
    );
  }

  removeTenant(user: string): void {
    const { queries, emptyQueries, querySeconds, writes, ruleDuration, groupDuration } = this;
    for (const metric of [
      queries,
      emptyQueries,
      querySeconds,
      writes,
      ruleDuration,
      groupDuration,
      this.configUpdates,
      this.comparedSteps,
      this.correctedSamples,
      this.failedCorrections,
    ]) {
      metric.remove({ user });
    }
    for (const reason of ["user", "operator"]) {
      this.failedQueries.remove({ user, reason });
      this.failedWrites.remove({ user, reason });
    }
  }
}

type Column = readonly [name: string, help: string, valueOf: (group: RunningGroup) => number];

const sumOf = ({ evaluator }: RunningGroup, field: "samples" | "durationMs"): number =>
  evaluator.rules.reduce((sum, { last }) => sum + (last?.[field] ?? 0), 0);

const GROUP_COLUMNS: readonly Column[] = [
  [
    "cortex_prometheus_rule_evaluations_total",
    "Evaluations of rules.",
    ({ counts }) => counts.evaluations,
  ],
  [
    "cortex_prometheus_rule_group_iterations_total",
    "Scheduled evaluations of the group, whether made or missed.",
    ({ counts }) => counts.iterations,
  ],
  [
    "cortex_prometheus_rule_group_iterations_missed_total",
    "Evaluations of the group that were skipped. Corrections fill in its recorded series, but not its alerts.",
    ({ counts }) => counts.missed,
  ],
  [
    "muninn_ruler_group_iterations_late_total",
    "Evaluations of the group that were made up after the next one was due.",
    ({ counts }) => counts.late,
  ],
  [
    "cortex_prometheus_rule_group_interval_seconds",
    "The interval of the group.",
    ({ evaluator }) => evaluator.plan.intervalMs / 1000,
  ],
  [
    "cortex_prometheus_rule_group_rules",
    "Rules in the group.",
    ({ evaluator }) => evaluator.rules.length,
  ],
  [
    "cortex_prometheus_rule_group_last_duration_seconds",
    "Duration of the group's last evaluation.",
    ({ counts }) => (counts.last?.durationMs ?? 0) / 1000,
  ],
  [
    "cortex_prometheus_rule_group_last_rule_duration_sum_seconds",
    "The sum of the durations of the rules in the group's last evaluation.",
    (group) => sumOf(group, "durationMs") / 1000,
  ],
  [
    "cortex_prometheus_rule_group_last_evaluation_timestamp_seconds",
    "Unix timestamp of the group's last evaluation.",
    ({ counts }) => (counts.last?.timeMs ?? 0) / 1000,
  ],
  [
    "cortex_prometheus_rule_group_last_restore_duration_seconds",
    "Time spent restoring the group's alerts.",
    ({ counts }) => counts.restoreMs / 1000,
  ],
  [
    "cortex_prometheus_last_evaluation_samples",
    "Samples produced by the group's last evaluation.",
    (group) => sumOf(group, "samples"),
  ],
];

export function registerRulerMetrics(registry: Registry, view: RulerView): void {
  const labelsOf = ({ evaluator }: RunningGroup) => {
    const { tenant, namespace, name } = evaluator.plan.stored;
    return { user: tenant, rule_group: `${namespace};${name}` };
  };
  for (const [name, help, valueOf] of GROUP_COLUMNS) {
    registerDerived(registry, {
      name,
      help,
      type: name.endsWith("_total") ? "counter" : "gauge",
      labelNames: ["user", "rule_group"],
      *samples(): Iterable<MetricSample> {
        for (const group of view.groups()) yield { labels: labelsOf(group), value: valueOf(group) };
      },
    });
  }
  registerDerived(registry, {
    name: "cortex_prometheus_rule_evaluation_failures_total",
    help: "Evaluations of rules that failed, by whose fault: user or operator.",
    type: "counter",
    labelNames: ["user", "rule_group", "reason"],
    *samples(): Iterable<MetricSample> {
      for (const group of view.groups()) {
        for (const [reason, value] of Object.entries(group.counts.failures)) {
          yield { labels: { ...labelsOf(group), reason }, value };
        }
      }
    },
  });
  registerDerived(registry, {
    name: "muninn_ruler_group_dirty_steps",
    help: "Past steps of the group's recording rules that wait for a correction.",
    type: "gauge",
    labelNames: ["user", "rule_group"],
    *samples(): Iterable<MetricSample> {
      for (const group of view.groups()) {
        const rules = [...(view.corrections(group.evaluator.plan)?.values() ?? [])];
        yield {
          labels: labelsOf(group),
          value: rules.reduce((sum, { dirty }) => sum + (dirty?.steps ?? 0), 0),
        };
      }
    },
  });
  registerDerived(registry, {
    name: "cortex_ruler_config_last_reload_successful",
    help: "1 if all of the tenant's rule groups and files could be read, else 0.",
    type: "gauge",
    labelNames: ["user"],
    *samples(): Iterable<MetricSample> {
      for (const [user, isGood] of view.tenants())
        yield { labels: { user }, value: Number(isGood) };
    },
  });
  registerDerived(registry, {
    name: "cortex_ruler_config_last_reload_successful_seconds",
    help: "Unix timestamp of the last load that changed the tenant's rules and could read all of them.",
    type: "gauge",
    labelNames: ["user"],
    *samples(): Iterable<MetricSample> {
      for (const [user, timeMs] of view.reloads()) yield { labels: { user }, value: timeMs / 1000 };
    },
  });
  registerDerived(registry, {
    name: "cortex_ruler_managers_total",
    help: "Tenants of which this ruler evaluates groups.",
    type: "gauge",
    labelNames: [],
    samples: () => {
      const tenants = new Set(Array.from(view.groups(), (group) => labelsOf(group).user));
      return [{ labels: {}, value: tenants.size }];
    },
  });
}
