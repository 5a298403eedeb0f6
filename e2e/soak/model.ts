/** What the store must hold. Labels and values are computed from a series' number, so millions of series cost no memory. */
import assert from "node:assert/strict";
import type { Labels, MatrixResult } from "../harness/query.ts";
import type { Series } from "../harness/remote-write.ts";

/** Series that share a metric name and scrape times. */
export interface Family {
  readonly tenant: string;
  readonly name: string;
  /** Series are numbered from here, without overlap between families or tenants. */
  readonly first: number;
  readonly count: number;
  /** Labels beside `__name__` and `id`, which is the series' number. */
  readonly labels: (id: number) => Labels;
  /** Of the acknowledged scrapes, ascending. */
  readonly timesMs: number[];
}

export function labelsOf(family: Family, id: number): Labels {
  return { __name__: family.name, id: `${id}`, ...family.labels(id) };
}

/** Differs by series and by time, so a sample in the wrong place is noticed. */
function valueAt(id: number, timeMs: number): number {
  return id * 1_000_000 + ((timeMs / 1000) % 1_000_000) + 0.5;
}

export function seriesOf(family: Family, id: number, timesMs: readonly number[]): Series {
  const samples = timesMs.map((timestampMs) => ({ timestampMs, value: valueAt(id, timestampMs) }));
  return { labels: labelsOf(family, id), samples };
}

/** The family's series whose number is a multiple of `step`. */
export function* membersOf(family: Family, step = 1): Generator<[id: number, Family]> {
  const { first, count } = family;
  for (let id = Math.ceil(first / step) * step; id < first + count; id += step) yield [id, family];
}

/** Throws unless the result has exactly these series, each with exactly its labels and samples. */
export function compare(
  result: MatrixResult["result"],
  expected: Iterable<[id: number, Family]>,
): void {
  const missing = new Map(expected);
  for (const { metric, values } of result) {
    const id = Number(metric["id"]);
    const family = missing.get(id);
    if (family === undefined)
      assert.fail(`unexpected or repeated series ${JSON.stringify(metric)}`);
    missing.delete(id);
    const labels = labelsOf(family, id);
    const points = family.timesMs.map((timeMs) => [timeMs / 1000, `${valueAt(id, timeMs)}`]);
    // deepEqual is too slow for millions of series; it only describes a difference.
    const names = Object.keys(labels);
    const isSame =
      names.length === Object.keys(metric).length &&
      names.every((name) => metric[name] === labels[name]) &&
      points.length === values.length &&
      values.every(([time, value], at) => time === points[at]?.[0] && value === points[at][1]);
    if (!isSame) assert.deepEqual({ metric, values }, { metric: labels, values: points });
  }
  assert.equal(
    missing.size,
    0,
    `${missing.size} series are missing, first id ${missing.keys().next().value}`,
  );
}
