/** The explain endpoint: a plan in place of an answer, and the same refusals as the query itself. */
import assert from "node:assert/strict";
import test from "node:test";
import { queryFixture, STAND_IN } from "../querier/query-fixture.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";

test("a plan, without a query having run [slow]", async () => {
  const source = new MemoryQueryable({});
  source.select = () => Promise.reject(new Error("explaining reads nothing"));
  await using api = queryFixture([source], { workerFile: STAND_IN });
  const range = await api.get("explain?query=sum(rate(m[5m]))&start=3600&end=7200&step=1m");
  assert.equal(range.status, 200);
  assert.equal(range.body.data.plan.tree.operator, "sum");
  assert.equal(
    range.body.data.text,
    `61 steps from 1970-01-01T01:00:00.000Z to 1970-01-01T02:00:00.000Z, every 1m

sum          holds a row for each group
└─ rate
   └─ m[5m]  read 1

read 1: m
   1970-01-01T00:55:00.001Z to 1970-01-01T02:00:00.000Z; labels: none; raw samples

read 1: about 0 series, 0 chunks`,
  );
  const instant = await api.post("explain", "query=m&time=60");
  assert.match(instant.body.data.text, /^at 1970-01-01T00:01:00.000Z\n/);
});

test("wrong queries are refused as if they were asked", async () => {
  await using api = queryFixture([new MemoryQueryable({})], { workerFile: STAND_IN });
  for (const parameters of ["query=sum(", "query=m[5m]&start=1&end=2&step=1", "query=m&time=x"]) {
    const name = parameters.includes("step") ? "query_range" : "query";
    const asked = await api.get(`${name}?${parameters}`);
    const explained = await api.get(`explain?${parameters}`);
    assert.equal(explained.status, 400);
    assert.deepEqual(explained.body, asked.body);
  }
});
