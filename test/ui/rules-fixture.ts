/** A tenant whose rules are in every state that the page knows. */
import type { GroupStatus, RuleStatus } from "../../src/query/rules-service.ts";
import type { RulesPageSource } from "../../src/ui/rules/rules-source.ts";

const NOW_MS = 1_700_000_000_000;
const ago = (seconds: number): string => new Date(NOW_MS - seconds * 1000).toISOString();

export function rule(name: string, query: string, changes: Partial<RuleStatus> = {}): RuleStatus {
  const last = { lastError: "", lastEvaluation: ago(20), evaluationTime: 0.012 };
  return { type: "recording", name, query, labels: {}, health: "ok", ...last, ...changes };
}

export function group(name: string, changes: Partial<GroupStatus> = {}): GroupStatus {
  const last = { lastEvaluation: ago(20), evaluationTime: 0.25 };
  const rules = [rule("job:up:sum", "sum by (job) (up)")];
  return {
    name,
    file: "shop",
    rules,
    interval: 60,
    limit: 0,
    sourceTenants: [],
    ...last,
    ...changes,
  };
}

const down = (instance: string, state: "firing" | "pending", seconds: number) => ({
  labels: { alertname: "TargetDown", instance, severity: "page" },
  annotations: { summary: `${instance} does not respond` },
  state,
  activeAt: ago(seconds),
  value: "0e+00",
});

const GROUPS: readonly GroupStatus[] = [
  group("availability", {
    rules: [
      rule("TargetDown", "up == 0", {
        type: "alerting",
        state: "firing",
        duration: 300,
        alerts: [down("cart-1:9100", "firing", 4000), down("cart-2:9100", "pending", 80)],
      }),
      rule("QueueFull", "queue_lenght > 100", { type: "alerting", matchesNoSeries: true }),
    ],
  }),
  group("latency", {
    evaluationTime: 72,
    sourceTenants: ["eu", "us"],
    rules: [
      rule("job:errors:ratio", "errors / on (job) requests", {
        health: "err",
        lastError: "many-to-many matching not allowed: matching labels must be unique on one side",
      }),
      rule("job:memory:rate5m", "rate(memory_bytes[5m])", {
        warnings: ["metric might not be a counter"],
      }),
    ],
  }),
  group("new", {
    lastEvaluation: "0001-01-01T00:00:00Z",
    evaluationTime: 0,
    rules: [rule("job:up:avg", "avg by (job) (up)", { health: "unknown" })],
  }),
  group("totals"),
];

export function fakeRules(
  groups: readonly GroupStatus[] = GROUPS,
  warnings: readonly string[] = [],
): RulesPageSource {
  const admits = (names: readonly string[], name: string) =>
    names.length === 0 || names.includes(name);
  return {
    rules: {
      groups: async (tenant, filter) => ({
        groups: (tenant === "team-a" ? groups : []).filter(
          ({ file, name }) => admits(filter.files, file) && admits(filter.groups, name),
        ),
        warnings,
      }),
    },
    tenants: () => [
      { tenant: "team-a", groups: groups.length, problems: 0 },
      { tenant: "team-b", groups: 0, problems: 1 },
    ],
    onlyTenant: undefined,
    nowMs: () => NOW_MS,
  };
}
