import type { ReplicaRules } from "../ring/replica-rules.ts";
import { isUnadmitted } from "./admission.ts";
import { decideForget, reasonToKeep } from "./auto-forget.ts";
import { lossesOf } from "./losses.ts";
import { PROGRESS_FACT, TENANTS_FACT } from "./state.ts";
import { untilReplaced } from "./succession.ts";
import { mayHoldTenant } from "./tenant-filter.ts";

/** For the ingester ring. */
export const REPLICA_RULES: ReplicaRules = {
  volatileKey: PROGRESS_FACT,
  lossesOf,
  effective: untilReplaced,
  isUnadmitted,
  mayHoldTenant: ({ versions }, tenant) => mayHoldTenant(versions[TENANTS_FACT], tenant),
  decideForget,
  reasonToKeep,
};
