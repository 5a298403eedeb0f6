/** A program gives the bytes and the infos that the streaming operators give. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import test from "node:test";
import { OpError } from "../../src/base/errors.ts";
import type { RowBlock } from "../../src/kernel/host/row-block.ts";
import * as Chunks from "../../src/kernel/layout/chunks.ts";
import * as Layout from "../../src/kernel/layout/program.ts";
import { toldNotes } from "../../src/promql/engine/annotations.ts";
import runQuery from "../../src/promql/engine/worker.ts";
import { planQuery } from "../../src/promql/plan/plan.ts";
import { compileProgram } from "../../src/promql/prepared/compile.ts";
import { isProgrammable } from "../../src/promql/prepared/programmable.ts";
import { runProgram } from "../../src/promql/prepared/run.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { Dice } from "../sim/dice.ts";
import { PROMQL_SCRIPTS } from "../testkit/corpora.ts";
import { SEED } from "../testkit/seed.ts";
import { programmableQuery } from "./generator/programmable.ts";
import { type Question, ScriptStorage } from "./script-runner.ts";
import { readScript, upstreamScripts } from "./upstream-scripts.ts";

const OPTIONS = {
  lookbackMs: 300_000,
  subqueryStepMs: 60_000,
  delayedNameRemoval: false,
  experimentalFunctions: ["all"],
};
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

/** Each series gets a block, as a head would give it. */
function blocksOf(set: EncodedSeriesSet): RowBlock[] {
  return Array.from({ length: set.seriesCount }, (_, series) => {
    const first = set.chunkOffsets[series]!;
    const count = set.chunkOffsets[series + 1]! - first;
    const table = Layout.BLOCK_FIRST_CHUNKS + 12;
    const view = new DataView(new ArrayBuffer(table + count * Chunks.TABLE_ENTRY_BYTES));
    view.setUint32(Layout.BLOCK_ROWS, 1, true);
    view.setUint32(Layout.BLOCK_TABLE, table, true);
    view.setUint32(Layout.BLOCK_FIRST_CHUNKS + 4, count, true);
    for (let chunk = first, at = table; at < view.byteLength; at += Chunks.TABLE_ENTRY_BYTES) {
      view.setUint32(at, view.byteLength + set.chunkByteOffsets[chunk]!, true);
      view.setUint32(at + Chunks.TABLE_LENGTH, set.chunkByteLengths[chunk]!, true);
      view.setUint32(at + Chunks.TABLE_ENCODING, set.chunkEncodings[chunk]!, true);
      view.setFloat64(at + Chunks.TABLE_MIN_TIME, set.chunkMinTimesMs[chunk]!, true);
      view.setFloat64(at + Chunks.TABLE_MAX_TIME, set.chunkMaxTimesMs[chunk++]!, true);
    }
    return { words: new Uint32Array(view.buffer), closed: set.data };
  });
}

/** Returns whether the query could be a program. That has all series, also those without samples in the query's time. */
function compare(storage: ScriptStorage, { expr: query, ...window }: Question): boolean {
  const options = { ...OPTIONS, ...window };
  let parsed, plan;
  try {
    parsed = parseExpr(query, options);
    plan = planQuery(parsed, options);
  } catch (error) {
    if (error instanceof OpError) return false;
    throw error;
  }
  if (!isProgrammable(parsed, plan)) return false;
  const all = plan.selectors.map((selector) => storage.select({ ...selector, ...ALL_TIME }));
  if (all.some((set) => set.chunkEncodings.some((one) => one !== Chunks.ENCODING_XOR)))
    return false;
  const compiled = compileProgram(plan, all, false);
  if (compiled === undefined) return false;
  const { startMs, stepMs, count: steps } = plan.grid;
  const run = { blocks: all.map(blocksOf), startMs, stepMs, steps, isTyped: false };
  const result = runProgram(query, compiled.program, { ...run, visitsMax: Infinity }, Infinity);
  const sets = plan.selectors.map((selector) => storage.select(selector));
  const streamed = runQuery({ query, ...options, sets, limits: { samplesMax: 0 } });
  const place = `${query} at ${JSON.stringify(window)}`;
  assert.ok(streamed.ok && result !== undefined, place);
  assert.deepEqual(
    [Buffer.from(result.body).toString(), result.infos, []],
    [Buffer.from(streamed.json).toString(), toldNotes(streamed.infos), streamed.warnings],
    place,
  );
  return true;
}

