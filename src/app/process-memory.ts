/** The account of memory, with what the program itself takes, and its metrics. */
import { Gauge, type Registry } from "prom-client";
import { ProcessMemory } from "../base/process-memory.ts";

/** Node with the program loaded, without the files that the system can drop. */
const RUNTIME_BYTES = 80 * 2 ** 20;
/** Of the limit: V8's young generations and the number of query threads grow with it. */
const RUNTIME_SHARE = 1 / 32;

export function processMemory(limitBytes: number, registry: Registry): ProcessMemory {
  const memory = new ProcessMemory(limitBytes);
  if (limitBytes < Infinity) memory.hold("runtime").set(RUNTIME_BYTES + RUNTIME_SHARE * limitBytes);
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
  }).set(limitBytes);
  return memory;
}
