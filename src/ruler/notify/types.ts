/** What the ruler gives to the notifier. `AlertNotifier` in notifier.ts implements `Notifier`. */

import type { Registry } from "prom-client";
import type { Clock } from "../../base/clock.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import type { Network } from "../../base/network.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";
import type { Random } from "../../base/random.ts";
import type { Labels } from "../../model/labels.ts";
import type { Limits, MetricRelabelConfig } from "../../model/limits.ts";
import type { Environment } from "../../objstore/http-options.ts";
import type { Alertmanagers } from "../../query/rules-service.ts";
import type { HttpPoster } from "../../sys/http-poster.ts";

export interface Notification {
  readonly labels: Labels;
  readonly annotations: Labels;
  readonly startsAtMs: number;
  readonly endsAtMs: number;
  /** Even if `endsAtMs`, which another ruler's clock may have set, has yet to come. */
  readonly isResolved?: true;
  readonly generatorUrl: string;
}

/** One for all tenants of a process. It has no timers or connections until the first `send`. */
export interface Notifier {
  /**
   * Queues the alerts for each of the tenant's Alertmanagers and returns at once. Once `withdrawn`
   * aborts, those that are still queued are not sent.
   */
  send(tenant: string, alerts: readonly Notification[], withdrawn?: AbortSignal): void;
  /** Whether or not the tenant has sent alerts. */
  alertmanagers(tenant: string): Promise<Alertmanagers>;
  /** The tenant has no groups here any more: drains its queues, then forgets it and its metrics. */
  removeTenant(tenant: string): Promise<void>;
  /** Drains all queues, for at most `drainTimeoutMs`. */
  stop(): Promise<void>;
}

export interface NotifierOptions {
  /** `alertmanager_refresh_interval`. */
  readonly refreshIntervalMs: number;
  /** `notification_queue_capacity`: alerts per tenant and Alertmanager. */
  readonly queueCapacity: number;
  /** `max_notification_batch_size`. */
  readonly maxBatchSize: number;
  /** `notification_timeout`: of one request. */
  readonly timeoutMs: number;
  readonly drainTimeoutMs: number;
  /** `alertmanager_tenant_label`. Absent or empty: none. */
  readonly tenantLabel?: string;
  /** Called at every `send`, so that runtime overrides apply. */
  readonly tenantConfig: (tenant: string) => TenantNotifierConfig;
}

export interface AlertmanagerSettings {
  /** Comma-separated URLs, each with an optional dns+, dnssrv+ or dnssrvnoa+. Empty: none. */
  readonly alertmanagerUrl: string;
  readonly client: AlertmanagerClientConfig;
  /** Replaces `client` for some of the URLs, by their `placeOf`. */
  readonly clientAt?: Readonly<Record<string, AlertmanagerClientConfig>>;
}

/** The configuration has checked it. */
export interface TenantNotifierConfig extends AlertmanagerSettings {
  /** Added to alerts that lack them, before relabelling. */
  readonly externalLabels: Labels;
  readonly alertRelabelConfigs: readonly MetricRelabelConfig[];
  readonly nameValidationScheme: Limits["nameValidationScheme"];
}

/** The keys of Mimir's `alertmanager_client`, and a bearer token. Absent or empty: not set. */
export interface AlertmanagerClientConfig {
  /** Default true. False: the other TLS settings are ignored. */
  readonly tlsEnabled?: boolean;
  readonly tlsCertPath?: string;
  readonly tlsKeyPath?: string;
  readonly tlsCaPath?: string;
  readonly tlsServerName?: string;
  readonly tlsInsecureSkipVerify?: boolean;
  /** Comma-separated IANA names. */
  readonly tlsCipherSuites?: string;
  /** VersionTLS10 to VersionTLS13. */
  readonly tlsMinVersion?: string;
  readonly basicAuthUsername?: string;
  readonly basicAuthPassword?: string;
  readonly bearerToken?: string;
  readonly bearerTokenFile?: string;
  readonly oauth2?: OAuth2Config;
  readonly proxyUrl?: string;
  /** Without `proxyUrl`: follow `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. */
  readonly proxyFromEnvironment?: boolean;
}

export interface OAuth2Config {
  readonly clientId?: string;
  readonly clientSecret?: string;
  readonly tokenUrl?: string;
  readonly scopes?: readonly string[];
  readonly endpointParams?: Readonly<Record<string, string>>;
}

export interface NotifierDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly dns: Pick<Network, "lookup" | "lookupService">;
  /** `new UndiciPoster()`. The notifier closes it when it stops. */
  readonly http: HttpPoster;
  /** For certificates and token files. */
  readonly fileSystem: FileSystem;
  readonly registry: Registry;
  readonly memory?: ProcessMemory | undefined;
  /** For `proxyFromEnvironment`. */
  readonly environment?: Environment | undefined;
}
