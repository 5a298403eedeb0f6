import assert from "node:assert/strict";
import { test } from "node:test";
import { compileMatcher } from "../../src/model/compiled-matcher.ts";
import { unpackLabels } from "../../src/model/exemplars-metadata.ts";
import type { Matcher } from "../../src/model/matchers.ts";
import { parseAnySelector } from "../../src/promql/syntax/series-selector.ts";
import { Prometheus } from "../../src/sidecar/prometheus.ts";
import { readExemplars } from "../../src/sidecar/prometheus-exemplars-metadata.ts";
import { BatchReader } from "../../src/wire/exemplar-metadata-batch.ts";

const STORED: readonly Record<string, string>[] = [
  { __name__: "m", site: "a" },
  { __name__: "m", site: "b" },
  { __name__: "m" },
];

const parse = (text: string): Matcher[] => parseAnySelector(text, (reason) => new Error(reason));

/** Like Prometheus, it matches the stored labels, and adds no external ones. */
const prometheus = new Prometheus(
  { url: "http://prometheus", timeoutMs: 1 },
  {
    exchange: () => assert.fail("exemplars do not come by remote read"),
    request: async ({ url }) => {
      const sets = (new URL(url).searchParams.get("query") ?? "").split(" or ").map(parse);
      const data = STORED.filter((labels) =>
        sets.some((set) => set.every((one) => compileMatcher(one).matches(labels[one.name] ?? ""))),
      ).map((seriesLabels) => ({
        seriesLabels,
        exemplars: [{ labels: {}, value: "1", timestamp: 0 }],
      }));
      return { status: 200, body: JSON.stringify({ status: "success", data }) };
    },
  },
);

test("exemplars are selected and labelled by a series' own label before an external one", async () => {
  for (const [selector, sites] of [
    ["m", ["a", "b", "north"]],
    ['m{site="a"}', ["a"]],
    ['m{site="north"}', ["north"]],
    ['m{site!="north"}', ["a", "b"]],
    ['m{site!~"a|"}', ["b", "north"]],
    ['m{site=""}', []],
  ] as const) {
    const request = { matcherSets: [parse(selector)], minTimeMs: 0, maxTimeMs: 1, exemplarsMax: 0 };
    const batch = await readExemplars(prometheus, { site: "north" }, request);
    const found = Array.from(
      new BatchReader(batch).exemplars(),
      ({ series }) => unpackLabels(series).find(({ name }) => name === "site")?.value,
    );
    assert.deepEqual(found, sites, selector);
  }
});
