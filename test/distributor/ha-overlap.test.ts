import assert from "node:assert/strict";
import { test } from "node:test";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { RealReplicas } from "./real-replicas.ts";

test("a long gap in the open chunk does not make a short one pass for the scrape interval", async () => {
  await using cluster = new RealReplicas();
  const instances = grow({ count: 3, tokenCount: 8 });
  await cluster.setRing(viewOf(alive(...instances)));
  /** Scrape 31 is now, and replica b scrapes 100 ms after a. */
  const push = (replica: "a" | "b", scrapes: readonly number[]) => {
    const firstMs = NOW_MS - 31 * 15_000 + (replica === "b" ? 100 : 0);
    const samples = scrapes.map((scrape) => [firstMs + scrape * 15_000, scrape] as const);
    return cluster.push([namedSeries("m", { cluster: "c", __replica__: replica }, samples)]);
  };
  const old = [0, 1, 2, 3, 6, 7, 8, 9, 30, 31];
  await push("a", old);
  await cluster.clock.advance(31_000);
  assert.equal((await push("b", [1, 2, 3])).status, 200);
  assert.equal((await push("b", [4, 5])).status, 200);
  const [stored = []] = Object.values(await cluster.ingester("i-002").read("t"));
  assert.deepEqual(
    stored.map(([, value]) => Number(value)),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 30, 31],
  );
});
