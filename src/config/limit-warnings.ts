/** Limits whose value does not do what it seems to. Most take 0 for "no limit", and these do not. */
import type { Limits } from "../model/limits.ts";
import { EXPERIMENT_NAMES, SELECTOR_NAMES } from "../query/experiments.ts";
import type { Fault } from "./fault.ts";
import { closest } from "./key-table.ts";

const NOT_UNLIMITED = "0 does not mean unlimited";

/** Without those that `inherited` has too: they were reported with it. */
export function limitWarnings(limits: Limits, inherited?: Limits): Fault[] {
  const known = new Set(
    inherited && limitWarnings(inherited).map(({ key, message }) => key + message),
  );
  const faults: Fault[] = [];
  const add = (key: string, isSo: boolean, message: string): void => {
    if (isSo && !known.has(key + message)) faults.push({ key, message });
  };
  add(
    "ingestion_rate",
    limits.ingestionRate === 0,
    `${NOT_UNLIMITED}: once the burst is used up, every push is rejected. For no limit, remove it or set -1`,
  );
  add(
    "ingestion_burst_size",
    limits.ingestionBurstSize === 0 && limits.ingestionBurstFactor === 0,
    `${NOT_UNLIMITED}: every push is rejected. Set it to at least the samples of the largest push`,
  );
  add(
    "creation_grace_period",
    limits.creationGracePeriodMs === 0,
    `${NOT_UNLIMITED}: samples are rejected as soon as a sender's clock is ahead. For no limit, set a long time such as 365d`,
  );
  add(
    "max_global_exemplars_per_user",
    limits.maxGlobalExemplarsPerUser === 0,
    `${NOT_UNLIMITED}: all exemplars are discarded. To keep them, remove it or set -1`,
  );
  for (const [key, names, valid] of [
    [
      "enabled_promql_experimental_functions",
      limits.enabledPromqlExperimentalFunctions,
      EXPERIMENT_NAMES,
    ],
    [
      "enabled_promql_extended_range_selectors",
      limits.enabledPromqlExtendedRangeSelectors,
      SELECTOR_NAMES,
    ],
  ] as const) {
    for (const name of names.filter((given) => !valid.includes(given))) {
      const meant = closest(name, valid);
      const cure = meant === undefined ? "write names, or all" : `did you mean ${meant}?`;
      add(key, true, `${JSON.stringify(name)} enables nothing; ${cure}`);
    }
  }
  return faults;
}
