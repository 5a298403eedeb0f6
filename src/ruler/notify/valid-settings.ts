/** Each tenant's last valid Alertmanager settings, so that a typo in an override drops no alert. */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { sparseLru } from "../../base/sparse-lru.ts";
import { notifierConfigProblems } from "./config.ts";
import type { NotifierOptions, TenantNotifierConfig } from "./types.ts";

const TENANTS_MAX = 100_000;
/** A tenant has no rules for a moment while its only group is replaced. */
const KEPT_MS = 10 * 60_000;

export interface Settings {
  /** The same object until they change. Undefined: none have been valid. */
  readonly valid: TenantNotifierConfig | undefined;
  /** Of the present ones. */
  readonly problems: readonly string[];
}

export class ValidSettings {
  readonly #configOf: NotifierOptions["tenantConfig"];
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #tenants = sparseLru<
    Settings & { readonly json: string; keptUntilMs?: number | undefined }
  >(TENANTS_MAX);

  constructor(configOf: NotifierOptions["tenantConfig"], logger: Logger, clock: Clock) {
    this.#clock = clock;
    this.#configOf = configOf;
    this.#logger = logger;
  }

  /** Nobody follows the changes of a tenant without rules, so its settings go out of date. */
  forgetLater(tenant: string): void {
    const known = this.#tenants.get(tenant);
    if (known !== undefined) known.keptUntilMs ??= this.#clock.monotonicMs() + KEPT_MS;
  }

  /** `remembers`: false for a tenant that may have no rules, whose changes nobody follows. */
  of(tenant: string, remembers = true): Settings {
    const config = this.#configOf(tenant);
    const json = JSON.stringify(config);
    if ((this.#tenants.get(tenant)?.keptUntilMs ?? Infinity) < this.#clock.monotonicMs())
      this.#tenants.delete(tenant);
    const known = this.#tenants.get(tenant);
    if (known !== undefined && remembers) known.keptUntilMs = undefined;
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
    if (isKept) this.#tenants.set(tenant, { ...settings, keptUntilMs: known?.keptUntilMs });
    return settings;
  }
}
