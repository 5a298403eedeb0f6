/** What the requests of a process share: time on the main thread, and the memory budget. */
import type { Registry } from "prom-client";
import { MemoryBudget } from "../base/memory-budget.ts";
import { Turns } from "../base/turns.ts";
import type { Config } from "../config/config.ts";
import type { Machine } from "./machine.ts";
import { budgetMetrics } from "./metrics.ts";

/** The rest is for heads, caches and PromQL evaluation. */
const DEFAULT_PART = 1 / 2;
/** Queries cannot take this part, so they never hold up a push. */
const BODIES_PART = 1 / 4;

export function requestResources(
  { server }: Config,
  { clock, memoryBytes = Infinity }: Machine,
  registry: Registry,
): Required<Pick<Machine, "turns" | "bodyBudget">> {
  const totalBytes = server.requestMemoryBudgetBytes || memoryBytes * DEFAULT_PART;
  const budgets = {
    queries: new MemoryBudget({ limitBytes: Math.floor(totalBytes * (1 - BODIES_PART)) }),
    bodies: new MemoryBudget({
      limitBytes: Math.floor(totalBytes * BODIES_PART),
      admitsOversized: true,
    }),
  };
  budgetMetrics(registry, budgets);
  return { turns: new Turns(clock, budgets.queries), bodyBudget: budgets.bodies };
}
