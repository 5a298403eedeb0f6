/** What a query takes from S3 when only the index headers are at hand. */
import type { BenchContext } from "../programs/program.ts";
import { PROMETHEUS, withFlags } from "../servers/kinds.ts";
import { Answers } from "./answers.ts";
import { muninns } from "./compare-panels.ts";
import type { DataSet } from "./data-sets.ts";
import { ask, pathOf } from "./measure.ts";
import { describe, type Panel } from "./panels.ts";
import { NO_RESULTS_CACHE, settled, single, startOn } from "./running.ts";
import { S3Mock } from "./s3-mock.ts";
import { Store } from "./store.ts";

const LATENCY_MS = 20;
const RUNS = 5;
const NO_CACHES = [
  NO_RESULTS_CACHE,
  "-blocks-storage.bucket-store.selection-cache.max-size-bytes=0",
  "-blocks-storage.bucket-store.index-cache.inmemory.max-size-bytes=0",
  "-blocks-storage.bucket-store.chunks-cache.inmemory.max-size-bytes=0",
];

export interface S3Query {
  /** The prefix of its figures' ids. */
  readonly id: string;
  readonly what: string;
  readonly set: DataSet;
  readonly panel: Panel;
  readonly budgets?: { readonly requests: number; readonly wallMs: number };
}

export async function measureFromS3(context: BenchContext, query: S3Query): Promise<void> {
  const { table, servers, history: options = {} } = context;
  const { id, budgets } = query;
  const store = new Store(query.set, options);
  const answers = new Answers(store);
  const path = pathOf(query.panel, await store.raw());
  if (servers.includes(PROMETHEUS)) {
    await using prometheus = await startOn(store, PROMETHEUS);
    answers.check(PROMETHEUS, id, path, await ask(prometheus, path));
  }
  for (const kind of muninns(context)) {
    const { folder } = await store.bucket(kind);
    await using s3 = await S3Mock.start(folder);
    const started = await single(withFlags(kind, [...s3.flags, ...NO_CACHES]));
    await using running = await settled(started, folder);
    for (let run = 0; run < RUNS; run++) answers.check(kind, id, path, await ask(running, path));
    s3.latencyMs = LATENCY_MS;
    const runs: { wallMs: number; requests: number; bytes: number }[] = [];
    for (let run = 0; run < RUNS; run++) {
      Object.assign(s3.reads, { requests: 0, bytes: 0 });
      const beganMs = performance.now();
      await ask(running, path);
      runs.push({ wallMs: performance.now() - beganMs, ...s3.reads });
    }
    s3.latencyMs = 0;
    const median = (key: keyof (typeof runs)[number]): number =>
      runs.map((run) => run[key]).sort((a, b) => a - b)[RUNS >> 1] as number;
    const add = (name: string, unit: string, value: number, budget?: number): void => {
      const what = `${query.what}: ${describe(query.panel)}`;
      table.add(kind.name, { id: `${id}-${name}`, what, unit, budgetBeside: () => budget }, value);
    };
    add("requests", "requests", median("requests"), budgets?.requests);
    add("bytes", "MB", median("bytes") / 1e6);
    add("time", "ms", median("wallMs"), budgets?.wallMs);
  }
  answers.assertRight();
}
