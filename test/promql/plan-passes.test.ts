/** What the planner does to a query changes neither its answer, bit for bit, nor what is said about it, nor where. */
import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { evaluate } from "../../src/promql/engine/engine.ts";
import { resultJson } from "../../src/promql/engine/result-json.ts";
import { type PlanPasses, planQuery, type QueryOptions } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { ScriptStorage } from "./script-runner.ts";

const MINUTE = 60_000;

const RANGE: QueryOptions = {
  startMs: 20 * MINUTE,
  endMs: 26 * MINUTE,
  stepMs: MINUTE,
  lookbackMs: 5 * MINUTE,
  subqueryStepMs: MINUTE,
  delayedNameRemoval: false,
};
const INSTANT: QueryOptions = { ...RANGE, endMs: RANGE.startMs, stepMs: 0 };

const DELAYED: QueryOptions = { ...RANGE, delayedNameRemoval: true };

const NO_PASSES: PlanPasses = { foldsConstants: false, joinsReads: false, sharesResults: false };
const ALL_PASSES: PlanPasses = { foldsConstants: true, joinsReads: true, sharesResults: true };

/** Counters with resets, gauges with holes and strange values, a histogram: each for some pairs of labels. */
function storage(): ScriptStorage {
  const store = new ScriptStorage();
  const strange = [Number.NaN, Number.POSITIVE_INFINITY, -0, 0.1, 1e300];
  const series = ["m_total", "gauge", "h_bucket"].flatMap((name, m) =>
    ["a", "b", "c"].flatMap((job, j) =>
      ["0.1", "1", "+Inf"].map((le, i) => ({
        labels: { __name__: name, job, le, ...(j === 2 ? {} : { env: `e${i % 2}` }) },
        values: Array.from({ length: 60 }, (_, t) => {
          if ((t * 7 + i + 3 * j) % 11 === 0) return undefined;
          if (t === 40 + i + j) return "stale" as const;
          if (m === 1)
            return t % 13 === i ? strange[(t + j) % strange.length] : Math.sin(t + i) / 3;
          return ((t * (i + 1.1) * (j + 1)) % (97 + 50 * i)) + i;
        }),
      })),
    ),
  );
  store.load(30_000, series);
  return store;
}

const STORE = storage();
const KERNEL = new QueryKernel();

interface Outcome {
  readonly json: string;
  readonly notes: readonly string[];
}

function outcome(
  query: string,
  options: QueryOptions,
  passes: PlanPasses,
  freesLabelsEagerly = false,
): Outcome {
  const parsed = parseExpr(query, { experimentalFunctions: ["all"] });
  const plan = planQuery(parsed, options, passes);
  const sets = plan.selectors.map((selector) => STORE.select(selector));
  try {
    const result = evaluate(query, plan, sets, KERNEL, { samplesMax: 0, freesLabelsEagerly });
    const json = Buffer.from(resultJson(result.data)).toString();
    return { json, notes: [...result.warnings, ...result.infos] };
  } catch (error) {
    if (error instanceof OpError) return { json: error.message, notes: [] };
    throw error;
  } finally {
    KERNEL.release();
  }
}

