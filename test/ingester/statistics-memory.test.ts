import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const MIB = 2 ** 20;
const VALUES = 10_000;

test("label statistics wait for the budget and can be cancelled, also with a caller's share", async () => {
  const clock = new TestClock();
  const peers = new MemoryBudget({ limitBytes: 64 * MIB });
  const slicer = new TimeSlicer(clock, { peers });
  const fixture = await IngesterFixture.start({ clock, deps: { slicer } });
  await fixture.push(
    "t",
    Array.from({ length: VALUES }, (_, i) => ({
      labels: { __name__: "m", pod: String(i) },
      samples: [[clock.nowMs(), 1]],
    })),
  );
  const other = peers.open("t");
  await other.reserve(64 * MIB);
  const client = new AbortController();
  const [cancelled, kept] = [client.signal, undefined].map((signal) =>
    fixture.ingester.labelStatistics("t", {
      ...{ matchers: [], names: ["pod"], valuesMax: 0, sizeMaxBytes: 0 },
      signal,
      budget: slicer.budgetFor("t", undefined),
    }),
  );
  await settle();
  assert.equal(peers.waitingCount, 2);
  client.abort(new Error("gone"));
  await assert.rejects(async () => await cancelled, /gone/);
  other.close();
  assert.equal((await kept)?.labels[0]?.values.length, VALUES);
  assert.equal(peers.usedBytes, 0);
});
