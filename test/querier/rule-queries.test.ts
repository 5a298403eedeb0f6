import assert from "node:assert/strict";
import { test } from "node:test";
import { RuleLanes } from "../../src/querier/rule-lanes.ts";
import { emptySeriesSet } from "../../src/storage/encoded-series.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { queryFixture } from "./query-fixture.ts";

test("a rule's query runs while its tenant's dashboards hold every place [slow]", async () => {
  const [entered, released] = [Promise.withResolvers<void>(), Promise.withResolvers<never>()];
  const select = (): Promise<never> => {
    entered.resolve();
    return released.promise;
  };
  await using fixture = queryFixture([{ select } as unknown as Queryable], { concurrentMax: 1 });
  const running = fixture.get("query?query=up");
  await entered.promise;
  const queued = fixture.get("query?query=vector(1)");
  const request = { query: "vector(1)", timeMs: fixture.clock.nowMs() };
  const rule = fixture.component.querier.vector("t", request, new AbortController().signal);
  assert.equal(await Promise.race([queued, rule.then(({ samples }) => samples[0]?.value)]), 1);
  released.reject(new Error("released"));
  await running;
  assert.equal((await queued).status, 200);
});

test("a rule reads raw samples where a dashboard would read downsampled ones", async () => {
  const asked: (number | undefined)[] = [];
  const select: Queryable["select"] = async (_tenant, { hints }) => {
    asked.push(hints?.resolutionMaxMs);
    return emptySeriesSet();
  };
  await using fixture = queryFixture([{ select } as unknown as Queryable]);
  fixture.setLimits({ queryMaxSourceResolution: "1h" });
  const request = { query: "sum(increase(good_total[30d]))", timeMs: fixture.clock.nowMs() };
  await fixture.get(`query?query=${request.query}`);
  await fixture.component.querier.vector("t", request, new AbortController().signal);
  assert.deepEqual(
    asked.map((resolutionMs) => resolutionMs === 0),
    [false, true],
  );
});

for (const tenant of ["t", "t|t"]) {
  test(`max_query_lookback of ${tenant} counts from the ruler's time`, async () => {
    const rangesMs: number[] = [];
    const select: Queryable["select"] = async (_tenant, { minTimeMs, maxTimeMs }) => {
      rangesMs.push(maxTimeMs - minTimeMs);
      return emptySeriesSet();
    };
    await using fixture = queryFixture([{ select } as unknown as Queryable]);
    fixture.setLimits({ maxQueryLookbackMs: 3_600_000 });
    const nowMs = fixture.clock.nowMs() - 86_400_000;
    const request = { query: "rate(up[2h])", timeMs: nowMs, nowMs };
    await fixture.component.querier.vector(tenant, request, new AbortController().signal);
    assert.deepEqual([...new Set(rangesMs)], [3_600_000]);
  });
}

test("a rule that fails by itself is judged by its CPU time, like any other", async (t) => {
  const noted = t.mock.method(RuleLanes.prototype, "note");
  await using fixture = queryFixture([]);
  const request = {
    query: 'label_replace(vector(1), "a", "", "", "(")',
    timeMs: fixture.clock.nowMs(),
  };
  await assert.rejects(
    fixture.component.querier.vector("t", request, new AbortController().signal),
  );
  assert.ok(Number.isFinite(noted.mock.calls[0]?.arguments[2]));
});
