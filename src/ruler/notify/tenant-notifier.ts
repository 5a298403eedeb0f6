/** One tenant's Alertmanagers, following the tenant's current settings. */
import type { ProcessMemory } from "../../base/process-memory.ts";
import { compileRelabel } from "../../model/relabel.ts";
import { Claim } from "../memory.ts";
import type { AlertmanagerClient } from "./client.ts";
import { placeOf, targetsOf } from "./config.ts";
import { Destination, distinct } from "./destination.ts";
import type { Discovery } from "./discovery.ts";
import { encodeAlert, type Labelling } from "./payload.ts";
import type { DropReason } from "./queue.ts";
import type { SenderContext } from "./sender.ts";
import type { AlertmanagerClientConfig, Notification, TenantNotifierConfig } from "./types.ts";

export interface SharedParts
  extends Pick<SenderContext, "clock" | "random" | "logger" | "options" | "metrics"> {
  readonly memory: ProcessMemory;
  readonly discovery: Discovery;
  readonly clientFor: (config: AlertmanagerClientConfig) => AlertmanagerClient;
}

const DROP_LOG_INTERVAL_MS = 60_000;
const LINK_LENGTH_COVERED = 2_000;

export class TenantNotifier {
  readonly #shared: SharedParts;
  readonly #context: Omit<SenderContext, "client">;
  readonly #user: { readonly user: string };
  readonly #claim: Claim;
  /** By the JSON of their targets. */
  readonly #destinations = new Map<string, Destination>();
  readonly #onEmpty = new Set<() => void>();
  readonly #dropLoggedAtMs = new Map<DropReason, number>();
  #config: TenantNotifierConfig | undefined;
  #configJson = "";
  #labelling: Labelling | undefined;

  constructor(tenant: string, shared: SharedParts) {
    this.#shared = shared;
    this.#claim = new Claim(shared.memory, "alerts", tenant);
    this.#user = { user: tenant };
    this.#context = {
      ...shared,
      tenant,
      logger: shared.logger.child({ tenant }),
      onDrop: (reason, count) => this.#dropped(reason, count),
      onProgress: () => this.#progress(),
    };
    shared.metrics.dropped.inc(this.#user, 0);
    shared.metrics.queueCapacity.set(this.#user, shared.options.queueCapacity);
  }

  send(
    alerts: readonly Notification[],
    config: TenantNotifierConfig,
    withdrawn: AbortSignal | undefined,
  ): void {
    const { clock } = this.#context;
    const json = JSON.stringify(config);
    if (json !== this.#configJson) this.#configure(config);
    this.#configJson = json;
    const labelling = this.#labelling;
    if (labelling !== undefined && this.#destinations.size > 0 && this.#hasRoomFor(alerts)) {
      const now = { wallMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
      const encoded = alerts
        .flatMap((alert) => encodeAlert(alert, labelling, now) ?? [])
        .map((alert) => ({ ...alert, withdrawn }));
      for (const destination of this.#destinations.values()) destination.add(encoded);
    }
    this.#progress();
  }

  /** A rule's memory covers its notifications, except for a long link, of which each has a copy. */
  #hasRoomFor(alerts: readonly Notification[]): boolean {
    const excess = ({ generatorUrl }: Notification): number =>
      Math.max(0, generatorUrl.length - LINK_LENGTH_COVERED);
    const bytes = alerts.reduce((sum, alert) => sum + excess(alert), 0);
    if (this.#claim.tryAdd(bytes, this.#claim.bytes + bytes)) return true;
    this.#dropped("no-memory", alerts.length);
    return false;
  }

  /** Resolves when the queues are empty, or after the drain timeout. */
  drain(): Promise<void> {
    const { clock, options } = this.#context;
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#onEmpty.delete(finish);
        resolve();
      };
      const timer = clock.after(options.drainTimeoutMs, finish);
      this.#onEmpty.add(finish);
      for (const destination of this.#destinations.values()) destination.sendNow();
      this.#progress();
    });
  }

  close(): void {
    const left = [...this.#destinations.values()].flatMap((destination) => destination.close());
    this.#destinations.clear();
    this.#dropped("shutdown", distinct(left).length);
    this.#progress();
    const { dropped, latencySeconds, queueLength, queueCapacity, discovered } =
      this.#shared.metrics;
    for (const metric of [dropped, latencySeconds, queueLength, queueCapacity, discovered]) {
      metric.remove(this.#user);
    }
  }

  #configure(config: TenantNotifierConfig): void {
    this.#config = config;
    const { logger, options, tenant } = this.#context;
    this.#labelling = {
      externalLabels: config.externalLabels,
      relabel: compileRelabel(config.alertRelabelConfigs, config.nameValidationScheme),
      tenantLabel: options.tenantLabel ? { name: options.tenantLabel, value: tenant } : undefined,
    };
    const targets = new Map(
      targetsOf(config.alertmanagerUrl).map((one) => [JSON.stringify(one), one]),
    );
    if (targets.size === 0) logger.info({}, "alerts are not sent: alertmanager_url is not set");
    const removed = [...this.#destinations].filter(([key]) => !targets.has(key));
    const left = distinct(removed.flatMap(([, destination]) => destination.close()));
    for (const [key] of removed) this.#destinations.delete(key);
    const added = [...targets].filter(([key]) => !this.#destinations.has(key));
    for (const [key, target] of added) {
      const client = (): AlertmanagerClient => {
        const latest = this.#config ?? config;
        return this.#shared.clientFor(latest.clientAt?.[placeOf(target)] ?? latest.client);
      };
      const context = { ...this.#context, client };
      const destination = new Destination(target, this.#shared.discovery, context);
      this.#destinations.set(key, destination);
      destination.add(left);
    }
    if (added.length === 0) this.#dropped("no-alertmanager", left.length);
  }

  #progress(): void {
    let [length, bytes, alertmanagers] = [0, 0, 0];
    for (const destination of this.#destinations.values()) {
      length = Math.max(length, destination.length);
      bytes = Math.max(bytes, destination.memoryBytes);
      alertmanagers += destination.alertmanagers;
    }
    this.#claim.set(bytes);
    this.#shared.metrics.queueLength.set(this.#user, length);
    this.#shared.metrics.discovered.set(this.#user, alertmanagers);
    if (length === 0) for (const finish of this.#onEmpty) finish();
  }

  #dropped(reason: DropReason, count: number): void {
    if (count === 0) return;
    const { clock, logger, metrics } = this.#context;
    metrics.dropped.inc(this.#user, count);
    const nowMs = clock.monotonicMs();
    const loggedAtMs = this.#dropLoggedAtMs.get(reason);
    if (loggedAtMs !== undefined && nowMs - loggedAtMs < DROP_LOG_INTERVAL_MS) return;
    this.#dropLoggedAtMs.set(reason, nowMs);
    logger.warn({ reason, alerts: count }, "dropped alert notifications");
  }
}
