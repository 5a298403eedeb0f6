import { OpError } from "../base/errors.ts";
import type {
  RepairedBlockJob,
  WriteRepairedBlock,
} from "../replication/repair/write-repaired-block.ts";
import { transferList } from "../storage/encoded-series.ts";
import { openWorkerPool } from "../sys/worker-pool.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import type { CutBlockMeta, CutJob } from "../tsdb/cut/write-cut.ts";
import type { WriteCut } from "./block-cutter.ts";
import type { CutResult } from "./cut-worker.ts";

/** Who writes the blocks of cuts (src/tsdb/cut/write-cut.ts). */
export interface CutThread {
  /** The columns of the cut may be empty afterwards: they move to the thread. */
  readonly writeCut: WriteCut;
  readonly writeRepairedBlock: WriteRepairedBlock;
  close(): Promise<void>;
}

/** Memory of a large cut goes with its thread. */
const IDLE_MS = 10_000;
/** Tenants are cut one after the other. */
const QUEUE_MAX = 16;

/** A thread on the machine's disk, which exists as long as there is something to write. */
export function openCutThread(): CutThread {
  const pool = openWorkerPool({
    file: new URL("./cut-worker.ts", import.meta.url),
    threads: 1,
    queueMax: QUEUE_MAX,
    idleMs: IDLE_MS,
  });
  const run = async (
    job: CutJob | RepairedBlockJob,
    buffers: ArrayBuffer[],
  ): Promise<BlockMeta[]> => {
    // Never aborted: a shutdown waits for it.
    const { signal } = new AbortController();
    const result = (await pool.run(job, buffers, signal)) as CutResult;
    if (Array.isArray(result)) return result;
    throw new OpError(result.code, result.message, result.data);
  };
  return {
    writeCut: async (job) => (await run(job, buffersOf(job))) as CutBlockMeta[],
    writeRepairedBlock: async (job) =>
      (await run(job, job.sets.flatMap(transferList)))[0] as BlockMeta,
    close: () => pool.close(),
  };
}

/** The columns of a slice share a buffer. */
function buffersOf({ cut }: CutJob): ArrayBuffer[] {
  const views = [...cut.series.map(({ ids }) => ids), ...cut.pairs];
  return views.map(({ buffer }) => buffer as ArrayBuffer);
}
