/** Sends the alerts of all tenants to their Alertmanagers. */
import { LRUCache } from "lru-cache";
import { errorMessage } from "../../base/errors.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import type { Alertmanagers } from "../../query/rules-service.ts";
import { AlertmanagerClient } from "./client.ts";
import { targetsOf } from "./config.ts";
import { Discovery, urlOf } from "./discovery.ts";
import { newNotifierMetrics } from "./metrics.ts";
import { type SharedParts, TenantNotifier } from "./tenant-notifier.ts";
import type { Notification, Notifier, NotifierDependencies, NotifierOptions } from "./types.ts";

const CLIENTS_MAX = 4096;

export class AlertNotifier implements Notifier {
  readonly #dependencies: NotifierDependencies;
  readonly #shared: SharedParts;
  readonly #tenants = new Map<string, TenantNotifier>();
  /** The latest `removeTenant` of each tenant that has not sent since. */
  readonly #removals = new Map<string, Promise<void>>();
  #isStopped = false;

  constructor(options: NotifierOptions, dependencies: NotifierDependencies) {
    const { clock, random, logger, registry, memory = new ProcessMemory() } = dependencies;
    this.#dependencies = dependencies;
    // Tenants with the same settings share an OAuth2 token.
    const clients = new LRUCache<string, AlertmanagerClient>({ max: CLIENTS_MAX });
    this.#shared = {
      clock,
      random,
      logger,
      options,
      memory,
      metrics: newNotifierMetrics(registry),
      discovery: new Discovery(dependencies),
      clientFor(config) {
        const key = JSON.stringify(config);
        const client = clients.get(key) ?? new AlertmanagerClient(config, dependencies);
        clients.set(key, client);
        return client;
      },
    };
  }

  send(tenant: string, alerts: readonly Notification[], withdrawn?: AbortSignal): void {
    if (alerts.length === 0) return;
    if (this.#isStopped) {
      const fields = { tenant, reason: "shutdown", alerts: alerts.length };
      this.#shared.logger.warn(fields, "dropped alert notifications");
      return;
    }
    const notifier = this.#tenants.get(tenant) ?? new TenantNotifier(tenant, this.#shared);
    this.#tenants.set(tenant, notifier);
    this.#removals.delete(tenant);
    notifier.send(alerts, this.#shared.options.tenantConfig(tenant), withdrawn);
  }

  async alertmanagers(tenant: string): Promise<Alertmanagers> {
    const { options, discovery } = this.#shared;
    const warnings: string[] = [];
    const targets = targetsOf(options.tenantConfig(tenant).alertmanagerUrl);
    const found = await Promise.all(
      targets.map(async (target) => {
        if (target.lookup === undefined) return [urlOf(target, target)];
        return await discovery.urls(target, options.refreshIntervalMs).catch((error: unknown) => {
          warnings.push(
            `cannot look up the Alertmanagers of ${target.host}: ${errorMessage(error)}`,
          );
          return [];
        });
      }),
    );
    return { urls: found.flat(), warnings };
  }

  async removeTenant(tenant: string): Promise<void> {
    const notifier = this.#tenants.get(tenant);
    if (notifier === undefined) return;
    const drained = notifier.drain();
    this.#removals.set(tenant, drained);
    await drained;
    if (this.#removals.get(tenant) !== drained) return;
    this.#removals.delete(tenant);
    this.#tenants.delete(tenant);
    notifier.close();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#tenants.keys()].map((tenant) => this.removeTenant(tenant)));
    await this.#dependencies.http.close();
  }
}
