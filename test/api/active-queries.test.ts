/** Queries under way: who asked what, how far it is, and what becomes of it when an operator ends it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type QueryFixture, queryFixture, STAND_IN } from "../querier/query-fixture.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { settle } from "../testkit/test-clock.ts";

const stored = [testSeries({ __name__: "spin" }, 1_700_000_000_000 - 60_000, 15_000, [1, 2])];

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await settle();
}

/** One evaluates and never ends, the other waits for its place. */
async function withTwo(api: QueryFixture) {
  const running = api.get("query?query=spin");
  const stageOf = (at: number) => api.overview.active.all()[at]?.call.stats.stage;
  await until(() => stageOf(0) === "expression evaluation");
  const waiting = api.get("query_range?query=up&start=1&end=61&step=10");
  await until(() => api.overview.active.all().length === 2);
  return { running, waiting };
}

test("a query is listed from its first moment to its last, and ends when an operator says so [slow]", async () => {
  await using api = queryFixture([new MemoryQueryable({ t: stored })], {
    workerFile: STAND_IN,
    concurrentMax: 1,
  });
  const { running, waiting } = await withTwo(api);
  const { active } = api.overview;
  const [first, second] = active.all();
  assert.deepEqual(
    [first?.op, first?.call.tenant, first?.call.request?.query, first?.call.stats.fetchedSeries],
    ["query", "t", "spin", 1],
  );
  assert.deepEqual(
    [second?.op, second?.call.stats.stage, second?.call.request?.endMs],
    ["query_range", "query queue", 61_000],
  );
  assert.equal(second?.caller.clientAddress, "127.0.0.1");

  for (const [query, answer] of [
    [second, waiting],
    [first, running],
  ] as const) {
    assert.equal(active.kill(query?.id ?? ""), true);
    const { status, body } = await answer;
    assert.deepEqual(
      [status, body.errorType, body.error],
      [422, "canceled", "the query was canceled by an operator or a user of its tenant"],
    );
    assert.equal(active.kill(query?.id ?? ""), false);
  }
  assert.deepEqual(active.all(), []);
  // The only thread, which would never have ended by itself, is free.
  assert.equal((await api.get("query?query=up")).status, 200);
  assert.deepEqual(
    api.overview.history.recent().map(({ request, error }) => [request.query, error]),
    [
      ["up", undefined],
      ["spin", "the query was canceled by an operator or a user of its tenant"],
      ["up", "the query was canceled by an operator or a user of its tenant"],
    ],
  );
});

test("other requests are not listed", async () => {
  const seen: number[] = [];
  await using api = queryFixture([
    new (class extends MemoryQueryable {
      override labelNames(): Promise<string[]> {
        seen.push(api.overview.active.all().length);
        return Promise.resolve([]);
      }
    })({}),
  ]);
  await api.get("labels");
  await api.get("query?query=sum(");
  assert.deepEqual(seen, [0]);
  assert.equal(api.overview.active.all().length, 0);
});
