import type { Labels } from "../../model/labels.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";

/** Series that their rules no longer write. Each gets a stale marker unless another rule has it. */
export interface Removed {
  readonly plan: GroupPlan;
  /** `rule`: as it was last defined. After an edit, that may no longer write `series`. */
  readonly rules: readonly { readonly rule: Rule; readonly series: readonly Labels[] }[];
  readonly lastSampleMs: number;
  /** The time of their stale markers. */
  readonly markerMs: number;
}
