import assert from "node:assert/strict";
import { test } from "node:test";
import type { FastifyRequest } from "fastify";
import { FailedPushes } from "../../src/status/failed-pushes.ts";
import { TestClock } from "../testkit/test-clock.ts";

test("only a push whose status makes its sender retry counts as failed", () => {
  const counts = (status: number, isPush = true): boolean => {
    const failed = new FailedPushes(new TestClock());
    const request = { tenant: "t", routeOptions: { config: { isPush } } } as FastifyRequest;
    failed.count(request, { access: "write", status });
    return failed.of("t") !== undefined;
  };
  const statuses = [200, 202, 400, 401, 413, 429, 499, 500, 503];
  assert.deepEqual(
    statuses.filter((status) => counts(status)),
    [429, 499, 500, 503],
  );
  assert.equal(counts(500, false), false);
});

test("a run of failures ends after five minutes without one", async () => {
  const clock = new TestClock();
  const failed = new FailedPushes(clock);
  failed.note("t");
  await clock.advance(300_000);
  failed.note("t");
  assert.deepEqual(
    [failed.of("t"), failed.of("u")],
    [{ firstAgoMs: 300_000, lastAgoMs: 0 }, undefined],
  );
  await clock.advance(300_001);
  assert.equal(failed.of("t"), undefined);
  failed.note("t");
  assert.deepEqual(failed.of("t"), { firstAgoMs: 0, lastAgoMs: 0 });
});
