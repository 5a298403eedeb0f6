import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { compareText } from "../../../src/base/text-order.ts";
import { finish } from "../../../src/base/work.ts";
import {
  type LabelStatistic,
  type ValueCount,
  valueCounts,
} from "../../../src/storage/label-statistics.ts";
import { labelStatistics } from "../../../src/tsdb/head/label-statistics.ts";
import {
  compileAll,
  headOf,
  matcherLists,
  matchingSeries,
  type PlainSeries,
  seriesLists,
  truncate,
} from "./head-index-fixture.ts";

const ALL = { names: [], valuesMax: 0, sizeMaxBytes: 0 };

async function statistics(...args: Parameters<typeof labelStatistics>) {
  return finish(labelStatistics(...args));
}

interface Counted extends Omit<LabelStatistic, "values" | "valueSeriesCounts"> {
  readonly values: readonly ValueCount[];
}

/** The same by going through all series. */
function counted(list: readonly PlainSeries[]): Counted[] {
  const byName = Map.groupBy(
    list.flatMap(({ labels }) => labels),
    ({ name }) => name,
  );
  return [...byName].map(([name, labels]) => ({
    name,
    seriesCount: labels.length,
    valueCount: new Set(labels.map(({ value }) => value)).size,
    valueBytes: labels.reduce((sum, { value }) => sum + Buffer.byteLength(value), 0),
    values: [...Map.groupBy(labels, ({ value }) => value)].map(([value, those]) => ({
      value,
      seriesCount: those.length,
    })),
  }));
}

function paired({ valueSeriesCounts, ...label }: LabelStatistic): Counted {
  return { ...label, values: [...valueCounts({ ...label, valueSeriesCounts })] };
}

function sorted(labels: readonly Counted[]): Counted[] {
  return labels
    .map((label) => ({
      ...label,
      values: label.values.toSorted((left, right) => compareText(left.value, right.value)),
    }))
    .sort((left, right) => compareText(left.name, right.name));
}

function headWithPods(count: number) {
  return headOf(
    Array.from({ length: count }, (_, i) => ({
      labels: [
        { name: "job", value: i < 2 ? "few" : "many" },
        { name: "pod", value: `pod-${i}` },
      ],
      timeMs: 1000,
    })),
  );
}

describe("statistics of labels", () => {
  it("count what is selected, active and asked for", async () => {
    const since = fc.option(fc.integer({ min: 995, max: 1025 }), { nil: undefined });
    const names = fc.subarray(["__name__", "job", "ä", "other"]);
    await fc.assert(
      fc.property(seriesLists, matcherLists, since, names, async (list, all, from, asked) => {
        const request = { ...ALL, names: asked, activeSinceMs: from };
        const { labels: answer } = await statistics(headOf(list), [compileAll(all)], request);
        const expected = matchingSeries(list, all)
          .map((ref) => list[ref] as PlainSeries)
          .filter(({ timeMs }) => timeMs >= (from ?? 0));
        const isAsked = ({ name }: Counted) => asked.length === 0 || asked.includes(name);
        assert.deepEqual(sorted(answer.map(paired)), sorted(counted(expected).filter(isAsked)));
      }),
      { numRuns: 300 },
    );
  });

  it("leave out the series that deletions leave no sample", async () => {
    const time = fc.integer({ min: 995, max: 1025 });
    const deletion = fc.record({ matchers: matcherLists, minTimeMs: time, maxTimeMs: time });
    const deletions = fc.array(
      deletion.filter((one) => one.minTimeMs <= one.maxTimeMs),
      { maxLength: 3 },
    );
    const since = fc.option(time, { nil: undefined });
    await fc.assert(
      fc.property(seriesLists, deletions, since, async (list, deleted, activeSinceMs) => {
        const sets = [[], ...deleted.map(({ matchers }) => compileAll(matchers))];
        const answer = await statistics(headOf(list), sets, {
          ...ALL,
          deleted,
          activeSinceMs,
        });
        const isActive = ({ timeMs }: PlainSeries) => timeMs >= (activeSinceMs ?? 0);
        const isLeft = ({ timeMs }: PlainSeries, ref: number) =>
          !deleted.some(
            (one) =>
              timeMs >= one.minTimeMs &&
              timeMs <= one.maxTimeMs &&
              matchingSeries(list, one.matchers).includes(ref),
          );
        const left = list.filter(isLeft).filter(isActive);
        assert.deepEqual(sorted(answer.labels.map(paired)), sorted(counted(left)));
        assert.equal(answer.seriesCount, left.length);
      }),
      { numRuns: 200 },
    );
  });

  it("equal those of a head that has only the permitted series", async () => {
    const selectors = fc.array(matcherLists, { maxLength: 3 });
    const since = fc.option(fc.integer({ min: 995, max: 1025 }), { nil: undefined });
    await fc.assert(
      fc.property(
        seriesLists,
        matcherLists,
        selectors,
        since,
        async (list, all, permitted, activeSinceMs) => {
          const refs = permitted.flatMap((matchers) => matchingSeries(list, matchers));
          const own = list.filter((_, ref) => refs.includes(ref));
          const request = { ...ALL, activeSinceMs };
          const sets = [all, ...permitted].map(compileAll);
          const found = await statistics(headOf(list), sets, { ...request, permitted });
          const expected = await statistics(headOf(own), [compileAll(all)], request);
          assert.deepEqual(
            { ...found, labels: sorted(found.labels.map(paired)) },
            { ...expected, labels: sorted(expected.labels.map(paired)) },
          );
        },
      ),
      { numRuns: 200 },
    );
  });

  it("tell the most frequent values where not all are wanted", async () => {
    const request = { ...ALL, valuesMax: 1 };
    const [job, pod] = (await statistics(headWithPods(5), [], request)).labels;
    assert.deepEqual(job, {
      name: "job",
      seriesCount: 5,
      valueCount: 2,
      valueBytes: 18,
      values: ["many"],
      valueSeriesCounts: [3],
    });
    assert.partialDeepStrictEqual(pod, { name: "pod", valueCount: 5 });
    assert.equal(pod?.values.length, 1);
  });

  it("refuse an answer that is too large, and say what to do", async () => {
    const request = { ...ALL, sizeMaxBytes: 30 };
    await assert.rejects(statistics(headWithPods(5), [], request), {
      code: "execution",
      message: /more than 30 bytes: narrow it with a selector, or raise -querier\.label-names-/,
    });
    assert.equal((await statistics(headWithPods(4), [], request)).labels.length, 2);
  });
});

it("statistics of labels let other work in between, also within a label; what goes meanwhile is left out [slow]", () => {
  const kernel = headWithPods(25_000);
  const steps = [...labelStatistics(kernel, [], ALL)].length;
  assert.ok(steps > 30);
  // All are counted, and the texts of some have been read.
  const work = labelStatistics(kernel, [], ALL);
  for (let step = 0; step < steps - 10; step++) work.next();
  truncate(kernel, 2000, true);
  const [, pod] = finish(work).labels;
  assert.equal(pod?.valueCount, 25_000);
  assert.ok(pod.values.length > 0 && pod.values.length < 10_000);
  assert.equal(pod.valueSeriesCounts.length, pod.values.length);
});
