/** What the thread that writes blocks runs. */

import { OpError } from "../base/errors.ts";
import {
  type RepairedBlockJob,
  writeRepairedBlock,
} from "../replication/repair/write-repaired-block.ts";
import { JobFileSystem, spareMemory } from "../sys/job-memory.ts";
import { moveThreadToBackground } from "../sys/thread-priority.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { type CutJob, writeCut } from "../tsdb/cut/write-cut.ts";

// Pushes and queries go first.
moveThreadToBackground();

const files = new JobFileSystem();
const spare = spareMemory();
// A cut never gives up, since it frees memory. While that is short, asking for it collects garbage sooner.
files.onUse = () => void spare.bytes();

/** An OpError comes back as data: thrown, it would lose its code between the threads. */
export type CutResult = BlockMeta[] | Pick<OpError, "code" | "message" | "data">;

export default async function run(job: CutJob | RepairedBlockJob): Promise<CutResult> {
  try {
    return "cut" in job ? await writeCut(job, files) : [await writeRepairedBlock(job, files)];
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    const { code, message, data } = error as OpError;
    return { code, message, data };
  } finally {
    files.release();
  }
}
