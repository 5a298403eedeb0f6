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

  forget(tenant: string): void {
    this.#tenants.delete(tenant);
  }

  /** `remembers`: false for a tenant that may have no rules, whose changes nobody follows. */
  of(tenant: string, remembers = true): Settings {
    const config = this.#configOf(tenant);
    const json = JSON.stringify(config);
    const known = this.#tenants.get(tenant);
    if (known?.json === json) return known;
    const problems = notifierConfigProblems(config);
    const isKept = remembers || known !== undefined;
    if (problems.length > 0 && isKept) {
      this.#logger.error(
        { tenant, problems },
        "invalid Alertmanager settings; earlier ones, if any, stay in use",
      );
    }
    const settings = { json, problems, valid: problems.length > 0 ? known?.valid : config };
    if (isKept) this.#tenants.set(tenant, settings);
    return settings;
  }
}
