/** Worker thread entry point. Results are marked with `move`, so piscina does not copy them. */

import { move, transferableSymbol, valueSymbol } from "piscina";
import { freeBytes } from "../base/free-bytes.ts";
import runQuery, { type QueryJob } from "../promql/engine/worker.ts";
import { xxhashLoaded } from "../promql/engine/xxhash64.ts";
import { transferList } from "../storage/encoded-series.ts";
import { collectLargeGarbage } from "../sys/collect-garbage.ts";
import { saveCompiledModules } from "../sys/compile-cache.ts";
import { threadCpuMs } from "../sys/thread-cpu.ts";
import { checkHeap } from "../sys/thread-heap.ts";
import { moveThreadToBackground } from "../sys/thread-priority.ts";
import { type ReadJob, runReadJob } from "./remote-read/read-job.ts";
import { runSeriesJob, type SeriesJob } from "./series-job.ts";

// Pushes take priority over queries.
moveThreadToBackground();
saveCompiledModules();

type Job = QueryJob | ReadJob | SeriesJob;

export default async function run(job: Job): Promise<unknown> {
  await xxhashLoaded;
  const result = runJob(job);
  collectLargeGarbage();
  return result;
}

function runJob(job: Job): unknown {
  if ("kind" in job) {
    if (job.kind === "series") {
      const json = runSeriesJob(job);
      freeBytes(transferList(job.set).map((buffer) => new Uint8Array(buffer)));
      return moved(json, json);
    }
    const result = runReadJob(job);
    return result.ok ? moved(result, result.bytes) : result;
  }
  const startedMs = threadCpuMs();
  const result = runQuery({ ...job, limits: { ...job.limits, checkHeap } });
  freeBytes(job.sets.flatMap((set) => transferList(set)).map((buffer) => new Uint8Array(buffer)));
  if (!result.ok) return result;
  const stats = { ...result.stats, cpuMs: threadCpuMs() - startedMs };
  return moved({ ...result, stats }, result.json);
}

function moved(result: object, { buffer }: Uint8Array): unknown {
  return move({ [transferableSymbol]: [buffer], [valueSymbol]: result });
}
