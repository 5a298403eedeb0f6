/** Prometheus' `status/runtimeinfo`. */
import { resolve } from "node:path";
import type { FastifyInstance } from "fastify";
import { formatDuration } from "../base/duration.ts";
import type { Overrides } from "../config/overrides.ts";
import { OPERATOR } from "../http/access.ts";
import type { Context } from "../process/context.ts";

export function registerRuntimeInfo(
  app: FastifyInstance,
  { config, machine, registry }: Context,
  overrides: Pick<Overrides, "status">,
): void {
  const startedAtMs = machine.clock.nowMs();
  const retentionMs = config.limits.compactorBlocksRetentionPeriodMs;
  const iso = (timeMs: number): string => new Date(timeMs).toISOString();
  const handle = async (): Promise<object> => {
    const { lastReloadSuccessful, loadedAtMs } = overrides.status();
    const corruptions = registry.getSingleMetric("cortex_ingester_tsdb_wal_corruptions_total");
    const data = {
      startTime: iso(startedAtMs),
      CWD: resolve("."),
      hostname: machine.hostName,
      serverTime: iso(machine.clock.nowMs()),
      reloadConfigSuccess: lastReloadSuccessful,
      lastConfigTime: iso(loadedAtMs ?? startedAtMs),
      corruptionCount: (await corruptions?.get())?.values[0]?.value ?? 0,
      // There is no Go runtime, but clients expect the fields.
      goroutineCount: 0,
      GOMAXPROCS: 0,
      GOMEMLIMIT: 0,
      GOGC: "",
      GODEBUG: "",
      storageRetention: retentionMs === 0 ? "" : formatDuration(retentionMs),
    };
    return { status: "success", data };
  };
  for (const prefix of new Set(["", config.server.prometheusHttpPrefix])) {
    app.get(`${prefix}/api/v1/status/runtimeinfo`, OPERATOR, handle);
  }
}
