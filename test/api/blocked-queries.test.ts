/** Queries that an operator has blocked. */
import assert from "node:assert/strict";
import test from "node:test";
import { BlockedQueries } from "../../src/api/blocked-queries.ts";
import { OpError } from "../../src/base/errors.ts";
import type { BlockedQuery } from "../../src/model/limits.ts";
import { queryFixture, STAND_IN } from "../querier/query-fixture.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";

const HOUR_MS = 3_600_000;
const blocked = new BlockedQueries();

function isBlocked(query: string, rule: BlockedQuery, window: readonly number[] = [0, 0, 0]) {
  const [startMs = 0, endMs = 0, stepMs = 0] = window;
  try {
    blocked.check({ query, startMs, endMs, stepMs }, [rule]);
    return false;
  } catch (error) {
    assert.ok(error instanceof OpError && error.code === "query-blocked");
    return true;
  }
}

test("a text is compared as the printer writes it", () => {
  const rule = { pattern: 'sum by(job) (rate(up{b="2", a="1"}[5m]))' };
  assert.ok(isBlocked('sum(rate(up{a="1",b="2"}[300s]))\n  by (job)', rule));
  assert.ok(!isBlocked('sum by (job) (rate(up{a="1"}[5m]))', rule));
  assert.ok(!isBlocked("up", { pattern: ".*" }));
  assert.ok(!isBlocked("sum(", { pattern: "up" }), "what is no query is told so elsewhere");
});

test("a regular expression must match all of it", () => {
  assert.ok(isBlocked("sum(rate(up[5m]))", { pattern: ".*up.*", regex: true }));
  assert.ok(!isBlocked("sum(up)", { pattern: "up", regex: true }));
  assert.ok(isBlocked("sum(up)", { pattern: "sum\\(\\w+\\)", regex: true }));
});

test("padding gets nobody past a regular expression [slow]", () => {
  const rule = { pattern: ".*secret\\{[^}]*\\}.*", regex: true };
  const padded = (query: string, times: number): string =>
    `${query}${" or vector(0)".repeat(times)} or secret{a="b"}`;
  assert.ok(isBlocked(padded("up", 10_000), rule));
  assert.ok(!isBlocked(padded("up", 10_000).replace("secret", "open"), rule));
  const huge = { query: `up{a="${"x".repeat(1_000_000)}"}`, startMs: 0, endMs: 0, stepMs: 0 };
  assert.throws(
    () => blocked.check(huge, [rule]),
    /^OpError: the query has 1000008 characters, but a regular expression in the tenant's blocked_queries can check at most \d+: /,
  );
  blocked.check(huge, [{ pattern: ".*secret.*", regex: true }]);
});

test("time ranges and steps are those of range queries", () => {
  const long = { pattern: "", timeRangeLongerThanMs: HOUR_MS };
  assert.ok(!isBlocked("up", long, [0, HOUR_MS, 1000]));
  assert.ok(isBlocked("up", long, [0, HOUR_MS + 1, 1000]));
  const fine = { pattern: "up", stepSizeShorterThanMs: 60_000 };
  assert.ok(isBlocked("up", fine, [0, HOUR_MS, 59_999]));
  assert.ok(!isBlocked("up", fine, [0, HOUR_MS, 60_000]));
  assert.ok(!isBlocked("up", fine), "an instant query has no step");
  assert.ok(!isBlocked("down", fine, [0, HOUR_MS, 1000]));
});

test("over HTTP: 400 with the reason, counted, and nothing is read [slow]", async () => {
  const source = new MemoryQueryable({ t: [testSeries({ __name__: "up" }, 0, 1000, [1])] });
  await using api = queryFixture([source], { workerFile: STAND_IN });
  api.setLimits({
    blockedQueries: [{ pattern: "up", reason: "ask team A" }, { pattern: 'down{a="b"}' }],
  });
  for (const path of ["query?query=%20up", "query_range?query=up&start=1&end=2&step=1"]) {
    const { status, body } = await api.get(path);
    assert.deepEqual([status, body.errorType], [400, "bad_data"]);
    assert.equal(
      body.error,
      "the query is blocked by the administrator: ask team A (err-mimir-query-blocked)",
    );
  }
  const several = await api.get(`query?query=${encodeURIComponent('down{a="b"}')}`, "t|u");
  assert.match(several.body.error ?? "", /^the query is blocked by the administrator \(err/);
  assert.equal(source.selects.length, 0);
  assert.match(
    await api.registry.metrics(),
    /^cortex_query_frontend_rejected_queries_total\{user="t",reason="blocked"\} 2$/m,
  );
  assert.equal((await api.get("query?query=up%20%2B%201")).status, 200);
  assert.equal((await api.get("explain?query=up")).status, 200, "explaining reads nothing");
});
