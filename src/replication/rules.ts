import type { ReplicaRules } from "../ring/replica-rules.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import { isUnadmitted } from "./admission.ts";
import { decideForget, reasonToKeep } from "./auto-forget.ts";
import { historyKey, withHistory } from "./history.ts";
import { lookBackStartMs, withoutExpiredDepartures } from "./look-back.ts";
import { excluded, lastLossOf, lossesOf } from "./losses.ts";
import { stateOf, VOLATILE_KEY } from "./state.ts";
import { untilReplaced } from "./succession.ts";
import { isEmptyFilter, mayHoldTenant } from "./tenant-filter.ts";

/** For the ingester ring. */
export const REPLICA_RULES: ReplicaRules = {
  volatileKey: VOLATILE_KEY,
  historyKey,
  withHistory,
  lossesOf,
  excluded,
  lookBackStartMs,
  lastLossOf,
  effective: untilReplaced,
  behindMs: (instance) => stateOf(instance).clockBehindMs,
  isUnadmitted,
  mayHoldTenant: (instance, tenant) => mayHoldTenant(stateOf(instance).tenantFilter, tenant),
  holdsNoTenant: (instance) => isEmptyFilter(stateOf(instance).tenantFilter),
  decideForget,
  reasonToKeep,
};

/** The type of all rings that the key-value store is given. */
export const REPLICA_RING_VALUE: typeof RING_VALUE = {
  ...RING_VALUE,
  withoutOldTombstones: withoutExpiredDepartures,
};
