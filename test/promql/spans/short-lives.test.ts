/** Series that begin and end inside a window, with raw data and after it has expired. */
import assert from "node:assert/strict";
import test from "node:test";
import type { QueryOptions } from "../../../src/promql/plan/plan.ts";
import type { Sample } from "../../tsdb/downsample/fixtures.ts";
import {
  DAY,
  DownsampledStore,
  HOUR,
  MINUTE,
  rowsOf,
  type StoreOptions,
} from "../downsampled-fixture.ts";

const START = Date.UTC(2026, 0, 5);
const SCRAPE = 30_000;

const STORES: readonly StoreOptions[] = [
  {},
  ...[5 * MINUTE, HOUR].flatMap((finestMs) =>
    ([undefined, "earlier version", "Thanos"] as const).map((writer) => ({ finestMs, writer })),
  ),
];

function life(fromMs: number, toMs: number, value = (_scrape: number) => 1): Sample[] {
  const samples = Array.from(
    { length: (toMs - fromMs) / SCRAPE },
    (_, i): Sample => [START + fromMs + i * SCRAPE, value(i)],
  );
  return [...samples, [START + toMs, "stale"]];
}

function steps(
  fromMs: number,
  toMs: number,
  stepMs: number,
  { finestMs }: StoreOptions,
): QueryOptions {
  return {
    startMs: START + fromMs,
    endMs: START + toMs,
    stepMs,
    lookbackMs: 5 * MINUTE,
    subqueryStepMs: MINUTE,
    delayedNameRemoval: false,
    lacksRaw: finestMs !== undefined,
  };
}

for (const replicas of [1, 2]) {
  test(`the increase of ten counters that live for ten minutes, from ${replicas} replicas`, async () => {
    const counters = Array.from({ length: 10 * replicas }, (_, i) => {
      const fromMs = HOUR + (i % 10) * 67 * MINUTE;
      return life(fromMs, fromMs + 10 * MINUTE, (scrape) => 30 * scrape);
    });
    const store = await DownsampledStore.of(counters, (i) => ({
      __name__: "cpu_total",
      pod: `${i % 10}`,
      replica: `${i >= 10}`,
    }));
    for (const stored of STORES) {
      const options = { ...steps(7 * DAY, 7 * DAY, DAY, stored), replicaLabels: ["replica"] };
      const result = await store.ask("sum(increase(cpu_total[7d]))", options, stored);
      // 570 each, and half a scrape of extrapolation at the end.
      assert.deepEqual(rowsOf(result), [[5850]], JSON.stringify(stored));
      assert.equal(
        result.infos.some((info) => info.includes("approximate")),
        options.lacksRaw,
      );
    }
  });
}

for (const minute of [57, 60, 61]) {
  test(`a version that is replaced at minute ${minute}, and later restored, never meets the other one`, async () => {
    const [changeMs, backMs, endMs] = [minute * MINUTE, 200 * MINUTE, 6 * HOUR];
    const store = await DownsampledStore.of(
      [
        life(0, endMs, () => 2),
        [...life(0, changeMs), ...life(backMs, endMs)],
        life(changeMs, backMs),
      ],
      (i) =>
        i === 0
          ? { __name__: "load", host: "a" }
          : { __name__: "build_info", host: "a", version: `${i}` },
    );
    const join = "load * on (host) group_left (version) build_info";
    for (const stepMs of [30 * MINUTE, MINUTE]) {
      const raw = rowsOf(
        await store.ask(join, { ...steps(0, 5 * HOUR, stepMs, {}), resolutionMaxMs: 0 }),
      );
      for (const stored of STORES) {
        const options = steps(0, 5 * HOUR, stepMs, stored);
        const [counts] = rowsOf(await store.ask("count(build_info)", options, stored));
        assert.deepEqual(new Set(counts), new Set([1]), JSON.stringify(stored));
        assert.deepEqual(
          rowsOf(await store.ask(join, options, stored)),
          raw,
          JSON.stringify(stored),
        );
      }
    }
  });
}
