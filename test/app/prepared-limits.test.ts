/** The straight path keeps the limits and the bounds on work that the ordinary path has. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "node:test";
import { ProgramRuns } from "../../src/querier/prepared/program-runs.ts";
import { QueryThreads } from "../../src/querier/query-threads.ts";
import { oneThread } from "../lifecycle/one-thread.ts";
import { startPrepared } from "./prepared-fixture.ts";

test("a rule whose text is over the tenant's limit fails [slow]", async () => {
  using _ = oneThread();
  const site = await startPrepared();
  const timestampMs = site.clock.nowMs();
  await site.write("a", [[{ __name__: "m" }, [{ timestampMs, value: 1 }]]]);
  await site.setOverrides({ a: { max_query_expression_size_bytes: 5 } });
  // The first query of a tenant loads its bucket index.
  await site.ask("a", { query: "up" });
  const outcome = await site.askRule("a", "sum(m)", timestampMs);
  assert.match(JSON.stringify(outcome), /max-query-expression-size-bytes/);
});

test("a query whose labels are too long to keep is not compiled [slow]", async (t) => {
  using _ = oneThread();
  const site = await startPrepared();
  const samples = [{ timestampMs: site.clock.nowMs(), value: 1 }];
  const long = Array.from({ length: 25 }, (_, i) => [`l${i}`, "x".repeat(2000)]);
  await site.write("a", [
    [{ __name__: "about", ...Object.fromEntries(long) }, samples],
    ...Array.from({ length: 200 }, (_, i) => [{ __name__: "m", pod: `p${i}` }, samples] as const),
  ]);
  await site.ask("a", { query: "up" });
  const query = `m * on () group_left (${long.map(([name]) => name).join()}) about > 1`;
  const buffers = t.mock.method(Buffer, "allocUnsafeSlow");
  assert.match((await site.ask("a", { query })).body, /^200 .*"result":\[\]/);
  const largeSizes = buffers.mock.calls
    .flatMap((call) => call.arguments)
    .filter((n) => n > 2 ** 23);
  assert.deepEqual(largeSizes, []);
});

test("a wide query that cannot be prepared is not tried at each evaluation [slow]", async (t) => {
  using _ = oneThread();
  const site = await startPrepared();
  const timestampMs = site.clock.nowMs();
  const samples = [{ timestampMs, value: 1 }];
  const series = (i: number) => [{ __name__: "m", pod: `p${i}` }, samples] as const;
  await site.write(
    "a",
    Array.from({ length: 1100 }, (_, i) => series(i)),
  );
  const jobs = t.mock.method(QueryThreads.prototype, "runWithin");
  for (let run = 0; run < 4; run++) {
    await site.ask("a", { query: "up" });
    // Only the samples can tell that these duplicates meet no partner.
    await site.askRule("a", "absent_one * on () m", timestampMs);
    await site.clock.advance(61_000);
  }
  assert.equal(jobs.mock.calls.filter(({ arguments: [, job] }) => "program" in job).length, 1);
});

test("a wide result that gains a series before each run is prepared only once [slow]", async (t) => {
  using _ = oneThread();
  const site = await startPrepared();
  const timestampMs = site.clock.nowMs();
  const series = (i: number) =>
    [{ __name__: "m", pod: `p${i}` }, [{ timestampMs, value: 1 }]] as const;
  await site.write(
    "a",
    Array.from({ length: 1100 }, (_, i) => series(i)),
  );
  await site.ask("a", { query: "up" });
  const jobs = t.mock.method(QueryThreads.prototype, "runWithin");
  for (let run = 0; run < 5; run++) {
    await site.write("a", [series(1100 + run)]);
    const { body } = await site.ask("a", { query: "m > 0", time: String(timestampMs / 1000) });
    assert.equal(body.split('"pod"').length - 1, 1101 + run);
  }
  assert.equal(jobs.mock.calls.filter(({ arguments: [, job] }) => "program" in job).length, 1);
});

test("a request that has waited while another ruled its text out is not compiled [slow]", async (t) => {
  using _ = oneThread();
  const site = await startPrepared();
  const timestampMs = site.clock.nowMs();
  await site.write("a", [[{ __name__: "m" }, [{ timestampMs, value: 1 }]]]);
  await site.ask("a", { query: "up" });
  // Such a request has passed this check before it waited.
  t.mock.method(ProgramRuns.prototype, "isWorthTrying", () => true);
  const time = String(timestampMs / 1000 + 400);
  for (const query of ["max_over_time(m[10m:1m])", `m @ ${timestampMs / 1000}`])
    assert.match((await site.ask("a", { query, time })).body, /^200 .*"1"]/);
});
