/** Metrics of the process as such. Those of the components are made by the components. */

import { Counter, collectDefaultMetrics, Gauge, Registry } from "prom-client";
import type { MemoryBudget } from "../base/memory-budget.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { BuildView } from "../ui/views.ts";

/** Sampling the event loop's lag every 10 ms, the default, would be most of an idle process's wake-ups. */
const LAG_PERIOD_MS = 100;

/** Every App has a registry of its own: two of them can live in one process. */
export function newRegistry(build: BuildView, target: string): Registry {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: LAG_PERIOD_MS });
  for (const statistic of ["min", "max", "mean", "p50", "p90", "p99"]) {
    subtractPeriod(registry.getSingleMetric(`nodejs_eventloop_lag_${statistic}_seconds`) as Gauge);
  }
  new Gauge({
    name: "cortex_build_info",
    help: "1 for the build of this process.",
    labelNames: ["version", "revision", "branch", "nodeversion", "target"],
    registers: [registry],
  }).set(
    {
      version: build.version,
      revision: build.revision,
      branch: "",
      nodeversion: process.version,
      target,
    },
    1,
  );
  return registry;
}

/** prom-client reports the whole time between two samples as lag. */
function subtractPeriod(gauge: Gauge): void {
  const set = gauge.set.bind(gauge);
  gauge.set = (_labels: unknown, seconds?: unknown): void =>
    set(Math.max(0, Number(seconds) - LAG_PERIOD_MS / 1000));
}

export function logMetrics(registry: Registry, lostLines = (): number => 0): void {
  new Counter({
    name: "muninn_log_lines_lost_total",
    help: "Log lines that could not be written: the disk was full, or the reader had gone or stalled.",
    registers: [registry],
    collect() {
      this.reset();
      this.inc(lostLines());
    },
  });
}

export function budgetMetrics(
  registry: Registry,
  budgets: Readonly<Record<string, MemoryBudget>>,
): void {
  const gauge = (name: string, help: string, of: (budget: MemoryBudget) => number): Gauge =>
    new Gauge({
      name,
      help,
      labelNames: ["use"],
      registers: [registry],
      collect() {
        for (const [use, budget] of Object.entries(budgets)) this.set({ use }, of(budget));
      },
    });
  gauge(
    "muninn_request_memory_bytes",
    "Memory that requests hold of the budget, for `queries`, for the results of their `splits`, for the reads of `peers`, for request `bodies` and for pushes as `decoded`.",
    ({ usedBytes }) => usedBytes,
  );
  gauge(
    "muninn_request_memory_limit_bytes",
    "The parts of -server.request-memory-budget-bytes.",
    ({ limitBytes }) => limitBytes,
  );
  gauge(
    "muninn_request_memory_waiting_requests",
    "Requests waiting for the memory budget.",
    ({ waitingCount }) => waitingCount,
  );
}

export function memoryMetrics(registry: Registry, memory: ProcessMemory): void {
  const registers = [registry];
  new Gauge({
    name: "muninn_memory_bytes",
    help: "The account of memory, by owner. `caches` and `requests` get what the others leave. `cuts` is kept free for writing blocks.",
    labelNames: ["owner"],
    registers,
    collect() {
      for (const [owner, bytes] of Object.entries(memory.byOwner)) this.set({ owner }, bytes);
    },
  });
  new Gauge({
    name: "muninn_memory_capacity_bytes",
    help: "What all owners but `requests` may hold together. Near it, the new series of the largest tenant are refused.",
    registers,
  }).set(memory.capacityBytes);
  new Gauge({
    name: "muninn_memory_limit_bytes",
    help: "The memory limit of the container or service, or else the machine's memory.",
    registers,
  }).set(memory.limitBytes);
}
