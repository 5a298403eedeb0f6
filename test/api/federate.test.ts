/** `/federate`. e2e/peer-clients.e2e.ts compares it with Prometheus. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { exposeNewest } from "../../src/querier/remote-read/newest-samples.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { type QueryFixture, queryFixture } from "../querier/query-fixture.ts";
import { mixedChunks } from "../testkit/encoded-series.ts";
import { histogram } from "../testkit/histograms.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { seriesSet } from "../testkit/series-set.ts";

const NOW_MS = 1_700_000_000_000;

function source(): MemoryQueryable {
  return new MemoryQueryable({
    t: [
      testSeries({ __name__: "up", job: "a", instance: "i" }, NOW_MS - 30_000, 20_000, [0, 1, 2]),
      testSeries({ __name__: "up", job: "b" }, NOW_MS - 300_000, 1, [0.5]),
      testSeries({ __name__: "old", job: "b" }, NOW_MS - 300_001, 1, [1]),
      testSeries({ __name__: "a.b", job: "b" }, NOW_MS, 1, [1e21]),
    ],
  });
}

async function federate({ app }: QueryFixture, ...selectors: string[]): Promise<[number, string]> {
  const search = selectors.map((one) => `match[]=${encodeURIComponent(one)}`).join("&");
  const answer = await app.inject({
    url: `/federate?${search}`,
    headers: { "x-scope-orgid": "t" },
  });
  return [answer.statusCode, answer.body];
}

test("the newest sample within the lookback, once for each series [slow]", async () => {
  await using api = queryFixture([source()]);
  const all = `# TYPE a_b untyped
a_b{job="b",instance=""} 1e+21 ${NOW_MS}
# TYPE up untyped
up{instance="i",job="a"} 1 ${NOW_MS - 10_000}
up{job="b",instance=""} 0.5 ${NOW_MS - 300_000}
`;
  assert.deepEqual(await federate(api, "up", '{job="b"}'), [200, all]);
  assert.deepEqual(await federate(api, '{job=~".*"}'), [200, all]);
  assert.deepEqual(await federate(api), [200, ""]);
  const [status, text] = await federate(api, "up", "rate(up[5m])");
  assert.equal(status, 400);
  assert.match(text, /invalid parameter "match\[\]"/);
});

test("the limits of a query apply to all selectors together [slow]", async () => {
  for (const [limits, status, reason] of [
    [{ maxFetchedSeriesPerQuery: 2 }, 422, /err-mimir-max-series-per-query/],
    [{ maxEstimatedMemoryConsumptionPerQueryBytes: 100 }, 422, /max-estimated-memory/],
    [{ maxQueryExpressionSizeBytes: 5 }, 400, /max-query-expression-size-bytes/],
  ] as const) {
    await using api = queryFixture([source()]);
    api.setLimits(limits);
    const [got, text] = await federate(api, "up", '{"a.b"}');
    assert.equal(got, status, text);
    assert.match(text, reason);
  }
});

test("a source that warns or fails makes the scrape fail [slow]", async () => {
  const stored = source();
  const select = stored.select.bind(stored);
  const faults: readonly Queryable["select"][] = [
    async (tenant, request) => ({ ...(await select(tenant, request)), warnings: ["a gap"] }),
    () => Promise.reject(new OpError("unavailable", "a gap")),
  ];
  for (const fault of faults) {
    stored.select = fault;
    await using api = queryFixture([stored]);
    api.setLimits({ queryPartialResponse: true });
    const [status, text] = await federate(api, "up");
    assert.equal(status, 503);
    assert.match(text, /a gap/);
  }
});

test("a series that has ended is left out, and the text says that it lacks native histograms", () => {
  const native = histogram({ positiveBuckets: [1] });
  const set = seriesSet([
    {
      labels: { __name__: "ended" },
      chunks: mixedChunks([
        [1, 1],
        [2, "stale"],
      ]),
    },
    {
      labels: { __name__: "ended_histogram" },
      chunks: mixedChunks([
        [1, native],
        [2, "stale"],
      ]),
    },
    {
      labels: { __name__: "nan" },
      chunks: mixedChunks([
        [1, native],
        [2, Number.NaN],
      ]),
    },
    {
      labels: { __name__: "native" },
      chunks: mixedChunks([
        [1, 1],
        [2, native],
      ]),
    },
  ]);
  const parts = [{ set, minTimeMs: 0, maxTimeMs: 2 }];
  const bytes = exposeNewest(parts, { format: "text", escaping: "underscores" }, () => undefined);
  assert.match(
    Buffer.from(bytes).toString(),
    /^# 1 series of native histograms are left out.*\n# TYPE nan untyped\nnan\{instance=""\} NaN 2\n$/,
  );
});

test("text has a histogram with custom buckets as a classic one", () => {
  const textOf = (labels: Record<string, string>, fields: object): string => {
    const value = histogram({
      schema: -53,
      zeroThreshold: 0,
      zeroCount: 0,
      customValues: [0.5, 1, 2.5],
      positiveSpans: [
        { offset: 0, length: 1 },
        { offset: 1, length: 2 },
      ],
      positiveBuckets: [1, 2, 4],
      count: 7,
      sum: 20.5,
      ...fields,
    });
    const set = seriesSet([{ labels, chunks: mixedChunks([[2, value]]) }]);
    const exposition = { format: "text", escaping: "allow-utf-8" } as const;
    const parts = [{ set, minTimeMs: 0, maxTimeMs: 2 }];
    return Buffer.from(exposeNewest(parts, exposition, () => undefined)).toString();
  };
  assert.equal(
    textOf({ __name__: "h", instance: "a" }, {}),
    `# TYPE h histogram
h_bucket{instance="a",le="0.5"} 1 2
h_bucket{instance="a",le="1"} 1 2
h_bucket{instance="a",le="2.5"} 3 2
h_bucket{instance="a",le="+Inf"} 7 2
h_sum{instance="a"} 20.5 2
h_count{instance="a"} 7 2
`,
  );
  assert.match(
    textOf({ __name__: "a.b" }, { isFloat: true, count: 6.999 }),
    /^\{"a.b_bucket",instance="",le="\+Inf"\} 7 2\n.*\n\{"a.b_count",instance=""\} 7 2$/m,
  );
  assert.match(textOf({ __name__: "h", le: "1" }, {}), /^# 1 series .* left out.*\n$/);
});
