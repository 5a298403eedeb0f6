/**
 * One Muninn process without the process: everything built, started and stopped, on the machine it is given. Tests
 * run several of them side by side.
 */

import type { Registry } from "prom-client";
import { minOf } from "../base/arrays.ts";
import type { Config } from "../config/config.ts";
import { keptSinceMs } from "../model/retention.ts";
import type { Overview } from "../process/context.ts";
import type { Machine } from "../process/machine.ts";
import { absentDisksWarning } from "../replication/absent-disks.ts";
import { missingBlocksText } from "../replication/coverage.ts";
import { BUILD } from "../sys/build.ts";
import type { Readiness, ServiceView, TenantView } from "../ui/views.ts";
import { withCacheSizes } from "./cache-sizes.ts";
import { logMetrics, newRegistry } from "./metrics.ts";
import { type BuiltModule, buildModules, inOrderOfNeed, type Module } from "./module.ts";
import { TARGETS } from "./modules.ts";
import type { Parts } from "./parts.ts";
import { requestResources } from "./request-resources.ts";

export class App implements Overview {
  readonly registry: Registry;
  readonly parts: Partial<Parts>;
  readonly #machine: Machine;
  readonly #built: readonly BuiltModule[];
  readonly #warnings: readonly string[];
  #stopping = false;

  /**
   * `modules`: from `loadModules`.
   * `warnings`: of the configuration, for the status page and /ready; the log has them already. `explicit`: YAML paths of
   * the options that the operator has set.
   */
  constructor(
    modules: readonly Module<Parts>[],
    config: Config,
    machine: Machine,
    warnings: readonly string[] = [],
    explicit: ReadonlySet<string> = new Set(),
  ) {
    // With only Mimir's idle targets (-target=alertmanager) the process still answers probes and scrapes.
    const wanted = [
      ...config.target
        .flatMap((target) => TARGETS[target])
        .filter((name) => name !== "rulerApi" || config.ruler.enabled),
      ...(isOwnGateway(config) ? (["storeGateway"] as const) : []),
      "pages",
      "traffic",
    ] as const;
    this.#warnings = warnings;
    this.#machine = machine;
    this.registry = newRegistry(BUILD, config.target.join(","));
    logMetrics(this.registry, machine.lostLogLines);
    const { built, parts } = buildModules(inOrderOfNeed(modules, wanted), {
      config: withCacheSizes(config, explicit, machine.memoryBytes),
      explicit,
      machine: { ...machine, ...requestResources(config, machine, this.registry) },
      registry: this.registry,
      overview: this,
    });
    this.#built = built;
    this.parts = parts;
  }

  /** Returns early, without an error, if `stop` is called meanwhile. A failure leaves what had started running: call `stop`. */
  async start(): Promise<void> {
    for (const { service } of this.#built) {
      if (this.#stopping) return;
      await service.start();
    }
  }

  /**
   * Stops what runs, in reverse, and discards what never ran; a part that is still starting is left alone: it has
   * acknowledged nothing. One that fails to stop does not keep the others from it. The first failure is thrown at the end.
   */
  async stop(): Promise<void> {
    this.#stopping = true;
    const failures: unknown[] = [];
    for (const { service, discard } of this.#built.toReversed()) {
      try {
        if (service.state === "running") await service.stop();
        else if (service.state === "new") await discard();
      } catch (error) {
        failures.push(error);
        this.#machine.logger.error({ service: service.name, err: error }, "service failed to stop");
      }
    }
    if (failures.length > 0) throw failures[0];
    await this.parts.ingester?.lifecycler.checkFlush();
  }

  /** Reads now what is otherwise polled. A file that cannot be used is reported as by a poll, and its last version stays. */
  async reload(): Promise<void> {
    if (this.#stopping) return;
    const { limits, http, ruler } = this.parts;
    this.#machine.logger.info(
      {},
      "reloading the runtime configuration, credentials, certificates and rules; a change of -config.file or of flags needs a restart",
    );
    await Promise.all([limits?.reloadOnRequest(), http?.files.reload()]);
    ruler?.reload();
  }

  readonly services = (): readonly ServiceView[] =>
    this.#built.map(({ service: { name, state, failure } }) => ({ name, state, failure }));

  readonly readiness = (): Readiness => {
    const reasons = this.#built
      .filter(({ service }) => service.state !== "running")
      .map((module) => describe(module));
    const { cluster, ingester, queriers, sidecar } = this.parts;
    // A process that also takes pushes or queries stays in service for them.
    const refusal = (ingester ?? queriers) === undefined ? sidecar?.refusal : undefined;
    for (const unready of [
      cluster?.refusal,
      ingester?.lifecycler.unready,
      queriers?.unready,
      refusal,
    ]) {
      if (unready !== undefined) reasons.push(unready);
    }
    if (this.#stopping) reasons.unshift("the process is shutting down");
    return { isReady: reasons.length === 0, reasons };
  };

  readonly notices = (): readonly string[] => {
    const { bucket, bucketGate, ingester, http, rings, limits } = this.parts;
    // No tenant is named "", so it has the general limits.
    const tenants = ["", ...(limits?.tenants.keys() ?? [])];
    const nowMs = this.#machine.clock.nowMs();
    const minTimeMs = minOf(
      tenants.map((one) => (limits ? keptSinceMs(limits, one, nowMs) : -Infinity)),
    );
    const blocked = ingester?.ingester.status.blocked;
    return [
      ...this.#warnings,
      ...(this.parts.sidecar?.notices ?? []),
      ...(this.parts.ruler?.notices ?? []),
      ...(this.parts.rulerRing?.clock.notices ?? []),
      ...(http?.files.failures ?? []),
      ...[
        bucket?.notice,
        bucketGate?.mismatch,
        rings && missingBlocksText(rings.ingester.view.members, { minTimeMs }),
        rings && absentDisksWarning(rings.ingester.view.members, minTimeMs),
      ].filter((text) => text !== undefined),
      ...(blocked === undefined ? [] : [`pushes are rejected: ${blocked}`]),
    ];
  };

  readonly tenants = async (): Promise<readonly TenantView[]> => {
    const { ingester } = this.parts;
    return ((await ingester?.ingester.status.tenantsInSlices()) ?? []).map((status) => ({
      tenant: status.tenant,
      seriesCount: status.seriesCount,
      samplesCount: status.storedSamples,
      minTimeMs: status.minTimeMs,
      maxTimeMs: status.maxTimeMs,
      memoryBytes: status.memoryBytes,
    }));
  };

  readonly whyStarting = (): string => {
    const cause = this.#built.find(({ service }) => ["starting", "failed"].includes(service.state));
    return cause === undefined ? "the process is starting" : describe(cause);
  };
}

/** A querier beside a sidecar, with no cluster to join, would have nobody to read the uploaded blocks. */
function isOwnGateway({ target, memberlist }: Config): boolean {
  return (
    target.includes("sidecar") && target.includes("querier") && memberlist.joinMembers.length === 0
  );
}

/** "ingester is starting: replaying WAL: segment 3 of 7, 41 %". */
function describe({ service, progress }: BuiltModule): string {
  const { name, state, failure } = service;
  if (state === "failed") return `${name} has failed: ${failure ?? ""}`;
  const details = state === "starting" ? progress() : undefined;
  return `${name} is ${state === "new" ? "waiting to start" : state}${details === undefined ? "" : `: ${details}`}`;
}