/** Returns how many of the evaluations were programs. An instant one is also tried as a range. */
function compareScripts(files: readonly string[]): number {
  let count = 0;
  for (const file of files) {
    let storage = new ScriptStorage();
    for (const command of readScript(file)) {
      if (command.kind === "clear") storage = new ScriptStorage();
      else if (command.kind === "load") storage.load(command.gapMs, command.series);
      else {
        const { expr, startMs, endMs, stepMs } = command;
        count += Number(compare(storage, { expr, startMs, endMs, stepMs }));
        if (stepMs === 0)
          compare(storage, { expr, startMs: startMs - 60_500, endMs, stepMs: 30_250 });
      }
    }
  }
  return count;
}

test("over our scripts [slow]", () => {
  const folder = new URL("./scripts/", import.meta.url).pathname;
  const count = compareScripts(readdirSync(folder).map((name) => folder + name));
  assert.ok(count > 250, `${count} programs`);
});

test("over Prometheus' scripts [slow]", { skip: PROMQL_SCRIPTS.skip }, () => {
  const count = compareScripts(upstreamScripts());
  assert.ok(count > 400, `${count} programs`);
});

test("over series that begin, end, tie and have strange values", () => {
  const strange = [Number.NaN, Infinity, -0, 0, 1.7e308, 1.7e308];
  const dice = new Dice(SEED);
  const storage = new ScriptStorage();
  const series = ["m_total", "gauge", "h_bucket"].flatMap((__name__) =>
    ["a", "b", 'c"ü'].flatMap((job) =>
      ["0.1", "1", "2.5", "10", "+Inf"].map((le, i) => {
        const [from, to] = dice.chance(0.3) ? [dice.between(0, 50), dice.between(20, 70)] : [0, 70];
        const values = Array.from({ length: 70 }, (_, t) => {
          if (t < from || t > to || dice.chance(0.05)) return undefined;
          if (t === to) return "stale" as const;
          if (__name__ !== "gauge") return ((t * (i + 1.1)) % (97 + 50 * i)) + i;
          return dice.chance(0.2) ? dice.oneOf(strange) : dice.between(-2, 2) / 3;
        });
        return { labels: { __name__, job, le, ...(job !== "b" && { env: `e${i % 2}` }) }, values };
      }),
    ),
  );
  storage.load(30_000, series);
  const runs = Number(process.env["RUNS"] ?? 300);
  let count = 0;
  for (let run = 0; run < runs; run++) {
    const startMs = dice.between(0, 1_800_000);
    const stepMs = dice.oneOf([0, 0, 20_000, 61_001]);
    const endMs = startMs + stepMs * dice.between(1, 20);
    count += Number(compare(storage, { expr: programmableQuery(dice), startMs, endMs, stepMs }));
  }
  assert.ok(count > runs / 2, `${count} programs`);
});

test("a join with several descriptions of one target is no program, because the newest wins", () => {
  const storage = new ScriptStorage();
  const target = { job: "a", instance: "b" };
  const info = (host_name: string) => ({ __name__: "target_info", ...target, host_name });
  const question = { expr: "m * on (job, instance) target_info", startMs: 1, endMs: 1, stepMs: 0 };
  storage.load(1, [
    { labels: { __name__: "m", ...target }, values: [1] },
    { labels: info("old"), values: [1] },
  ]);
  assert.ok(compare(storage, question));
  storage.load(1, [{ labels: info("new"), values: [undefined, 1] }]);
  assert.ok(!compare(storage, question));
});
