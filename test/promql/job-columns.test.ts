import assert from "node:assert/strict";
import { test } from "node:test";
import { freeingColumns, newColumn } from "../../src/promql/engine/job-columns.ts";

test("a job's large columns are freed at its end, up to a bound, and no others", () => {
  const before = newColumn(100_000);
  const lengths = [100, 100_000, 6_000_000, 6_000_000];
  const columns = freeingColumns(() => lengths.map((length) => newColumn(length)));
  const after = newColumn(100_000);
  freeingColumns(() => undefined);
  assert.deepEqual(
    [before, ...columns, after].map(({ buffer }) => buffer.detached),
    [false, false, true, true, false, false],
  );
});
