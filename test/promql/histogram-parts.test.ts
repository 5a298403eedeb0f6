/** Shards and time slices of queries over native histograms give what the whole query gives. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Histogram } from "../../src/model/histogram.ts";
import { toldNotes } from "../../src/promql/engine/annotations.ts";
import type { QueryAnswer, QuerySuccess } from "../../src/promql/engine/worker.ts";
import { queryParts } from "../../src/promql/plan/plan.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { histogram } from "../testkit/histograms.ts";
import {
  histogramData,
  SCRAPE_MS,
  SCRAPES,
  shardedHistogramQuery,
} from "./generator/histogram-data.ts";
import { planOf, pointsOf, type Question, run, textOf } from "./histogram-fixture.ts";
import { assertNearPoints } from "./near-points.ts";

const END_MS = SCRAPES * SCRAPE_MS;
const SERIES = (await histogramData(1, 0)).map(({ labels, samples }) => ({
  labels,
  chunks: mixedChunks(samples),
}));

function succeeded(answer: QueryAnswer): QuerySuccess {
  assert.ok(answer.ok, JSON.stringify(answer));
  return answer;
}

function notesOf(answers: readonly QuerySuccess[]): string[] {
  return toldNotes(answers.flatMap(({ warnings, infos }) => [...warnings, ...infos]));
}

/** False if the parts ask for the query to be evaluated whole. */
function isMerged(
  question: Question,
  parts: readonly QuerySuccess[],
  rest: Partial<Question> = {},
): boolean {
  const given = parts.map(({ json }) => json);
  if (given.some(({ length }) => length === 0)) return false;
  const merged = succeeded(run({ ...question, ...rest, given }, []));
  if (merged.json.length === 0) return false;
  const whole = succeeded(run(question, SERIES));
  assertNearPoints(pointsOf(merged), pointsOf(whole), question.query);
  assert.deepEqual(notesOf([...parts, merged]), notesOf([whole]), question.query);
  return true;
}

function shardsOf(question: Question, count: number): QuerySuccess[] {
  return Array.from({ length: count }, (_, shard) => {
    const series = SERIES.filter(({ labels }) => Number(labels.pod?.slice(1)) % count === shard);
    return succeeded(run({ ...question, isPart: true }, series));
  });
}

const over = (query: string): Question => ({ query, startMs: 7000, endMs: END_MS, stepMs: 41_000 });

test("sharded queries equal unsharded ones [slow]", async () => {
  const queries = (await fc.sample(shardedHistogramQuery, { seed: 1, numRuns: 400 })).filter(
    (query) => queryParts(planOf(over(query))).length > 0,
  );
  const merged = queries.filter((query, i) =>
    isMerged(over(query), shardsOf(over(query), 2 + (i % 4))),
  );
  assert.ok(merged.length > 200, `${merged.length} queries were merged`);
});

test("compatible histograms never make a query fall back to being whole", () => {
  for (const query of [
    "sum(rate(steady[2m]))",
    "avg(steady)",
    "avg by (job) (increase(custom[1m]))",
  ]) {
    assert.ok(isMerged(over(query), shardsOf(over(query), 4)), query);
  }
});

/** Each shard is a list of series, and each series has a sample every minute up to the instant of the query. */
function overShards(
  query: string,
  shards: readonly Histogram[][][],
): { json: string; notes: string[] } {
  const question = { query, startMs: 60_000, endMs: 60_000, stepMs: 0 };
  const series = shards.map((shard, i) =>
    shard.map((samples, k) => ({
      labels: { __name__: "h", pod: `${i}-${k}` },
      chunks: mixedChunks(samples.map((one, minute) => [minute * 60_000, one])),
    })),
  );
  const parts = series.map((shard) => succeeded(run({ ...question, isPart: true }, shard)));
  const merged = succeeded(run({ ...question, given: parts.map(({ json }) => json) }, []));
  const whole = succeeded(run(question, series.flat()));
  assertNearPoints(pointsOf(merged), pointsOf(whole), query);
  assert.deepEqual(notesOf([...parts, merged]), notesOf([whole]));
  return { json: textOf(merged), notes: notesOf([whole]) };
}

test("sums that cancel between shards keep their small terms", () => {
  const of = (sum: number): Histogram[] => [histogram({ sum, positiveBuckets: [1] })];
  const shards = [[of(1e90), of(3), of(2)], [of(-1e90)], [of(5)]];
  assert.match(overShards("histogram_sum(sum(h))", shards).json, /"10"/);
  assert.match(overShards("histogram_sum(avg(h))", shards).json, /"2"/);
});

