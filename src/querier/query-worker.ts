/** Worker thread entry point. */

import { OpError } from "../base/errors.ts";
import { freeBytes } from "../base/free-bytes.ts";
import { freeingColumns } from "../promql/engine/job-columns.ts";
import { dropPieces, isKeptInPieces, keepInPieces } from "../promql/engine/kept-arrays.ts";
import runQuery, { type QueryJob } from "../promql/engine/worker.ts";
import { xxhashLoaded } from "../promql/engine/xxhash64.ts";
import { takeDroppedKernel } from "../promql/prepared/run.ts";
import { transferList } from "../storage/encoded-series.ts";
import { collectGarbage, collectLargeGarbage } from "../sys/collect-garbage.ts";
import { saveCompiledModules } from "../sys/compile-cache.ts";
import { Moved } from "../sys/moved.ts";
import { memoryBytes } from "../sys/process-limits.ts";
import { threadCpuMs } from "../sys/thread-cpu.ts";
import { checkHeap, hasRoomFor, heapMeter } from "../sys/thread-heap.ts";
import { moveThreadToBackground } from "../sys/thread-priority.ts";
import { type ProgramJob, programJobBuffers, runProgramJob } from "./prepared/program-job.ts";
import { type ReadJob, runReadJob } from "./remote-read/read-job.ts";
import { runSeriesJob, type SeriesJob } from "./series-job.ts";
import { type MemoryLine, type ReturnedJob, ThreadMemory } from "./thread-memory.ts";

// Pushes take priority over queries.
moveThreadToBackground();
saveCompiledModules();

/** An idle thread's memory is in no budget. */
const KERNEL_BYTES_KEPT = Math.min(64 * 2 ** 20, memoryBytes() / 32);
const PROGRAM_BYTES_KEPT = KERNEL_BYTES_KEPT / 4;
const LARGE_BYTES = memoryBytes() / 64;
/** glibc maps a block of more than 32 MiB by itself, and with little memory one of 128 KiB (decision 9). */
const PIECE_BYTES = (memoryBytes() < 2 ** 30 ? 1 : 33) * 2 ** 20;

type Job = (QueryJob | ProgramJob | ReadJob | SeriesJob) & { readonly memory?: MemoryLine };

export default async function run(job: Job): Promise<unknown> {
  await xxhashLoaded;
  const result = runJob(job);
  const wasLarge = takeDroppedKernel() || isKeptInPieces();
  dropPieces();
  collectLargeGarbage();
  // Buffers are freed in the background, and a second collection waits for that: the next query gets this one's reservation at once.
  if (wasLarge) collectGarbage("regular");
  return result;
}

function runJob(job: Job): unknown {
  const memory = new ThreadMemory(job.memory, onGrant);
  const { result, bytes } = resultOf(job, memory);
  const buffers = buffersOf(job);
  if (memory.isRefused) return new Moved({ returned: job } satisfies ReturnedJob, buffers);
  freeBytes(buffers.map((buffer) => new Uint8Array(buffer)));
  return bytes === undefined ? result : new Moved(result, [bytes.buffer]);
}

function onGrant(totalBytes: number, moreBytes: number): void {
  if (totalBytes < LARGE_BYTES) return;
  keepInPieces(PIECE_BYTES);
  // The budget does not know of garbage and fragmentation in other threads.
  if (hasRoomFor(moreBytes)) return;
  throw new OpError(
    "execution",
    "the process has no memory left for this query: narrow its matchers or its time range, raise its step, or give the process more memory",
  );
}

/** `bytes`: the part of the result that is moved. */
function resultOf(
  job: Job,
  memory: ThreadMemory,
): { readonly result: object; readonly bytes?: Uint8Array } {
  const { reserve } = memory;
  const startedMs = threadCpuMs();
  if ("kind" in job) {
    if (job.kind === "program") {
      const outcome = freeingColumns(() => runProgramJob(job, reserve, PROGRAM_BYTES_KEPT));
      const result = { ...outcome, cpuMs: threadCpuMs() - startedMs };
      const body = outcome.result?.body;
      // A short body lies in Node's pool of buffers.
      return body && body.length === body.buffer.byteLength ? { result, bytes: body } : { result };
    }
    if (job.kind === "series") {
      const json = runSeriesJob(job);
      return { result: json, bytes: json };
    }
    const result = runReadJob(job, reserve);
    return result.ok ? { result, bytes: result.bytes } : { result };
  }
  const keptBytes = heapMeter();
  // Estimates can miss something; the heap's size cannot.
  const check = (): void => {
    reserve(keptBytes(memory.grantedBytes));
    checkHeap();
  };
  const limits = { ...job.limits, checkHeap: check, reserve };
  const result = freeingColumns(() => runQuery({ ...job, limits }, KERNEL_BYTES_KEPT));
  const cpuMs = threadCpuMs() - startedMs;
  if (!result.ok) return { result: { ...result, cpuMs } };
  const stats = { ...result.stats, cpuMs };
  return { result: { ...result, stats }, bytes: result.json };
}

function buffersOf(job: Job): ArrayBuffer[] {
  if (!("kind" in job)) return job.sets.flatMap((set) => transferList(set));
  if (job.kind === "program") return programJobBuffers(job);
  if (job.kind === "series") return transferList(job.set);
  return job.parts.flatMap(({ set }) => transferList(set));
}