const { vector } = fc.letrec<{ vector: string; scalar: string; selector: string; range: string }>(
  (tie) => ({
    selector: fc
      .tuple(
        fc.constantFrom("m_total", "gauge", "h_bucket", 'm_total{job="a"}', '{job=~"a|b",le="1"}'),
        fc.constantFrom(
          "",
          "",
          "",
          " offset 1m",
          " offset -90s",
          " @ 1260",
          " @ end()",
          " @ start()",
        ),
      )
      .map(([name, modifier]) => name + modifier),
    range: fc.oneof(
      { maxDepth: 4 },
      fc
        .tuple(tie("selector"), fc.constantFrom("[1m]", "[5m]", "[7m]"))
        .map(([selector, range]) => {
          const [, name = "", modifier = ""] = /^([^ ]+)(.*)$/.exec(selector) ?? [];
          return name + range + modifier;
        }),
      fc
        .tuple(
          tie("vector"),
          fc.constantFrom("[3m:1m]", "[5m:]", "[2m:30s] offset 1m", "[4m:] @ 1300"),
        )
        .map(([inner, range]) => `(${inner})${range}`),
    ),
    scalar: fc.oneof(
      { maxDepth: 4 },
      fc.constantFrom("2", "0.3", "-1", "time()", "pi()", "(1 + 2) * 3", "1 / 0", "2 > bool 1"),
      fc
        .tuple(tie("scalar"), fc.constantFrom("+", "*", "^", "%"), tie("scalar"))
        .map((all) => `(${all.join(" ")})`),
      tie("vector").map((inner) => `scalar(${inner})`),
    ),
    vector: fc.oneof(
      { maxDepth: 5, depthSize: "medium" },
      tie("selector"),
      fc
        .tuple(
          fc.constantFrom(
            "rate",
            "max_over_time",
            "avg_over_time",
            "count_over_time",
            "last_over_time",
            "absent_over_time",
          ),
          tie("range"),
        )
        .map(([name, range]) => `${name}(${range})`),
      fc
        .tuple(
          fc.constantFrom("sum", "avg", "max", "count", "stddev"),
          fc.constantFrom("", " by (job)", " by (le)", " without (env)"),
          tie("vector"),
        )
        .map(([op, by, inner]) => `${op}${by} (${inner})`),
      fc
        .tuple(fc.constantFrom("topk", "quantile", "bottomk"), tie("scalar"), tie("vector"))
        .map(([op, k, inner]) => `${op}(${k}, ${inner})`),
      fc
        .tuple(tie("scalar"), tie("vector"))
        .map(([q, inner]) => `histogram_quantile(${q}, ${inner})`),
      fc
        .tuple(fc.constantFrom("abs", "-", "timestamp", "sort", "absent"), tie("vector"))
        .map(([name, inner]) => `${name}(${inner})`),
      fc
        .tuple(tie("vector"), fc.constantFrom("+", "/", ">", "== bool"), tie("scalar"))
        .map((all) => `(${all.join(" ")})`),
      fc
        .tuple(
          tie("vector"),
          fc.constantFrom("job", "le", "new", "__name__"),
          fc.constantFrom("$1x", "é$1", "same", ""),
          fc.constantFrom("job", "le", "new"),
        )
        .map(
          ([inner, to, text, from]) =>
            `label_replace(${inner}, "${to}", "${text}", "${from}", "(.*)")`,
        ),
      tie("vector").map((inner) => `label_join(${inner}, "new", "-", "new", "le", "job")`),
      // The same on both sides, which is what the planner looks for.
      fc
        .tuple(
          tie("vector"),
          fc.constantFrom("/", "-", "and", "or", "unless", ">= bool", "* on (job, le, env)"),
        )
        .map(([inner, op]) => `(${inner} ${op} ${inner})`),
      fc
        .tuple(
          tie("vector"),
          fc.constantFrom("/", "and", "or", "unless", "+ on (job) group_left ()"),
          tie("vector"),
        )
        .map((all) => `(${all.join(" ")})`),
    ),
  }),
);

test("a query with and without the passes of the planner [slow]", async () => {
  await fc.assert(
    fc.property(vector, fc.constantFrom(RANGE, INSTANT, DELAYED), (query, options) => {
      assert.deepEqual(
        outcome(query, options, ALL_PASSES),
        outcome(query, options, NO_PASSES),
        query,
      );
    }),
    { numRuns: Number(process.env["PLAN_RUNS"] ?? 400) },
  );
});

test("freeing label sets before each series changes no answer [slow]", async () => {
  await fc.assert(
    fc.property(vector, fc.constantFrom(RANGE, INSTANT, DELAYED), (query, options) => {
      assert.deepEqual(
        outcome(query, options, ALL_PASSES, true),
        outcome(query, options, ALL_PASSES),
        query,
      );
    }),
    { numRuns: Number(process.env["PLAN_RUNS"] ?? 150) },
  );
});
