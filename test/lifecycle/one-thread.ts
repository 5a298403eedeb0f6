import { syncBuiltinESMExports } from "node:module";
import zlib from "node:zlib";
import runQuery, { type QueryJob } from "../../src/promql/engine/worker.ts";
import { type ProgramJob, runProgramJob } from "../../src/querier/prepared/program-job.ts";
import { QueryThreads } from "../../src/querier/query-threads.ts";
import { type ReadJob, runReadJob } from "../../src/querier/remote-read/read-job.ts";
import { runSeriesJob, type SeriesJob } from "../../src/querier/series-job.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";

/**
 * Until disposed, queries are evaluated and indexes compressed in this thread. A worker thread takes longer to start than a whole life
 * to run, and work in Node's thread pool would end in an order that no seed decides.
 */
export function oneThread(): Disposable {
  const undo = [
    replace(zlib, { gzip: withCallback(zlib.gzipSync), gunzip: withCallback(zlib.gunzipSync) }),
    replace(QUERIER_DEFAULTS, { threads: 0 }),
    replace(QueryThreads.prototype, {
      runWithin: async (_tenant: string, job: QueryJob | ProgramJob | ReadJob) => {
        if (!("kind" in job)) return runQuery(job);
        const reserve = (): void => {};
        return job.kind === "program"
          ? runProgramJob(job, reserve, Infinity)
          : runReadJob(job, reserve);
      },
      run: async (_tenant: string, job: SeriesJob) => runSeriesJob(job),
    }),
  ];
  syncBuiltinESMExports();
  return {
    [Symbol.dispose]: () => {
      for (const one of undo) one();
      syncBuiltinESMExports();
    },
  };
}

function replace(target: object, values: object): () => void {
  const before = Object.keys(values).map((name) => [name, Reflect.get(target, name)] as const);
  Object.assign(target, values);
  return () => {
    for (const [name, value] of before) {
      if (value === undefined) Reflect.deleteProperty(target, name);
      else Reflect.set(target, name, value);
    }
  };
}

function withCallback(work: (input: Buffer, options?: object) => Buffer) {
  return (input: Buffer, ...rest: unknown[]): void => {
    const done = rest.pop() as (error: unknown, result?: Buffer) => void;
    try {
      done(null, work(input, rest[0] as object | undefined));
    } catch (error) {
      done(error);
    }
  };
}
