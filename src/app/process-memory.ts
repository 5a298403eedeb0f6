/** The account of memory, with what the program itself takes, and its metrics. */
import type { Registry } from "prom-client";
import { ProcessMemory } from "../base/process-memory.ts";
import { memoryMetrics } from "./metrics.ts";

/** Node with the program loaded, without the files that the system can drop. */
const RUNTIME_BYTES = 80 * 2 ** 20;
/** Of the limit: V8's young generations and the number of query threads grow with it. */
const RUNTIME_SHARE = 1 / 32;

export function processMemory(limitBytes: number, registry: Registry): ProcessMemory {
  const memory = new ProcessMemory(limitBytes);
  if (limitBytes < Infinity) memory.hold("runtime").set(RUNTIME_BYTES + RUNTIME_SHARE * limitBytes);
  memoryMetrics(registry, memory);
  return memory;
}
