/** Each tenant's last valid Alertmanager settings, so that a typo in an override drops no alert. */
import type { Logger } from "../../base/logger.ts";
import { sparseLru } from "../../base/sparse-lru.ts";
import { notifierConfigProblems } from "./config.ts";
import type { NotifierOptions, TenantNotifierConfig } from "./types.ts";

const TENANTS_MAX = 100_000;

export interface Settings {
  /** The same object until they change. Undefined: none have been valid. */
  readonly valid: TenantNotifierConfig | undefined;
  /** Of the present ones. */
  readonly problems: readonly string[];
}

export class ValidSettings {
  readonly #configOf: NotifierOptions["tenantConfig"];
  readonly #logger: Logger;
  readonly #tenants = sparseLru<Settings & { readonly json: string }>(TENANTS_MAX);

  constructor(configOf: NotifierOptions["tenantConfig"], logger: Logger) {
    this.#configOf = configOf;
    this.#logger = logger;
  }

  of(tenant: string): Settings {
    const config = this.#configOf(tenant);
    const json = JSON.stringify(config);
    const known = this.#tenants.get(tenant);
    if (known?.json === json) return known;
    const problems = notifierConfigProblems(config);
    if (problems.length > 0) {
      this.#logger.error(
        { tenant, problems },
        "invalid Alertmanager settings; earlier ones, if any, stay in use",
      );
    }
    const settings = { json, problems, valid: problems.length > 0 ? known?.valid : config };
    this.#tenants.set(tenant, settings);
    return settings;
  }
}
