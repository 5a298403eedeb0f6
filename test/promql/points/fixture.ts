/** Stores OTLP points as the distributor does, and queries them. Times are in seconds after `T0_MS`. */
import assert from "node:assert/strict";
import { OTLP_LABEL, OTLP_PART } from "../../../src/model/hidden-labels.ts";
import { packTimes, SHIFT_MS_MAX } from "../../../src/model/point-times.ts";
import { dedupMarginMs, withDedupMargin } from "../../../src/promql/dedup/margin.ts";
import runQuery, { type QueryAnswer } from "../../../src/promql/engine/worker.ts";
import { type AnySample, mixedChunks, packedChunks } from "../../testkit/encoded-series.ts";
import { seriesSet } from "../../testkit/series-set.ts";
import { planOf, type Question, textOf } from "../histogram-fixture.ts";

export const T0_MS = 1_800_000_000_000;

export interface Sent {
  readonly start?: number | undefined;
  readonly end: number;
  readonly value: AnySample[1];
  readonly isFromZero?: boolean;
}

type Labels = Readonly<Record<string, string>>;

export interface Stored {
  readonly labels: Labels;
  readonly samples: readonly AnySample[];
}

export function ms(seconds: number): number {
  return T0_MS + Math.round(1000 * seconds);
}

/** Points are stored at all distances before their ends. */
export function stored(
  kind: "deltas" | "shared",
  points: readonly Sent[],
  own: Labels = {},
): Stored[] {
  const part = kind === "deltas" ? OTLP_PART.deltaStarts : OTLP_PART.sharedStarts;
  const byTime = new Map<number, Sent>();
  for (const [i, point] of points.entries()) {
    let shiftMs = (389 * i + 500) % (SHIFT_MS_MAX + 1);
    while (byTime.has(ms(point.end) - shiftMs)) shiftMs = (shiftMs + 1) % (SHIFT_MS_MAX + 1);
    byTime.set(ms(point.end) - shiftMs, point);
  }
  const all = [...byTime].sort(([a], [b]) => a - b);
  const labels = { __name__: "m", job: "shop", ...own };
  const starts = all.map(([timeMs, { start, end, isFromZero = false }]): AnySample => {
    const startMs = start === undefined ? undefined : ms(start);
    const times = { startMs, endMs: ms(end), tag: ms(end) - timeMs, isFromZero };
    return [timeMs, packTimes(part, timeMs, times)];
  });
  return [
    { labels: { ...labels, [OTLP_LABEL]: kind }, samples: all.map(([t, { value }]) => [t, value]) },
    { labels: { ...labels, [OTLP_LABEL]: part }, samples: starts },
  ];
}

export function plain(points: readonly Sent[], own: Labels = {}): Stored {
  const samples = points.map(({ end, value }): AnySample => [ms(end), value]);
  return { labels: { __name__: "m", job: "shop", ...own }, samples };
}

type ValueAt = (index: number) => Sent["value"];

/** Each point starts at the end of the previous one. */
export function chain(start: number, count: number, value: ValueAt, interval = 60): Sent[] {
  return Array.from({ length: count }, (_, i) => ({
    start: start + i * interval,
    end: start + (i + 1) * interval,
    value: value(i),
  }));
}

/** All points have one start. */
export function cumulative(start: number, count: number, value: ValueAt, interval = 60): Sent[] {
  return chain(start, count, value, interval).map((point) => ({ ...point, start }));
}

/** These are the points of an SDK's counter. */
export function counter(start: number, count: number, value: ValueAt, interval = 60): Sent[] {
  const points = cumulative(start, count, value, interval);
  return points.map((point) => ({ ...point, isFromZero: point.end - start <= 300 }));
}

export interface Asked extends Partial<Question> {
  readonly isPacked?: boolean;
}

/** Each read gets only the samples that the querier asks for. */
export function answerOf(question: Question & Asked, all: readonly Stored[]): QueryAnswer {
  const job = {
    ...{ lookbackMs: 300_000, subqueryStepMs: 60_000, delayedNameRemoval: false },
    ...{ experimentalFunctions: ["all"], limits: { samplesMax: 0, freesLabelsEagerly: true } },
    ...question,
  };
  const encode = question.isPacked === true ? packedChunks : mixedChunks;
  const sets = planOf(job).selectors.map((read) => {
    const marginMs = question.replicaLabels?.length ? dedupMarginMs(read.hints) : 0;
    const { matchers, minTimeMs, maxTimeMs } = withDedupMargin(read, marginMs);
    const series = all
      .filter(({ labels }) =>
        matchers.every((one) => one.type !== "=" || labels[one.name] === one.value),
      )
      .map(({ labels, samples }) => ({
        labels,
        chunks: encode(samples.filter(([t]) => t >= minTimeMs - SHIFT_MS_MAX && t <= maxTimeMs)),
      }));
    return seriesSet(series.filter(({ chunks }) => chunks.length > 0));
  });
  return runQuery({ ...job, sets });
}

interface Shown {
  readonly metric: Labels;
  readonly value?: [number, string];
  readonly values?: [number, string][];
}

export function shownAt(
  query: string,
  at: number,
  all: readonly Stored[],
  asked: Asked = {},
): Shown[] {
  const answer = answerOf({ query, startMs: ms(at), endMs: ms(at), stepMs: 0, ...asked }, all);
  return (JSON.parse(textOf(answer)) as { result: Shown[] }).result;
}

/** The values are rounded to nine decimals, and sorted. */
export function valuesAt(
  query: string,
  at: number,
  all: readonly Stored[],
  asked?: Asked,
): number[] {
  const shown = shownAt(query, at, all, asked);
  return shown.map(({ value }) => Number(Number(value?.[1]).toFixed(9))).sort((a, b) => a - b);
}

export function warningsAt(query: string, at: number, all: readonly Stored[]): readonly string[] {
  const answer = answerOf({ query, startMs: ms(at), endMs: ms(at), stepMs: 0 }, all);
  assert.ok(answer.ok, JSON.stringify(answer));
  return answer.warnings;
}

/** Each row has a query, its time and the values of its series. */
export type Table = readonly (readonly [query: string, at: number, ...values: number[]])[];

export function assertTable(all: readonly Stored[], table: Table, asked?: Asked): void {
  for (const [query, at, ...values] of table)
    assert.deepEqual(valuesAt(query, at, all, asked), values, `${query} at ${at}`);
}
