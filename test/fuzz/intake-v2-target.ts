/**
 * Throws mutated remote write 2.0 bodies with histograms, exemplars and metadata at the intake kernel and checks, for each:
 *
 *     no trap, no write outside of a buffer; a body that was not mutated is accepted
 *     the floats of what is accepted are those that protobufjs reads (twin.ts)
 *     histograms that are kept are valid, and without malformed ones they are all the valid ones
 *     the kernel's frame is that of the TypeScript encoder; error messages are of bounded length
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import snappyjs from "snappyjs";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { problemText } from "../../src/distributor/messages.ts";
import type { IntakeLimits, IntakeRows } from "../../src/kernel/host/intake.ts";
import { CUSTOM_BUCKETS_SCHEMA, type Histogram } from "../../src/model/histogram.ts";
import { decodeHistogram, encodeHistogram } from "../../src/wire/histogram.ts";
import { decodePushFrame, encodePushFrame } from "../../src/wire/push-frame.ts";
import { LIMITS, NOW, newKernel, rowsOf } from "../kernel/intake-fixture.ts";
import { anyHistogram, samplesOf } from "../testkit/histograms.ts";
import { compress } from "../testkit/remote-write.ts";
import { messageV2, rawRequestV2, requestV2, type SentSeries } from "../testkit/remote-write-v2.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { Chance } from "./chance.ts";
import { type FuzzTarget, type FuzzVerdict, RUNS_PER_BATCH } from "./target.ts";
import { rowOf } from "./twin.ts";

const TELLING_BYTES = [
  0x00, 0x01, 0x08, 0x0a, 0x12, 0x1a, 0x22, 0x2a, 0x30, 0x5a, 0x62, 0x7f, 0x80, 0xff,
];
const TEXTS = ["job", "a", "b", "x.y", "é", "", "v".repeat(130)];
const V2: IntakeLimits = { ...LIMITS, utf8Names: true, format: "2.0", wantsZeros: true };
const FLOATS_ONLY: IntakeLimits = {
  ...V2,
  histograms: { mode: "ignore", bucketsMax: 0, reduces: false },
};
const REDUCING: IntakeLimits = {
  ...V2,
  histograms: { mode: "accept", bucketsMax: 2, reduces: true },
};
const TENANT_LIMITS = defaultConfig().limits;

interface RawSeries extends Pick<TimeSeries, "samples"> {
  readonly refs: number[];
  readonly histograms: Uint8Array[];
  readonly metadata: { readonly help: number; readonly unit: number } | null;
}

export class IntakeV2Target implements FuzzTarget {
  /** Ids of the error messages that were built. */
  readonly messageIds = new Set<string>();
  #kernel = newKernel();
  readonly #seed: number;
  #histograms: readonly Histogram[] = [];

  constructor(seed: number) {
    this.#seed = seed;
  }

  async run(index: number): Promise<FuzzVerdict> {
    if (this.#histograms.length === 0)
      this.#histograms = await fc.sample(anyHistogram, { seed: this.#seed, numRuns: 200 });
    if (index % RUNS_PER_BATCH === 0) this.#kernel = newKernel();
    const chance = new Chance(new SeededRandom(this.#seed * 1_000_003 + index), TELLING_BYTES);
    const series = Array.from({ length: chance.below(4) }, () => this.#series(chance));
    const message = messageV2(requestV2(series, chance.pick([0, 0, 0, 125])));
    const isMutated = chance.below(3) > 0;
    const body = compress(isMutated ? chance.mutate(message) : message);
    try {
      const { kind } = this.#kernel.decode("t", body, FLOATS_ONLY);
      assert.ok(kind === "rows" || (isMutated && kind !== "out-of-memory"), kind);
      if (kind === "rows") this.#check(body);
      assert.ok(this.#kernel.guardsIntact, "a guard was overwritten");
      return kind === "rows" ? "accepted" : "refused";
    } catch (error) {
      throw new Error(`body (base64): ${body.toString("base64")}`, { cause: error });
    }
  }

  #series(chance: Chance): SentSeries {
    const labels = () =>
      Object.fromEntries(
        Array.from({ length: chance.below(3) }, () => [chance.pick(TEXTS), chance.pick(TEXTS)]),
      );
    const isFloat = chance.below(3) === 0;
    const sample = (at: number): NonNullable<SentSeries["samples"]>[number] => {
      if (isFloat) return [NOW + chance.below(4), chance.below(3)];
      const message = encodeHistogram(chance.pick(this.#histograms), NOW + at);
      return [0, chance.below(2) === 0 ? message : chance.mutate(message)];
    };
    return {
      labels: { __name__: chance.pick(TEXTS), ...labels() },
      samples: Array.from({ length: chance.below(3) }, (_, at) => sample(at)),
      exemplars: chance.below(4) === 0 ? [{ labels: labels(), value: 1, timestamp: NOW }] : [],
      metadata: { type: chance.below(9), help: chance.pick(TEXTS), unit: "" },
      created: chance.below(2) * (NOW - chance.below(100)),
    };
  }

  #check(body: Uint8Array): void {
    const series = libraryDecode(body);
    const bounds = { minTimeMs: BigInt(V2.minTimeMs), maxTimeMs: BigInt(V2.maxTimeMs) };
    const floats = rowsOf(this.#kernel.decode("t", body, FLOATS_ONLY));
    const expected = series?.flatMap((one) => rowOf(one, bounds) ?? []);
    if (expected !== undefined) {
      assert.equal(Buffer.from(floats.ids).toString("hex"), expected.map(({ id }) => id).join(""));
      assert.deepEqual(
        [...floats.timestampsMs],
        expected.flatMap(({ timesMs }) => timesMs),
      );
      assert.deepEqual(
        [...floats.values],
        expected.flatMap(({ values }) => values),
      );
    }
    for (const limits of [V2, REDUCING]) {
      this.#kernel.resendPending("t");
      const rows = rowsOf(this.#kernel.decode("t", body, limits));
      for (const problem of rows.problems) {
        const text = problemText(problem, TENANT_LIMITS);
        assert.ok(text.includes(`(err-mimir-${problem.code})`) && text.length < 1024, text);
        this.messageIds.add(problem.code);
      }
      assert.ok(rows.startAgesMs?.every((ageMs) => ageMs <= 300_000) ?? true);
      const kept = histogramsOf(rows);
      for (const one of kept ?? [])
        assert.ok(isValid(one) && (one.isStale === true || one.schema <= 8), JSON.stringify(one));
      const isJudged = rows.rejections.every(({ code }) =>
        /native-histogram-(?!invalid)/.test(code),
      );
      if (limits === V2 && isJudged && series !== undefined) {
        const sent = series.flatMap(({ histograms = [] }) => histograms.map((one) => decoded(one)));
        if (sent.every((one) => one !== undefined))
          assert.equal(kept?.length, sent.filter(isValid).length);
      }
      assert.ok(!("malformed" in decodePushFrame(encodePushFrame(rows))));
    }
  }
}

/** Undefined where protobufjs is the stricter one, as with overlong varints, or cuts a number to 32 bits. */
function libraryDecode(body: Uint8Array): TimeSeries[] | undefined {
  const bytes = snappyjs.uncompress(body);
  let message;
  try {
    message = rawRequestV2.decode(bytes);
  } catch {
    return undefined;
  }
  const options = { longs: BigInt, arrays: true, defaults: true };
  const { symbols, series } = rawRequestV2.toObject(message, options) as {
    symbols: Uint8Array[];
    series: RawSeries[];
  };
  return series.flatMap(({ refs, samples, histograms, metadata }) => {
    const all = [...refs, metadata?.help ?? 0, metadata?.unit ?? 0];
    if (refs.length % 2 === 1 || all.some((ref) => ref >= symbols.length)) return [];
    const labels = Array.from({ length: refs.length / 2 }, (_, at) => ({
      name: symbols[refs[2 * at]!]!,
      value: symbols[refs[2 * at + 1]!]!,
    }));
    return { labels, samples, histograms };
  });
}

function decoded(message: Uint8Array): Histogram | undefined {
  try {
    return decodeHistogram(message).histogram;
  } catch {
    return undefined;
  }
}

function histogramsOf(rows: IntakeRows): Histogram[] | undefined {
  try {
    return samplesOf(rows).flatMap(([, value]) => (typeof value === "number" ? [] : value));
  } catch {
    return undefined;
  }
}

/** Prometheus' rules. */
function isValid(one: Histogram): boolean {
  if (one.isStale) return true;
  const { schema, customValues: bounds, positiveSpans, negativeSpans } = one;
  const isCustom = schema === CUSTOM_BUCKETS_SCHEMA;
  const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0);
  const sides = [
    [positiveSpans, one.positiveBuckets],
    [negativeSpans, one.negativeBuckets],
  ] as const;
  for (const [spans, buckets] of sides) {
    if (spans.some(({ offset }, at) => offset < 0 && (at > 0 || isCustom))) return false;
    if (sum(spans.map(({ length }) => length)) !== buckets.length) return false;
    if (buckets.some((count) => count < 0)) return false;
  }
  if (isCustom) {
    if (negativeSpans.length > 0 || one.zeroCount !== 0 || one.zeroThreshold !== 0) return false;
    if (
      !bounds.every(
        (bound, at) => (at === 0 || bound > (bounds[at - 1] as number)) && bound < Infinity,
      )
    )
      return false;
    if (sum(positiveSpans.map(({ offset, length }) => offset + length)) > bounds.length + 1)
      return false;
  } else if (schema < -4 || schema > 52 || bounds.length > 0) return false;
  const total = sum([one.zeroCount, ...one.positiveBuckets, ...one.negativeBuckets]);
  return one.isFloat || (Number.isNaN(one.sum) ? total <= one.count : total === one.count);
}
