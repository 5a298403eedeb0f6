/** What the runner of a group is given. */
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { EvaluatorDependencies } from "./eval/evaluator-dependencies.ts";
import type { RuleIo } from "./eval/rule-io.ts";
import type { TenantMetrics } from "./metrics.ts";
import type { Notifier } from "./notify/types.ts";
import type { PauseWatch } from "./pause-watch.ts";
import type { GroupPlan } from "./plan.ts";
import type { SenderBacklog } from "./sender-backlog.ts";
import type { StateReader } from "./state-reader.ts";
import type { ProgressPlan } from "./store/state-format.ts";
import type { StateStore } from "./store/state-store.ts";
import type { WriteOutages } from "./write-outages.ts";

export interface RunnerOptions {
  readonly maxCatchUpMs: number;
  readonly forOutageToleranceMs: number;
  readonly forGracePeriodMs: number;
  readonly resendDelayMs: number;
  readonly externalUrl: string;
  /** The source link of an alert. */
  readonly linkTo: (plan: GroupPlan, expr: string) => string;
}

export interface RunnerDependencies
  extends Required<
    Pick<
      EvaluatorDependencies,
      "inputsOf" | "checkInputs" | "inputRulesOf" | "exists" | "namesakesOf" | "onRemoved"
    >
  > {
  readonly io: RuleIo;
  readonly senders: Pick<SenderBacklog, "waitMs">;
  readonly writeOutages: WriteOutages;
  readonly pauses: PauseWatch;
  readonly state: StateStore;
  readonly reader: StateReader;
  readonly notifier: Pick<Notifier, "send">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: TenantMetrics;
}

export interface Publishing {
  /** Results of later times are about to follow. */
  readonly isLate?: boolean;
  /** In place of that of the evaluation. */
  readonly progressPlan?: ProgressPlan;
}
