/** A tenant's `metric_relabel_configs` and `drop_labels` as one function, compiled once for each version of its limits. */
import type { Logger } from "../base/logger.ts";
import type { Limits } from "../model/limits.ts";
import { compileRelabel, type Relabel, relabelProblems } from "../model/relabel.ts";

/** Rules can read the tenant from this label, as in Mimir. */
const TENANT_LABEL = "__meta_tenant_id";

export class Relabelling {
  readonly #logger: Logger;
  readonly #compiled = new WeakMap<Limits, Relabel>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Undefined: the tenant's series are stored as they come. */
  of(tenant: string, limits: Limits): Relabel | undefined {
    const { metricRelabelConfigs, dropLabels } = limits;
    if (metricRelabelConfigs.length + dropLabels.length === 0) return undefined;
    if (!limits.metricRelabelingEnabled) return undefined;
    const rules = this.#compiled.get(limits) ?? this.#compile(tenant, limits);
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

  /** All rules or none: without the rule before it, a `keep` could drop every series. */
  #compile(tenant: string, limits: Limits): Relabel {
    const { metricRelabelConfigs: configs, nameValidationScheme: scheme } = limits;
    const problems = relabelProblems(configs, scheme);
    if (problems.length > 0) {
      const fields = { user: tenant, err: problems.join("; ") };
      this.#logger.error(fields, "a relabel rule is invalid, so none of the tenant's is applied");
    }
    const rules = compileRelabel(problems.length > 0 ? [] : configs, scheme);
    this.#compiled.set(limits, rules);
    return rules;
  }
}
