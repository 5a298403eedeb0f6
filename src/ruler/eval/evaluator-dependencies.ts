/** What the evaluator of a group is given. */
import type { Clock } from "../../base/clock.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import type { WriteOutages } from "../write-outages.ts";
import type { SenderWait } from "./backlog.ts";
import type { Removed } from "./removed.ts";
import type { InputRulesOf, InputsOf } from "./rule-inputs.ts";
import type { RuleIo } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

export interface EvaluatorDependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
  readonly options: {
    readonly externalUrl: string;
    readonly maxCatchUpMs: number;
    readonly forGracePeriodMs: number;
    readonly forOutageToleranceMs: number;
  };
  /** After each evaluation of a rule. `failure`: undefined if it succeeded. */
  readonly onRule: (state: RuleState, failure: "user" | "operator" | undefined) => void;
  /** A rule was evaluated after the next time was due, or has given a time up. */
  readonly onBehind: (timeMs: number, how: "late" | "missed") => void;
  readonly senderWait?: (timeMs: number) => SenderWait;
  readonly writeOutages?: Pick<WriteOutages, "isOut" | "backdate" | "unseenMs">;
  readonly inputsOf?: InputsOf;
  /** Brings what `inputsOf` knows of other rulers up to date. */
  readonly checkInputs?: (...call: Parameters<InputsOf>) => Promise<void>;
  readonly inputRulesOf?: InputRulesOf;
  /** Whether any group of the tenant has the same rule, with a source of this plan. */
  readonly exists?: (rule: Rule, plan: GroupPlan) => boolean;
  /** The tenant's other rules of this kind and name. `isWanted`: of other groups, only these. */
  readonly namesakesOf?: (
    rule: Rule,
    plan: GroupPlan,
    isWanted?: (other: GroupPlan) => boolean,
  ) => readonly Rule[];
  /** In place of what the evaluator concludes, if it runs only some of the group's rules. */
  readonly hiddenFrom?: (rule: Rule, timeMs: number) => HiddenSamples;
  /** After the first evaluation without these rules, or for series that another rule may have taken over. */
  readonly onRemoved?: (removed: Removed) => void;
}
