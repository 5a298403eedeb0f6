/** What the parts of a process share: time on the main thread, and the account of memory with the budgets of requests. */
import type { Registry } from "prom-client";
import { MemoryBudget } from "../base/memory-budget.ts";
import { TimeSlicer } from "../base/time-slicer.ts";
import type { Config } from "../config/config.ts";
import type { Machine } from "../process/machine.ts";
import { budgetMetrics } from "./metrics.ts";
import { processMemory } from "./process-memory.ts";

/** Queries cannot take this part, so they never hold up a push. */
const BODIES_PART = 1 / 4;
/** For the reads of other processes' queries. */
const PEERS_PART = 1 / 4;
/** For results that the query frontend has yet to join. */
const SPLITS_PART = 1 / 8;
const QUERIES_PART = 1 - BODIES_PART - PEERS_PART - SPLITS_PART;

export function requestResources(
  { server }: Config,
  { clock, memoryBytes = Infinity }: Machine,
  registry: Registry,
): Required<Pick<Machine, "slicer" | "bodyBudget" | "decodedBudget" | "memory">> {
  const memory = processMemory(memoryBytes, registry);
  const partOf = (part: number) => (): number =>
    Math.floor((server.requestMemoryBudgetBytes || memory.requestBytes) * part);
  const aloneBytesMax = partOf(1 - BODIES_PART);
  const budgets = {
    splits: new MemoryBudget({ limitBytes: partOf(SPLITS_PART), aloneBytesMax, clock }),
    queries: new MemoryBudget({ limitBytes: partOf(QUERIES_PART), aloneBytesMax, clock }),
    peers: new MemoryBudget({ limitBytes: partOf(PEERS_PART), aloneBytesMax }),
    bodies: new MemoryBudget({ limitBytes: partOf(BODIES_PART), admitsOversized: true }),
    decoded: new MemoryBudget({ limitBytes: partOf(BODIES_PART), admitsOversized: true }),
  };
  for (const budget of Object.values(budgets)) memory.watchRequests(budget);
  budgetMetrics(registry, budgets);
  return {
    slicer: new TimeSlicer(clock, budgets),
    bodyBudget: budgets.bodies,
    decodedBudget: budgets.decoded,
    memory,
  };
}
