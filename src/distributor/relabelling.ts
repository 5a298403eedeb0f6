/** A tenant's `metric_relabel_configs` and `drop_labels` as one function, compiled once for each version of its limits. */
import type { Limits } from "../model/limits.ts";
import { compileRelabel, type Relabel } from "../model/relabel.ts";

/** Rules can read the tenant from this label, as in Mimir. */
const TENANT_LABEL = "__meta_tenant_id";

const FILTERS: ReadonlySet<string> = new Set(["keep", "drop", "keepequal", "dropequal"]);

export class Relabelling {
  readonly #merging = new WeakMap<Limits, readonly string[]>();
  readonly #compiled = new WeakMap<Limits, Relabel>();

  /** Undefined: the tenant's series are stored as they come. */
  of(tenant: string, limits: Limits): Relabel | undefined {
    const { metricRelabelConfigs, dropLabels } = limits;
    if (metricRelabelConfigs.length + dropLabels.length === 0) return undefined;
    if (!limits.metricRelabelingEnabled) return undefined;
    const rules = this.#compiled.get(limits) ?? this.#compile(limits);
    return (labels) => {
      if (metricRelabelConfigs.length > 0) {
        labels.set(TENANT_LABEL, tenant);
        if (!rules(labels)) return false;
        labels.delete(TENANT_LABEL);
      }
      for (const name of dropLabels) labels.delete(name);
      return true;
    };
  }

  /** Names the rules that can give two series the same labels. */
  mergingRules(limits: Limits): readonly string[] {
    return this.#merging.getOrInsertComputed(limits, mergingRules);
  }

  #compile(limits: Limits): Relabel {
    const rules = compileRelabel(limits.metricRelabelConfigs, limits.nameValidationScheme);
    this.#compiled.set(limits, rules);
    return rules;
  }
}

function mergingRules(limits: Limits): string[] {
  const { metricRelabelConfigs, dropLabels, metricRelabelingEnabled } = limits;
  if (!metricRelabelingEnabled) return [];
  const rules = metricRelabelConfigs.flatMap(({ action = "replace", target_label, regex }, at) => {
    const subject = (target_label || regex || "").slice(0, 100);
    return FILTERS.has(action)
      ? []
      : `metric_relabel_configs rule ${at + 1} (${action} ${subject})`;
  });
  return dropLabels.length === 0 ? rules : [`drop_labels [${dropLabels.join(", ")}]`, ...rules];
}
