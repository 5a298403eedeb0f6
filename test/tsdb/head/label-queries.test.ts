import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import { finish } from "../../../src/base/work.ts";
import { formatLabels } from "../../../src/model/labels.ts";
import type { Matcher } from "../../../src/model/matchers.ts";
import { labelNames, labelValues, seriesLabels } from "../../../src/tsdb/head/label-queries.ts";
import { labelSetsOf } from "../../testkit/memory-queryable.ts";
import {
  compileAll,
  headOf,
  matcherLists,
  matchingSeries,
  type PlainSeries,
  seriesLists,
  truncate,
} from "./head-index-fixture.ts";

const sets = fc.array(matcherLists, { maxLength: 3 });
const limits = fc.constantFrom(0, 0, 1, 3);
const ALWAYS = { minTimeMs: -Infinity, maxTimeMs: Infinity, seriesMax: 0, limit: 0 };

function selected(list: readonly PlainSeries[], all: readonly Matcher[][]): PlainSeries[] {
  if (all.length === 0) return [...list];
  const refs = new Set(all.flatMap((matchers) => matchingSeries(list, matchers)));
  return list.filter((_series, ref) => refs.has(ref));
}

function sorted(texts: Iterable<string>, limit: number): string[] {
  const all = [...new Set(texts)].sort((a, b) => Buffer.from(a).compare(Buffer.from(b)));
  return limit === 0 ? all : all.slice(0, limit);
}

describe("label queries of a head", () => {
  it("give the names and values of the series selected", async () => {
    await fc.assert(
      fc.property(seriesLists, sets, limits, (list, all, limit) => {
        const kernel = headOf(list);
        const labels = selected(list, all).flatMap((series) => series.labels);
        const compiled = all.map(compileAll);
        const names = sorted(
          labels.map(({ name }) => name),
          limit,
        );
        assert.deepEqual(finish(labelNames(kernel.reader, compiled, { limit })), names);
        for (const name of ["__name__", "ä", "other"]) {
          const values = labels.filter((label) => label.name === name).map(({ value }) => value);
          assert.deepEqual(
            finish(labelValues(kernel.reader, name, compiled, { limit })),
            sorted(values, limit),
          );
        }
      }),
      { numRuns: 200 },
    );
  });

  it("sort values alike, whether they take one step or several", async () => {
    const text = fc.string({
      unit: fc.constantFrom("a", "b", "\0", "ü", "prefix-8"),
      minLength: 1,
    });
    const many = (count: number, padding = ""): string[] =>
      Array.from({ length: count }, (_, i) => `${padding}${(i * 7919) % 10_007}`);
    const examples: [string[]][] = [[many(2048)], [many(2049)], [many(2000, "x".repeat(100))]];
    await fc.assert(
      fc.property(fc.uniqueArray(text, { maxLength: 70, size: "max" }), (values) => {
        const list = values.map((value) => ({ labels: [{ name: "pod", value }], timeMs: 1000 }));
        const found = finish(labelValues(headOf(list).reader, "pod", [], { limit: 0 }));
        assert.deepEqual(found, sorted(values, 0));
      }),
      { numRuns: 100, examples },
    );
  });

  it("give the label sets of the series in the time range", async () => {
    const range = fc.record({
      minTimeMs: fc.integer({ min: 995, max: 1025 }),
      maxTimeMs: fc.integer({ min: 995, max: 1025 }),
    });
    await fc.assert(
      fc.property(seriesLists, sets, range, (list, all, { minTimeMs, maxTimeMs }) => {
        const request = { ...ALWAYS, minTimeMs, maxTimeMs };
        const answer = labelSetsOf(
          finish(seriesLabels(headOf(list).reader, all.map(compileAll), request)),
        );
        const expected = selected(list, all)
          .filter(({ timeMs }) => timeMs >= minTimeMs && timeMs <= maxTimeMs)
          .map(({ labels }) => formatLabels(labels));
        assert.deepEqual(answer.map(formatLabels).sort(), expected.sort());
      }),
      { numRuns: 100 },
    );
  });

  it("refuse more series than allowed", () => {
    const list = ["a", "b", "c", "d"].map((value) => ({
      labels: [{ name: "pod", value }],
      timeMs: 1000,
    }));
    const kernel = headOf(list);
    assert.equal(finish(seriesLabels(kernel.reader, [], ALWAYS)).seriesCount, 4);
    assert.throws(
      () => finish(seriesLabels(kernel.reader, [], { ...ALWAYS, seriesMax: 3 })),
      (error) => error instanceof OpError && error.code === "max-series-per-query",
    );
  });

  it("leave out what no series has any more", () => {
    const kernel = headOf([
      { labels: [{ name: "old", value: "x" }], timeMs: 1000 },
      { labels: [{ name: "pod", value: "a" }], timeMs: 1000 },
      { labels: [{ name: "pod", value: "b" }], timeMs: 1010 },
    ]);
    truncate(kernel, 1005, true);
    assert.deepEqual(finish(labelNames(kernel.reader, [], { limit: 0 })), ["pod"]);
    assert.deepEqual(finish(labelValues(kernel.reader, "pod", [], { limit: 0 })), ["b"]);
    assert.deepEqual(finish(labelValues(kernel.reader, "old", [], { limit: 0 })), []);
    assert.equal(finish(seriesLabels(kernel.reader, [], ALWAYS)).seriesCount, 1);
  });

  it("leave out pairs that a log defined but no series has", () => {
    const kernel = headOf([]);
    kernel.replayEntries(Uint8Array.of(1, 0, 3, 0x70, 0x6f, 0x64, 1, 0x61), {
      frameFile: 1,
      frameOffsetBytes: 0,
    });
    assert.deepEqual(finish(labelNames(kernel.reader, [], { limit: 0 })), []);
    assert.deepEqual(finish(labelValues(kernel.reader, "pod", [], { limit: 0 })), []);
  });
});
