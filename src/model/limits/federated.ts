/** How the values of several tenants combine in a query across them. `src/query/tenants.ts` applies these rules. */
import type { Option } from "../../base/options/option.ts";

export type Federation =
  | "smallest"
  /** The smallest value applies, but 0 means no limit. */
  | "smallest-limit"
  /** The smallest value applies, or 0 if the tenants' lookback limits differ, because results then change as time passes. */
  | "cache-ttl"
  | "largest"
  /** The largest value applies, but 0 prevails. */
  | "largest-or-zero"
  /** It is true only if it is for all tenants. */
  | "all"
  /** The entries of every tenant apply. */
  | "union"
  /** The tenants' value applies if they agree, and the default otherwise. */
  | "agreed"
  /** An experimental feature is enabled if each tenant has it in either setting. */
  | "experiments"
  /** Each tenant's series are deduplicated by its own labels. */
  | "replica-labels";

export interface Federated {
  readonly federated: Federation;
}

/** Returns a constructor of options that requires the field `federated`. */
export function withFederation<Texts, Value>(
  make: (texts: Texts) => Option<Value>,
): (texts: Texts & Federated) => Option<Value> & Federated {
  return (texts) => ({ ...make(texts), federated: texts.federated });
}
