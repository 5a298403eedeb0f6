import type { Labels } from "../../model/labels.ts";

export interface RuleGroup {
  readonly name: string;
  /** 0: the default interval. */
  readonly intervalMs: number;
  /** Undefined: not given, which differs from `0s`. */
  readonly queryOffsetMs: number | undefined;
  /** Mimir's deprecated name for the query offset. If both are given, they are equal or one is 0. */
  readonly evaluationDelayMs: number | undefined;
  /** Series or alerts per rule; 0: unlimited. */
  readonly limit: number;
  /** Added to every rule; a rule's own labels take precedence. */
  readonly labels: Labels;
  readonly sourceTenants: readonly string[];
  readonly alignEvaluationTimeOnInterval: boolean;
  readonly rules: readonly Rule[];
}

export interface Rule {
  readonly kind: "record" | "alert";
  /** The value of `record` or `alert`. */
  readonly name: string;
  /** As written: clients compare it as text. */
  readonly expr: string;
  readonly forMs: number;
  readonly keepFiringForMs: number;
  /** Values may be empty. In an alerting rule they are templates. */
  readonly labels: Labels;
  readonly annotations: Labels;
}

export interface RuleNamespace {
  readonly name: string;
  readonly groups: readonly RuleGroup[];
}
