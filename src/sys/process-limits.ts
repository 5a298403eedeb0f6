/** What the operating system allows this process. Read from /proc; elsewhere the usual values are assumed. */
import { readFileSync } from "node:fs";
import { totalmem } from "node:os";

/** V8 reserves this much address space for each WebAssembly memory, however small. */
const MEMORY_RESERVATION_BYTES = 8 * 2 ** 30;
/** Two for the memory, and a share of those of the heap. */
const MAPPINGS_PER_MEMORY = 3;
/** The program cannot run with fewer, so Node must be running without the reservations. */
const RESERVATIONS_MIN = 8;

type ReadText = (path: string) => string;

function readProc(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

function softLimit(name: string, read: ReadText): number | undefined {
  const value = new RegExp(`^Max ${name} +(\\d+)`, "m").exec(read("/proc/self/limits"))?.[1];
  return value === undefined ? undefined : Number(value);
}

/** The limit of the cgroup (v1 or v2), or else the machine's memory. */
export function memoryBytes(): number {
  return Math.min(process.constrainedMemory() || Infinity, totalmem());
}

/** What counts against that limit and cannot be taken back, unlike the pages of files. */
export function anonymousBytes(read: ReadText = readProc): number {
  const status = read("/proc/self/status");
  const kib = (pattern: RegExp): number => Number(pattern.exec(status)?.[1] ?? 0);
  return 1024 * (kib(/^RssAnon:\s*(\d+)/m) + kib(/^VmPTE:\s*(\d+)/m));
}

export function openFilesMax(read: ReadText = readProc): number {
  return softLimit("open files", read) ?? 1024;
}

/** How many WebAssembly instances fit, over all threads. Computed, because a failing allocation blocks for seconds. */
export function wasmInstancesMax(read: ReadText = readProc): number {
  // The stack lies at the top of the address space, which has only 39 bits on some ARM kernels.
  const stack = /^([0-9a-f]+)-.*\[stack\]$/m.exec(read("/proc/self/maps"))?.[1];
  const bits = stack === undefined ? 47 : Math.ceil(Math.log2(Number.parseInt(stack, 16)));
  const spaceBytes = Math.min(2 ** bits, softLimit("address space", read) ?? Infinity);
  const bySpace = spaceBytes / MEMORY_RESERVATION_BYTES;
  const byMappings = (Number(read("/proc/sys/vm/max_map_count")) || 65_530) / MAPPINGS_PER_MEMORY;
  return Math.floor(Math.min(bySpace < RESERVATIONS_MIN ? Infinity : bySpace, byMappings));
}
