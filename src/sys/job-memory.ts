/** Memory of the threads that write blocks. Their jobs go from one read or write to the next, so that is where it is looked after. */

import type { FileHandle, OpenOptions } from "../base/file-system.ts";
import { SpareMemory } from "../base/spare-memory.ts";
import { collectGarbage, youngGarbageCollector } from "./collect-garbage.ts";
import { NodeFileSystem } from "./node-file-system.ts";
import { anonymousBytes, memoryBytes } from "./process-limits.ts";
import { allocatedBytes } from "./thread-heap.ts";

/** V8 by itself lets 64 MB of buffers gather, or half of what is alive. */
const GARBAGE_BYTES_MAX = memoryBytes() / 24;
const TOLD_STEP_BYTES = 2 ** 20;
/** Minor collections come several times between two major ones. */
const YOUNG_FACTOR = (64 * 2 ** 20) / GARBAGE_BYTES_MAX;

/** Of this process, for the calling thread. */
export function spareMemory(): SpareMemory {
  // Buffers are freed in the background after a collection, and the next one waits for that.
  const collect = (): void => {
    collectGarbage("regular");
    collectGarbage("regular");
  };
  return new SpareMemory(memoryBytes(), { usedBytes: anonymousBytes, collect });
}

export class JobFileSystem extends NodeFileSystem {
  /** Told what the thread holds when that has changed, and how much of it is a buffer not yet read into. It may throw to end the job. */
  onUse: ((heldBytes: number, untouchedBytes: number) => void) | undefined;
  /** What it held after the last job. */
  #baseBytes = allocatedBytes();
  /** The least that it has held since the last collection. */
  #leastBytes = Infinity;
  #toldBytes = 0;
  #lastBytes = this.#baseBytes;
  readonly #noteGarbage = youngGarbageCollector();

  override async open(
    path: string,
    mode: "read" | "write",
    options?: OpenOptions,
  ): Promise<FileHandle> {
    const file = await super.open(path, mode, options);
    const [read, write] = [file.read.bind(file), file.write.bind(file)];
    file.read = async (target, offset) => {
      this.#check(target.length);
      return await read(target, offset);
    };
    file.write = async (bytes, offset) => {
      this.#check(0);
      await write(bytes, offset);
    };
    return file;
  }

  /** After a job, whose garbage would stay as long as the thread. */
  release(): void {
    if (allocatedBytes() - this.#baseBytes >= GARBAGE_BYTES_MAX / 2)
      this.#baseBytes = this.#collect();
  }

  #check(untouchedBytes: number): void {
    let bytes = allocatedBytes();
    // A major collection also discards optimised code, so most garbage should go young.
    this.#noteGarbage(YOUNG_FACTOR * Math.max(0, bytes - this.#lastBytes));
    this.#lastBytes = bytes;
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    if (bytes - this.#leastBytes >= GARBAGE_BYTES_MAX) bytes = this.#collect();
    if (Math.abs(bytes - this.#toldBytes) < TOLD_STEP_BYTES) return;
    this.#toldBytes = bytes;
    this.onUse?.(bytes, untouchedBytes);
  }

  #collect(): number {
    collectGarbage("regular");
    this.#leastBytes = allocatedBytes();
    return this.#leastBytes;
  }
}
