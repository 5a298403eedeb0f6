/** The worker entry: jobs and answers travel between threads, failures are values. */
import assert from "node:assert/strict";
import test from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { newStopFlag, raiseStop } from "../../src/base/stop-flag.ts";
import runQuery, { type QueryJob } from "../../src/promql/engine/worker.ts";
import { transferList } from "../../src/storage/encoded-series.ts";
import { cutChunks, seriesSet } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";

function job(query: string): QueryJob {
  const set = seriesSet([
    {
      labels: { __name__: "m_total", job: "a" },
      chunks: cutChunks(columnsOf(Array.from({ length: 41 }, (_, i) => [i * 15_000, i] as const))),
    },
  ]);
  return {
    query,
    startMs: 300_000,
    endMs: 360_000,
    stepMs: 60_000,
    lookbackMs: 300_000,
    subqueryStepMs: 60_000,
    delayedNameRemoval: false,
    experimentalFunctions: [],
    limits: { samplesMax: 1000 },
    sets: [set],
  };
}

test("a job that was moved from another thread is answered in bytes that can be moved back", () => {
  const sent = job("rate(m_total[1m])");
  const received = structuredClone(sent, { transfer: sent.sets.flatMap(transferList) });
  assert.equal(sent.sets[0]?.data.length, 0, "moved, not copied");
  const answer = structuredClone(runQuery(received));
  assert.ok(answer.ok);
  assert.equal(
    Buffer.from(answer.json).toString("utf8"),
    '{"resultType":"matrix","result":[{"metric":{"job":"a"},"values":[[300,"0.06666666666666665"],[360,"0.06666666666666665"]]}]}',
  );
  assert.deepEqual(answer.warnings, []);
  assert.equal(answer.json.byteLength, answer.json.buffer.byteLength, "nothing else in the buffer");
});

test("annotations come along", () => {
  const answer = runQuery(job("histogram_quantile(7, m_total)"));
  assert.ok(answer.ok);
  assert.deepEqual(answer.warnings, [
    "PromQL warning: quantile value should be between 0 and 1, got 7 (1:20)",
    'PromQL warning: bucket label "le" is missing or has a malformed value of "" (1:23)',
  ]);
});

test("the text of an answer counts as memory", () => {
  const { limits, ...rest } = job("m_total * 0.1");
  const long = { ...rest, startMs: 300_000, endMs: 600_000, stepMs: 1000 };
  const bytes = 301 * 9 + rest.sets.reduce((sum, { data }) => sum + data.length, 0);
  const allowing = (memoryBytesMax: number) =>
    runQuery({ ...long, limits: { ...limits, memoryBytesMax } });
  assert.ok(allowing(bytes + 10_000).ok);
  const answer = allowing(bytes + 5000);
  assert.equal(answer.ok ? "" : answer.kind, "max-estimated-memory-consumption-per-query");
});

test("series that are held count as memory, however few samples they have", () => {
  const copy = (i: number) => `label_replace(m_total, "copy", "${i}", "", "")`;
  const { limits, ...rest } = job(Array.from({ length: 10 }, (_, i) => copy(i)).join(" or "));
  const allowing = (memoryBytesMax: number) =>
    runQuery({ ...rest, limits: { ...limits, memoryBytesMax } });
  assert.ok(allowing(20_000).ok);
  const answer = allowing(9000);
  assert.equal(answer.ok ? "" : answer.kind, "max-estimated-memory-consumption-per-query");
});

test("a stop flag ends the work between two series", () => {
  const stop = newStopFlag();
  const { limits, ...rest } = job("sum(rate(m_total[1m]))");
  assert.ok(runQuery({ ...rest, limits: { ...limits, stop } }).ok);
  raiseStop(stop);
  const answer = runQuery({ ...rest, limits: { ...limits, stop } });
  assert.deepEqual(answer, { ok: false, kind: "canceled", message: "the query is over" });
});

test("failures are values", () => {
  const kind = (query: string) => {
    const answer = structuredClone(runQuery(job(query)));
    return answer.ok ? "ok" : `${answer.kind}: ${answer.message}`;
  };
  assert.equal(kind("m_total"), "ok");
  assert.equal(
    kind("m_total["),
    "bad-data: 1:9: parse error: unexpected end of input in duration expression",
  );
  assert.equal(
    kind("m_total[5m]"),
    'bad-data: invalid expression type "range vector" for range query, must be Scalar or instant Vector',
  );
  assert.match(
    kind("sum_over_time(m_total[1y:1s])"),
    /^execution: query processing would load too many samples/,
  );
  const broken = job("m_total");
  const [set] = broken.sets;
  assert.ok(set !== undefined);
  const unknown = runQuery({ ...broken, sets: [{ ...set, chunkEncodings: Uint8Array.of(77) }] });
  assert.ok(!unknown.ok && unknown.kind === "execution");
  assert.match(unknown.message, /unsupported encoding 77/);
  const answer = runQuery({ ...broken, sets: [{ ...set, chunkByteLengths: Uint32Array.of(5) }] });
  assert.deepEqual(answer, {
    ok: false,
    kind: "corruption",
    message: "malformed chunk: it ends early",
  });
});

test("reaching a size limit of the runtime is the query's error, not an internal one", () => {
  const checkHeap = (): void => void "a".repeat(2 ** 30);
  const series = Array.from({ length: 300 }, (_, i) => ({ labels: { i: `${i}` }, chunks: [] }));
  const answer = runQuery({
    ...job("m"),
    sets: [seriesSet(series)],
    limits: { samplesMax: 0, checkHeap },
  });
  assert.ok(!answer.ok && answer.kind === "execution");
  assert.match(answer.message, /too large .* select fewer series/);
});

test("the kernel's growth is reserved before it happens, and a refusal does not harm the next query [slow]", () => {
  const chunks = cutChunks(columnsOf(Array.from({ length: 360_000 }, (_, i) => [i, 1] as const)));
  const long = {
    ...job("count_over_time(m[1h])"),
    sets: [seriesSet([{ labels: { __name__: "m" }, chunks }])],
  };
  const reserve = (bytes: number): void => {
    if (bytes > 2 ** 21) throw new OpError("canceled", "no room");
  };
  runQuery(job("m_total"), 0);
  const refused = runQuery({ ...long, limits: { samplesMax: 0, reserve } });
  assert.deepEqual(refused, { ok: false, kind: "canceled", message: "no room" });
  const answer = runQuery(long);
  assert.match(answer.ok ? Buffer.from(answer.json).toString() : "", /\[300,"300001"\]/);
});
