import type { FileSystem } from "../../src/base/file-system.ts";
import type { CutThread } from "../../src/ingester/cut-thread.ts";
import { writeRepairedBlock } from "../../src/replication/repair/write-repaired-block.ts";
import { writeCut } from "../../src/tsdb/cut/write-cut.ts";

/** Writes blocks in the test's own thread, which alone sees a disk in memory. */
export function cutHere(files: FileSystem): CutThread {
  return {
    writeCut: (job) => writeCut(job, files),
    writeRepairedBlock: (job) => writeRepairedBlock(job, files),
    close: async () => undefined,
  };
}
