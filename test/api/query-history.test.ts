import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type FinishedQuery, QueryHistory } from "../../src/api/query-history.ts";
import { CALLER } from "../testkit/query-caller.ts";

function finished(query: string, change: Partial<FinishedQuery> = {}): FinishedQuery {
  return {
    tenant: "t",
    caller: CALLER,
    request: { query, startMs: 0, endMs: 60_000, stepMs: 1000 },
    endedAtMs: 0,
    wallMs: 10,
    cpuMs: 5,
    samples: 100,
    chunkBytes: 200,
    cachedSteps: 3,
    askedSteps: 1,
    error: undefined,
    ...change,
  };
}

test("queries with the same text and tenant are summed up", () => {
  const history = new QueryHistory();
  history.add(finished("up"));
  history.add(finished("down"));
  history.add(finished("up", { tenant: "u" }));
  history.add(finished("up", { wallMs: 90, error: "too much" }));
  const [first, ...others] = history.shapes();
  const { last, count, failedCount, wallMs, slowestMs, samples, cachedSteps } = first ?? {};
  assert.deepEqual(
    { tenant: last?.tenant, query: last?.request.query, error: last?.error },
    { tenant: "t", query: "up", error: "too much" },
  );
  assert.deepEqual(
    { count, failedCount, wallMs, slowestMs, samples, cachedSteps },
    { count: 2, failedCount: 1, wallMs: 100, slowestMs: 90, samples: 200, cachedSteps: 6 },
  );
  assert.equal(others.length, 2);
  assert.deepEqual(
    history.recent().map(({ request }) => request.query),
    ["up", "up", "down", "up"],
  );
});

test("long texts are shortened, and still told apart", () => {
  const history = new QueryHistory({ textMaxCharacters: 10 });
  history.add(finished(`${"x".repeat(9)}😀 and more`, { error: "e".repeat(10_000) }));
  history.add(finished(`${"x".repeat(9)}😀 and other`));
  const texts = history.shapes().map(({ last }) => last.request.query);
  assert.deepEqual(texts, ["xxxxxxxxx\ufffd…", "xxxxxxxxx\ufffd…"]);
  assert.ok(history.shapes().every(({ last }) => last.isShortened));
  assert.ok((history.recent()[1]?.error?.length ?? 0) < 1000);
});

test("whatever is asked, the lists keep to their numbers and to their bytes [slow]", async () => {
  const options = { recentMax: 20, shapesMax: 10, textMaxCharacters: 500, textsMaxBytes: 8000 };
  await fc.assert(
    fc.property(fc.array(fc.nat(800), { maxLength: 100, size: "max" }), (lengths) => {
      const queries = lengths.map((length) => "x".repeat(length));
      const history = new QueryHistory(options);
      for (const query of queries) history.add(finished(query));
      const recent = history.recent();
      const shapes = history.shapes();
      const bytes = (all: readonly FinishedQuery[]): number =>
        all.reduce((sum, { request }) => sum + 2 * request.query.length, 0);
      assert.ok(recent.length <= options.recentMax && shapes.length <= options.shapesMax);
      assert.ok(bytes(recent) <= options.textsMaxBytes);
      assert.ok(bytes(shapes.map(({ last }) => last)) <= options.textsMaxBytes);
      // The newest is always there.
      if (queries.length > 0) assert.equal(recent.length > 0 && shapes.length > 0, true);
    }),
  );
});
