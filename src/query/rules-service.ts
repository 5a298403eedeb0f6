/** The interface between the API and the rulers. Groups, rules and alerts have the fields of the API's JSON. */

export interface RulesService {
  /** The running state of one tenant's groups, in any order. */
  groups(tenant: string, filter: RuleFilter, signal: AbortSignal): Promise<RuleGroups>;
  alertmanagers(tenant: string): Promise<Alertmanagers>;
}

/** Where a tenant's alerts are sent. */
export interface Alertmanagers {
  /** Without credentials. */
  readonly urls: readonly string[];
  readonly warnings: readonly string[];
}

/** An empty list matches everything. */
export interface RuleFilter {
  readonly type: "" | "alert" | "record";
  readonly files: readonly string[];
  readonly groups: readonly string[];
  readonly rules: readonly string[];
  readonly excludeAlerts: boolean;
}

export interface RuleGroups {
  readonly groups: readonly GroupStatus[];
  readonly warnings: readonly string[];
}

export interface GroupStatus {
  readonly name: string;
  /** The namespace. */
  readonly file: string;
  readonly rules: readonly RuleStatus[];
  /** Durations are in seconds, times in RFC 3339. */
  readonly interval: number;
  readonly limit: number;
  readonly lastEvaluation: string;
  readonly evaluationTime: number;
  readonly sourceTenants: readonly string[];
  /** As counted by its present owner. Absent: none, or no ruler runs the group. */
  readonly missedEvaluations?: number;
}

export interface RuleStatus {
  readonly type: "alerting" | "recording";
  readonly name: string;
  readonly query: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly health: "ok" | "err" | "unknown";
  readonly lastError: string;
  readonly lastEvaluation: string;
  readonly evaluationTime: number;
  /** Of the last evaluation's query and write. Absent: none. */
  readonly warnings?: readonly string[];
  /** The last query has selectors, and none of them matched a series. */
  readonly matchesNoSeries?: true;
  /** These past steps of a recording rule are still to be compared with its expression. */
  readonly correcting?: { readonly from: string; readonly to: string; readonly steps: number };
  /** This and the rest: alerting rules only. */
  readonly state?: "unknown" | "inactive" | "pending" | "firing";
  readonly duration?: number;
  readonly keepFiringFor?: number;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly alerts?: readonly AlertStatus[];
}

export interface AlertStatus {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  readonly state: "pending" | "firing";
  readonly activeAt: string;
  readonly keepFiringSince?: string;
  readonly value: string;
}
