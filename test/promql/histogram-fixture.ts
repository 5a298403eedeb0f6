/** Queries over series with native histograms, through the worker's entry point. */
import assert from "node:assert/strict";
import { compileMatcher } from "../../src/model/compiled-matcher.ts";
import runQuery, { type QueryAnswer, type QueryJob } from "../../src/promql/engine/worker.ts";
import { planQuery, type QueryPlan } from "../../src/promql/plan/plan.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import { type SeriesFixture, seriesSet } from "../testkit/series-set.ts";
import { type NumberedPoints, numberedPoints } from "./near-points.ts";
import type { Answer } from "./script-runner.ts";

export type Question = Pick<QueryJob, "query" | "startMs" | "endMs" | "stepMs"> & Partial<QueryJob>;

function withDefaults(question: Question): Omit<QueryJob, "sets"> {
  return {
    ...{ lookbackMs: 300_000, subqueryStepMs: 60_000, delayedNameRemoval: false },
    ...{ experimentalFunctions: ["all"], limits: { samplesMax: 0 } },
    ...question,
  };
}

export function planOf(question: Question): QueryPlan {
  const job = withDefaults(question);
  return planQuery(parseExpr(job.query, job), job);
}

export function run(question: Question, series: readonly SeriesFixture[]): QueryAnswer {
  const sets = planOf(question).selectors.map(({ matchers }) => {
    const compiled = matchers.map((one) => ({ name: one.name, matcher: compileMatcher(one) }));
    return seriesSet(
      series.filter(({ labels }) =>
        compiled.every(({ name, matcher }) => matcher.matches(labels[name] ?? "")),
      ),
    );
  });
  return runQuery({ ...withDefaults(question), sets });
}

export function textOf(answer: QueryAnswer): string {
  assert.ok(answer.ok, JSON.stringify(answer));
  return Buffer.from(answer.json).toString();
}

export function pointsOf(answer: QueryAnswer): NumberedPoints {
  return numberedPoints(JSON.parse(textOf(answer)) as Answer["data"]);
}
