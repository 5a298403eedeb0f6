/**
 * At a past step, the samples of a rule itself and of the group's later rules exist already. A live rule sees
 * those only up to before its sample time, so they are hidden from it. So are those of later groups in its circle.
 */
import { compareText } from "../../base/text-order.ts";
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import { replicaLabelsFor } from "../../model/replica-labels.ts";
import type { HiddenSamples } from "../../query/vector-service.ts";
import { fixedValueOf, hasNameOf, mayRead, mayWrite, namesWrittenBy } from "../eval/rule-inputs.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";

const TENANT_LABEL = "__tenant_id__";
const FEDERATED_LABEL = /^(?:original_)*__tenant_id__$/;

/** Returns the samples to hide from `reader`. Samples do not name their writer, so `onGuess` is called where that is uncertain. */
export function laterSamples(
  plan: GroupPlan,
  reader: Rule,
  ofLaterGroups: readonly Rule[],
  timeMs: number,
  onGuess: () => void,
): HiddenSamples {
  const [position, sampleMs] = [plan.rules.indexOf(reader), timeMs - plan.offsetMs];
  const isFederated = plan.stored.group.sourceTenants.length > 0;
  const of: HiddenSamples["of"] = (shownMatchers, maxTimeMs, entries = []) => {
    const replicaLabels = replicaLabelsFor(entries, plan.stored.tenant);
    // Deduplication reads further than the selector.
    if (maxTimeMs < sampleMs && replicaLabels.length === 0) return undefined;
    const matchers = shownMatchers.filter(
      ({ name }) => !isFederated || !FEDERATED_LABEL.test(name),
    );
    const name = fixedValueOf(matchers, METRIC_NAME);
    const isRead = (rule: Rule): boolean =>
      (name === undefined || namesWrittenBy(rule).includes(name)) && mayRead([matchers], rule);
    const later = plan.rules.slice(position).concat(ofLaterGroups).filter(isRead);
    if (later.length === 0) return undefined;
    const earlier = plan.rules.slice(0, position);
    // Only the group itself writes at its hashed millisecond, but anybody may at a whole second.
    const isOwnTime = sampleMs % 1000 !== 0 && maxTimeMs === sampleMs;
    return (shown) => {
      const labels = isFederated ? storedLabels(shown, plan.stored.tenant) : shown;
      const named = later.filter((rule) => hasNameOf(rule, labels));
      if (named.length === 0) return false;
      const isShared = earlier.some((rule) => mayWrite(rule, labels));
      const isAtOwnTime = isOwnTime && !labels.some((one) => replicaLabels.includes(one.name));
      // A later rule may have had other labels then.
      const mayHave = (rule: Rule): boolean =>
        mayWrite(rule, labels) || (isAtOwnTime && rule !== reader);
      const isHidden = !isShared && named.some(mayHave);
      if (isHidden || isShared || !isAtOwnTime) onGuess();
      return isHidden;
    };
  };
  return { fromMs: sampleMs, of };
}

/** Returns a series' labels without those that federation adds. The result is empty for another tenant's series. */
function storedLabels(shown: Labels, tenant: string): Labels {
  if (labelValue(shown, TENANT_LABEL) !== tenant) return [];
  const stored = (name: string): string =>
    FEDERATED_LABEL.test(name) ? name.replace("original_", "") : name;
  return shown
    .filter(({ name }) => name !== TENANT_LABEL)
    .map(({ name, value }) => ({ name: stored(name), value }))
    .sort((a, b) => compareText(a.name, b.name));
}
