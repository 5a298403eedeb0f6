import type { HeadExports } from "./head-exports.ts";
import type { HeadMemory } from "./head-memory.ts";

/** See SeriesBatch. */
export interface FailoverOptions {
  readonly isFailover?: boolean | undefined;
  readonly replicaHashes?: Uint16Array | undefined;
  readonly intervalsMs?: Uint16Array | undefined;
}

const NONE = new Uint16Array(0);

/** For the next append (assembly/head/failover.ts). */
export function setFailover(
  kernel: HeadExports,
  memory: HeadMemory,
  { isFailover, replicaHashes = NONE, intervalsMs = NONE }: FailoverOptions,
): void {
  const at = kernel.setFailover(isFailover ? 1 : 0, replicaHashes.length, intervalsMs.length) >>> 0;
  if (at === 0) return;
  const columns = new Uint16Array(memory.bytes.buffer, at);
  columns.set(replicaHashes);
  columns.set(intervalsMs, replicaHashes.length);
}
