import assert from "node:assert/strict";
import test from "node:test";
import { SeriesSelector } from "../../src/blocks/deletions/deleted-intervals.ts";
import type { Matcher } from "../../src/model/matchers.ts";
import { exactSelectorOf } from "../../src/sidecar/selectors.ts";
import { type SeriesStore, withExternalLabels } from "../../src/storage/external-labels.ts";
import { storedMatcherSets } from "../../src/storage/external-matchers.ts";
import { mergeSeriesSets } from "../../src/storage/merge.ts";
import {
  decodeSeries,
  encodeSeries,
  labelSetsOf,
  labelsOf,
  MemoryQueryable,
  type TestSeries,
} from "../testkit/memory-queryable.ts";
import { seriesSet } from "../testkit/series-set.ts";

const ALL = { matcherSets: [], minTimeMs: 0, maxTimeMs: 1, seriesMax: 0 };

/** Honours `limit`, as heads and blocks do. */
function storeOf(labelSets: readonly Record<string, string>[]): SeriesStore {
  const unused = () => Promise.reject(new Error("not used"));
  const series = labelSets.map((labels) => ({ labels, chunks: [] }));
  return {
    select: unused,
    labelNames: unused,
    labelValues: unused,
    series: async ({ limit }) => seriesSet(series.slice(0, limit || undefined)),
  };
}

test("series that an external label makes equal count once towards the limit", async () => {
  const jobs = ["a", "b", "c"];
  const stored = jobs.flatMap((job) => [{ job }, { job, replica: "external" }]);
  const store = withExternalLabels(storeOf(stored), { replica: "external" });
  for (const limit of [0, 1, 2, 3, 4, 30, 31]) {
    const found = labelSetsOf(await store.series({ ...ALL, limit }));
    const expected = jobs.map((job) => [
      { name: "job", value: job },
      { name: "replica", value: "external" },
    ]);
    assert.ok(found.length >= Math.min(limit || 3, 3), `limit ${limit}: ${found.length} series`);
    assert.deepEqual(found, expected.slice(0, found.length));
  }
});

const SELECT = {
  minTimeMs: 0,
  maxTimeMs: 100,
  matchers: [],
  limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
};

function holding(t: readonly TestSeries[]): SeriesStore {
  const source = new MemoryQueryable({ t });
  return {
    select: (request) => source.select("t", request),
    labelNames: (request) => source.labelNames("t", request),
    labelValues: (name, request) => source.labelValues("t", name, request),
    series: (request) => source.series("t", request),
  };
}

function stored(labels: Record<string, string>, timesMs: readonly number[]): TestSeries {
  return { labels: labelsOf(labels), chunks: timesMs.map((timeMs) => [[timeMs, 1]]) };
}

test("series that an external label makes equal are selected as one, with all chunks and a warning", async () => {
  const series = [
    stored({ job: "a", zone: "eu" }, [2, 3, 4, 6]),
    stored({ job: "b", zone: "eu" }, [9]),
    stored({ job: "a" }, [1, 5]),
  ];
  const store = withExternalLabels(holding(series), { zone: "eu" });
  const set = await store.select(SELECT);
  assert.deepEqual(decodeSeries(set), [
    stored({ job: "a", zone: "eu" }, [1, 2, 3, 4, 5, 6]),
    stored({ job: "b", zone: "eu" }, [9]),
  ]);
  assert.match(set.warnings?.join() ?? "", /external labels add \(zone\) were merged/);
  const matchers = [{ type: "=", name: "job", value: "b" }] as const;
  assert.equal((await store.select({ ...SELECT, matchers })).warnings, undefined);
});

test("a merge keeps every chunk of equal series that an older store-gateway sent in one set", () => {
  const old = encodeSeries(
    [
      [1, 4],
      [2, 5],
      [3, 6],
    ].map((timesMs) => stored({ job: "a" }, timesMs)),
  );
  const merged = mergeSeriesSets([old, encodeSeries([stored({ job: "a" }, [7])])]);
  assert.deepEqual(decodeSeries(merged), [stored({ job: "a" }, [1, 2, 3, 4, 5, 6, 7])]);
});

test("an empty external label is none, and a name such as constructor is an ordinary label", async () => {
  const series = [stored({ constructor: "x", zone: "1" }, [1]), stored({ job: "a" }, [1])];
  const store = withExternalLabels(holding(series), { zone: "", site: "s" });
  assert.deepEqual(labelSetsOf(await store.select(SELECT)), [
    labelsOf({ constructor: "x", site: "s", zone: "1" }),
    labelsOf({ job: "a", site: "s" }),
  ]);
  assert.deepEqual(await store.labelValues("constructor", { ...ALL, limit: 0 }), ["x"]);
  const matchers = [{ type: "=", name: "constructor", value: "x" }] as const;
  assert.equal((await store.select({ ...SELECT, matchers })).seriesCount, 1);
});

test("a series' own label wins in every read and deletion, as if it had been pushed [slow]", async () => {
  const external = { site: "s", zone: "e.u" };
  const own: Record<string, string>[] = [
    {},
    { zone: "us" },
    { zone: "exu" },
    { site: "t", zone: "e.u" },
  ];
  const all = own.map((labels) => ({ job: "a", ...labels }));
  const store = withExternalLabels(holding(all.map((one, at) => stored(one, [at]))), external);
  const pushed = holding(all.map((one, at) => stored({ ...external, ...one }, [at])));
  const single = (["=", "!=", "=~", "!~"] as const).flatMap((type) =>
    ["", "e.u", "us", "|us", ".*"].map((value): Matcher => ({ type, name: "zone", value })),
  );
  const others: Matcher[] = [...single, { type: "!~", name: "site", value: "|x" }];
  const sorted = (list: readonly unknown[]) => list.map((one) => JSON.stringify(one)).sort();
  const read = async (from: SeriesStore, matchers: Matcher[]) => {
    const request = { ...ALL, maxTimeMs: 100, limit: 0, matcherSets: [matchers] };
    return {
      samples: sorted(decodeSeries(await from.select({ ...SELECT, matchers }))),
      series: sorted(labelSetsOf(await from.series(request))),
      names: await from.labelNames(request),
      values: [await from.labelValues("zone", request), await from.labelValues("site", request)],
    };
  };
  const set = encodeSeries(all.map((one) => stored(one, [1])));
  for (const pair of single.flatMap((first) => others.map((second) => [first, second]))) {
    const matchers: Matcher[] = [{ type: "=", name: "job", value: "a" }, ...pair];
    const [text, expected] = [exactSelectorOf(matchers), await read(pushed, matchers)];
    assert.deepEqual(await read(store, matchers), expected, text);
    const selector = new SeriesSelector(text, external);
    const deleted = all.filter((_, at) => selector.selects(set, at));
    assert.deepEqual(
      sorted(deleted.map((one) => labelsOf({ ...external, ...one }))),
      expected.series,
      text,
    );
  }
});

test("a selector that needs too many reads is refused", () => {
  const names = "abcdefg".split("");
  const matchers = names.map((name): Matcher => ({ type: "!~", name, value: "|x" }));
  const external = Object.fromEntries(names.map((name) => [name, "1"]));
  assert.equal(storedMatcherSets(matchers.slice(1), external).length, 64);
  assert.throws(() => storedMatcherSets(matchers, external), /at most 6 external labels/);
});
