import assert from "node:assert/strict";
import { test } from "node:test";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import {
  QueryKernel,
  type WindowFunction,
  type Windows,
} from "../../src/kernel/host/query-kernel.ts";
import { evaluate } from "../../src/promql/engine/engine.ts";
import { resultJson } from "../../src/promql/engine/result-json.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { cutChunks, seriesSet } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";

const MINUTE = 60_000;
const OPTIONS = {
  startMs: 0,
  endMs: 900 * MINUTE,
  stepMs: 3 * MINUTE,
  lookbackMs: 5 * MINUTE,
  subqueryStepMs: MINUTE,
  delayedNameRemoval: false,
};

class WatchedKernel extends QueryKernel {
  lookups = 0;

  override run(fn: WindowFunction, windows: Windows): number {
    const present = super.run(fn, windows);
    if (this.isLookedUp) this.lookups++;
    return present;
  }
}

/** Three pods, one after the other; the last two are replicas for a while. */
const xor = [0, 250, 500].map((born) => ({
  labels: { __name__: "m_total", pod: String(born), job: born === 0 ? "a" : "b" },
  chunks: cutChunks(
    columnsOf(
      Array.from(
        { length: 300 },
        (_, i) =>
          [(born + i) * MINUTE + (i % 7), i % 99 === 98 ? "stale" : (i % 130) / 10] as const,
      ),
    ),
  ),
}));
const packer = new ChunkKernel();
const packed = xor.map(({ labels, chunks }) => ({
  labels,
  chunks: chunks.map(({ columns }) => {
    const [chunk] = packer.pack({
      times: Float64Array.from(columns.timestampsMs, Number),
      values: columns.values,
    });
    return { columns, encoding: CHUNK_ENCODING.packed, bytes: chunk!.bytes.slice() };
  }),
}));

function ask(query: string, series: Parameters<typeof seriesSet>[0], replicaLabels: string[]) {
  const kernel = new WatchedKernel();
  const expr = parseExpr(query, { experimentalFunctions: ["all"] });
  const plan = planQuery(expr, { ...OPTIONS, replicaLabels });
  const sets = plan.selectors.map(() => seriesSet(series));
  const { data, warnings, infos, budget } = evaluate(query, plan, sets, kernel, { samplesMax: 0 });
  const json = Buffer.from(resultJson(data)).toString();
  const counts = [budget.peak, kernel.takeDecodedSamples()];
  return { answer: { json, warnings, infos, counts }, lookups: kernel.lookups };
}

test("the engine looks up what it can, and answers as over XOR chunks", () => {
  const cases: [query: string, lookups: number, replicaLabels?: string[]][] = [
    ["m_total", 3],
    ["timestamp(m_total offset 7m)", 3],
    ["sum(rate(m_total[10m]))", 3],
    ["increase(m_total[10h] @ 36000)", 3],
    ["max_over_time(m_total[1h] offset -1h)", 3],
    ["avg_over_time(m_total[6m])", 3],
    ["absent_over_time(m_total[2m])", 3],
    ["min_over_time(irate(m_total[5m])[1h:2m])", 3],
    ["rate(m_total[10m])", 1, ["pod"]],
    ["quantile_over_time(0.9, m_total[10m])", 0],
    ["increase(m_total[10m] anchored)", 0],
    ["m_total smoothed", 0],
  ];
  for (const [query, lookups, replicaLabels = []] of cases) {
    const { answer } = ask(query, xor, replicaLabels);
    assert.match(answer.json, /"values"/, query);
    assert.deepEqual(ask(query, packed, replicaLabels), { answer, lookups }, query);
  }
});