test("custom bounds are reconciled between shards", () => {
  const of = (customValues: number[]): Histogram[] => [
    histogram({ schema: -53, customValues, positiveBuckets: [1, 2, 4] }),
  ];
  const { json, notes } = overShards("avg(h)", [
    [of([1, 2]), of([1, 2])],
    [of([2, 3]), of([2, 3])],
  ]);
  assert.match(json, /"buckets":\[\[3,"-Inf","2","2"\],\[0,"2","\+Inf","5"\]\]/);
  assert.deepEqual(notes, [
    "PromQL info: mismatched custom buckets were reconciled during aggregation (1:5)",
  ]);
});

test("a counter reset in one shard conflicts with a counter that goes on in another", () => {
  const of = (...counts: number[]): Histogram[] =>
    counts.map((count) => histogram({ positiveBuckets: [count] }));
  assert.deepEqual(overShards("histogram_count(sum(h))", [[of(5, 1), of(2)], [of(5, 6)]]).notes, [
    "PromQL warning: conflicting counter resets during histogram aggregation (1:21)",
  ]);
});

test("floats in one shard and histograms in another make it fall back", () => {
  const question = over('sum({__name__=~"steady|plain"})');
  const parts = ["steady", "plain"].map((name) =>
    succeeded(
      run(
        { ...question, isPart: true },
        SERIES.filter(({ labels }) => labels.__name__ === name),
      ),
    ),
  );
  assert.ok(parts.every(({ json }) => json.length > 0));
  assert.equal(isMerged(question, parts), false);
});

test("sliced queries equal whole ones [slow]", () => {
  const merged: string[] = [];
  for (const name of ["sum", "avg", "count", "last", "present", "max"]) {
    for (const { labels } of SERIES.slice(0, 15)) {
      for (const count of [2, 13]) {
        const query = `${name}_over_time(${labels.__name__}{pod="${labels.pod}"}[9m])`;
        const question = { query, startMs: END_MS, endMs: END_MS, stepMs: 0 };
        const parts = Array.from({ length: count }, (_, index) =>
          succeeded(run({ ...question, isPart: true, slice: { index, count } }, SERIES)),
        );
        if (isMerged(question, parts, { slice: { index: 0, count } })) merged.push(query);
      }
    }
  }
  for (const name of ["sum", "avg", "count", "last", "present"]) {
    assert.ok(merged.includes(`${name}_over_time(steady{pod="p1"}[9m])`), name);
  }
  assert.ok(merged.includes('last_over_time(mixed{pod="p1"}[9m])'));
});

test("only a partial result with histograms has the version that 06bb0de refuses", () => {
  const versionOf = (query: string): string =>
    Buffer.from(shardsOf(over(query), 1)[0]!.json).toString("latin1", 0, 4);
  assert.equal(versionOf("sum(steady)"), "MGR2");
  assert.equal(versionOf("sum(histogram_count(steady))"), "MGR1");
  assert.equal(versionOf("count(steady)"), "MGR1");
});

test("a partial result of version 2 reads as it did when it was written", () => {
  const hex = readFileSync(new URL("./testdata/part-answer-v2.hex", import.meta.url), "latin1");
  const part = Buffer.from(hex.replaceAll("\n", ""), "hex");
  const question = { query: "avg(h)", startMs: 0, endMs: 0, stepMs: 0, given: [part, part] };
  assert.equal(
    textOf(run(question, [])),
    '{"resultType":"vector","result":[{"metric":{},"histogram":[0,{"count":"6","sum":"5","buckets":[[1,"-1","-0.5","3"],[0,"0.5","1","1"],[0,"1","2","2"]]}]}]}',
  );
});

test("a damaged partial result is refused or evaluated, and never traps the kernel [slow]", () => {
  const question = { ...over("histogram_quantile(0.5, sum(steady))"), endMs: 50_000 };
  const [{ json }, other] = shardsOf(question, 2) as [QuerySuccess, QuerySuccess];
  let refused = 0;
  for (let at = 0; at < json.length; at++) {
    const answer = run({ ...question, given: [json.with(at, 0xf8), other.json] }, []);
    if (answer.ok) continue;
    assert.match(answer.message, /partial result of a query shard is malformed/);
    refused++;
  }
  assert.ok(refused > 50);
});
