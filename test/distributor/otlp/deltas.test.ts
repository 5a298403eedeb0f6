import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { advance, type StreamState } from "../../../src/distributor/otlp/deltas/stream.ts";
import {
  add,
  deltaProblem,
  sumTotal,
  type Total,
  zeroFor,
} from "../../../src/distributor/otlp/deltas/totals.ts";
import type { DataPoint } from "../../../src/wire/otlp/data-point.ts";

const T = 1_700_000_000_000;

function pointAt(step: number, total: Total): DataPoint {
  const timeMs = T + 10_000 * step;
  return {
    ...total,
    attributes: [],
    exemplars: [],
    startMs: timeMs - 10_000,
    timeMs,
    isStale: false,
  };
}

function distribution(fields: Partial<Total["distribution"]>): Total {
  return { value: 1, distribution: { ...sumTotal(0).distribution, ...fields } };
}

test("in any order, with retries, failures and changes of bounds, each delta counts once and no sample changes", async () => {
  const attempt = fc.record({
    steps: fc.array(fc.nat(11), { minLength: 1, maxLength: 3 }),
    outcome: fc.constantFrom("stored", "lost", "stored without a response"),
  });
  await fc.assert(
    fc.property(
      fc.array(attempt, { maxLength: 30, size: "max" }),
      fc.array(fc.nat(1)),
      (attempts, bounds) => {
        const stored = new Map<number, number>();
        let state: StreamState | undefined;
        const all = { steps: [...new Array<number>(12).keys()], outcome: "stored" };
        for (const { steps, outcome } of [...attempts, all]) {
          const points = steps.map((step) => {
            const count = 2 ** step;
            const positive = { offset: 0, counts: [count, 0] };
            const total = distribution({ count, positive, bounds: [bounds[step] ?? 0] });
            return { point: pointAt(step, total), fingerprint: step };
          });
          const last =
            stored.size === 0 ? undefined : { timeMs: Math.max(...stored.keys()), value: 0 };
          const step = advance(state, last, {
            family: { kind: "histogram", isCounter: true },
            points,
          });
          assert.equal(step.undecidable, 0);
          const hasFailed = outcome !== "stored";
          state = {
            ...step.state,
            hasFailed,
            unconfirmed: hasFailed ? step.state.unconfirmed : [],
          };
          for (const { timeMs, total } of outcome === "lost" ? [] : step.samples) {
            const { count } = total.distribution;
            assert.equal(stored.get(timeMs) ?? count, count);
            stored.set(timeMs, count);
          }
        }
        const values = [...stored].sort(([a], [b]) => a - b).map(([, value]) => value);
        const increase = values.reduce((sum, value, at) => {
          const before = values[at - 1] ?? value;
          return sum + (value < before ? value : value - before);
        }, 0);
        assert.equal(increase, 2 ** 12 - 1);
      },
    ),
    { seed: 1, numRuns: 300 },
  );
});

test("a retry from before the remembered points is rejected, not counted", () => {
  const family = { kind: "sum", isCounter: true } as const;
  const points = Array.from({ length: 70 }, (_, step) => ({
    point: pointAt(step, sumTotal(1)),
    fingerprint: step,
  }));
  const { state } = advance(undefined, undefined, { family, points });
  const again = advance(state, { timeMs: state.lastMs, value: 70 }, { family, points });
  assert.deepEqual([again.undecidable, again.samples, again.state.total?.value], [6, [], 70]);
});

test("a stream remembers at most 1,024 points, however recent", () => {
  const points = Array.from({ length: 1100 }, (_, fingerprint) => ({
    point: pointAt(0, sumTotal(1)),
    fingerprint,
  }));
  const family = { kind: "sum", isCounter: true } as const;
  const { state } = advance(undefined, undefined, { family, points });
  assert.deepEqual([state.fingerprints.length, state.total?.value], [1024, 1100]);
});

test("exponential histograms of any scales add up to at most 160 buckets, and the scale never rises", async () => {
  const indexOf = (value: number, scale: number): number =>
    Math.ceil(Math.log2(value) * 2 ** scale) - 1;
  const observation = fc.record({
    exponent: fc.integer({ min: -300, max: 300 }),
    scale: fc.integer({ min: -4, max: 20 }),
    isZero: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(observation, { minLength: 1 }), (observations) => {
      let total = zeroFor(distribution({}));
      const values: number[] = [];
      for (const { exponent, scale, isZero } of observations) {
        const value = 1.37 * 2 ** exponent;
        const positive = { offset: indexOf(value, scale) - 1, counts: [0, 1, 0] };
        const delta = distribution({
          count: 1,
          scale,
          ...(isZero ? { zeroCount: 1 } : { positive }),
        });
        assert.equal(deltaProblem("exponentialHistogram", true, delta), undefined);
        const next = add("exponentialHistogram", total, delta);
        assert.ok(next.distribution.scale <= total.distribution.scale);
        if (isZero) assert.equal(next.distribution.scale, total.distribution.scale);
        else values.push(value);
        total = next;
      }
      const { scale, positive, count, zeroCount } = total.distribution;
      assert.deepEqual(
        [count, zeroCount],
        [observations.length, observations.length - values.length],
      );
      assert.ok(positive.counts.length <= 160);
      assert.deepEqual(
        positive.counts.flatMap((one, at) => new Array<number>(one).fill(positive.offset + at)),
        values.map((value) => indexOf(value, scale)).sort((a, b) => a - b),
      );
    }),
    { seed: 1 },
  );
});

test("a histogram is added whatever its count, unless no float can reach its buckets", () => {
  const problem = (count: number, offset: number): string =>
    deltaProblem(
      "exponentialHistogram",
      true,
      distribution({ count, scale: 0, positive: { offset, counts: [1] } }),
    ) ?? "";
  assert.equal(problem(2, 0), "");
  assert.match(problem(1, 2 ** 29), /beyond the range/);
});

test("a total whose push failed does not replace what another owner has stored since", () => {
  const family = { kind: "sum", isCounter: true } as const;
  const delta = (step: number, value: number) => ({
    family,
    points: [{ point: pointAt(step, sumTotal(value)), fingerprint: value }],
  });
  const first = { ...advance(undefined, undefined, delta(1, 1)).state, unconfirmed: [] };
  // The other owner's 100 is earlier than the failed 10, or at the same time.
  for (const step of [2, 3]) {
    const failed = advance(first, { timeMs: first.lastMs, value: 1 }, delta(3, 10)).state;
    const stored = { timeMs: T + 10_000 * step, value: 101 };
    const next = advance({ ...failed, hasFailed: true }, stored, delta(4, 1000));
    assert.deepEqual(
      next.samples.map(({ total }) => total.value),
      [1101],
    );
  }
});
