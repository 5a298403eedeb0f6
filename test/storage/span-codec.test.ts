import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { readAggregates } from "../../src/storage/aggregate-parts.ts";
import { decodeSpans, encodeSpans } from "../../src/storage/span-codec.ts";
import { type Span, spansOfSamples } from "../../src/storage/spans.ts";

/** Bounds are rounded up by at most a tenth; everything else is exact. */
function assertStored(found: readonly Span[], expected: readonly Span[]): void {
  const exact = (span: Span): Span => ({ ...span, deviation: 0, incrementMax: 0 });
  assert.deepEqual(found.map(exact), expected.map(exact));
  for (const [i, span] of expected.entries()) {
    if (span.isIrregular) continue;
    for (const name of ["deviation", "incrementMax"] as const) {
      const bound = found[i]![name];
      assert.ok(
        bound >= span[name] * (1 - 1e-12) && bound <= span[name] * 1.1 + Number.MIN_VALUE,
        `${name} ${bound}`,
      );
    }
  }
}

const windowEnd = (timeMs: number): number => Math.floor(timeMs / 100) * 100 + 99;

test("spans stored with encoding 130 stay readable, and another encoding is ignored", () => {
  const stored = "00000000000a821f0614a001505003023c0e821f02040a0f20190abf8901bf8901";
  const { timing, growth } = readAggregates(Buffer.from(stored, "hex"));
  const samples = { times: Float64Array.of(10, 50, 90, 120), values: Float64Array.of(1, 5, 3, 8) };
  assertStored(decodeSpans(timing!, growth), spansOfSamples(samples, windowEnd));
  assert.deepEqual(readAggregates(Buffer.from(stored.replace("0a82", "0a83"), "hex")), {});
});

test("spans of any times and values survive encoding", async () => {
  const sample = fc.tuple(fc.integer({ min: 1, max: 80 }), fc.oneof(fc.maxSafeNat(), fc.double()));
  await fc.assert(
    fc.property(fc.constantFrom(-500, 1.8e12), fc.array(sample), (startMs, samples) => {
      let timeMs: number = startMs;
      const times = Float64Array.from(samples, ([stepMs]) => (timeMs += stepMs));
      const spans = spansOfSamples(
        { times, values: Float64Array.from(samples, ([, value]) => value) },
        windowEnd,
      );
      const { timing, growth } = encodeSpans(spans);
      assertStored(decodeSpans(timing, growth), spans);
    }),
  );
});
