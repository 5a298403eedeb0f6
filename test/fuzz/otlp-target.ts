/**
 * Runs of the fuzzer of OTLP: damaged requests in protobuf and JSON. Each is refused as malformed or too large, or becomes a
 * remote write request that protobufjs decodes, with as many samples as the translation claims.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { encodeOtlp } from "../../e2e/harness/otlp.ts";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { type Translation, translate } from "../../src/distributor/otlp/translate.ts";
import { decodeHistogram } from "../../src/wire/histogram.ts";
import { anyOtlpRequest, finish, transcode } from "../testkit/otlp.ts";
import { decodeWriteRequest } from "../testkit/write-request.ts";
import { Chance } from "./chance.ts";
import { type FuzzTarget, type FuzzVerdict, RUNS_PER_BATCH } from "./target.ts";

const TELLING_BYTES = [0, 1, 0x0a, 0x12, 0x3a, 0x7f, 0x80, 0xff, ...Buffer.from('{}[]",:\\-e')];
const DEFAULTS = defaultConfig().limits;

export class OtlpTarget implements FuzzTarget {
  readonly #seed: number;
  #batch = -1;
  #bodies: readonly (readonly [protobuf: Buffer, json: Buffer])[] = [];

  constructor(seed: number) {
    this.#seed = seed;
  }

  async run(index: number): Promise<FuzzVerdict> {
    const chance = new Chance(new SeededRandom(this.#seed + index), TELLING_BYTES);
    const [protobuf, json] = chance.pick(await this.#bodiesOf(Math.floor(index / RUNS_PER_BATCH)));
    const isJson = chance.below(2) === 0;
    const whole = isJson ? json : protobuf;
    const body = Buffer.from(chance.below(5) === 0 ? whole : chance.mutate(whole));
    let translation: Translation;
    try {
      translation = finish(translate(isJson ? transcode(body) : body, optionsOf(chance)));
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      assert.ok(
        error.code === "otlp-too-large" || !body.equals(whole),
        "a valid request was refused",
      );
      return "refused";
    }
    if (isJson) JSON.parse(body.toString());
    let samples = 0;
    for (const series of decodeWriteRequest(translation.body).timeseries) {
      const { labels, histograms = [] } = series;
      const name = Buffer.from(labels[0]?.value ?? []).toString();
      const isStarts = labels.some(({ value }) => Buffer.from(value).includes("-starts"));
      if (name !== "target_info" && !isStarts) samples += series.samples.length + histograms.length;
      for (const bytes of histograms) {
        const { positiveSpans, positiveBuckets } = decodeHistogram(bytes).histogram;
        assert.equal(
          positiveSpans.reduce((sum, { length }) => sum + length, 0),
          positiveBuckets.length,
        );
      }
    }
    assert.equal(samples, translation.samples);
    return "accepted";
  }

  async #bodiesOf(batch: number): Promise<readonly (readonly [Buffer, Buffer])[]> {
    if (batch !== this.#batch) {
      const requests = await fc.sample(anyOtlpRequest, { seed: this.#seed + batch, numRuns: 8 });
      this.#bodies = requests.map((one) => [encodeOtlp(one), Buffer.from(JSON.stringify(one))]);
      this.#batch = batch;
    }
    return this.#bodies;
  }
}

function optionsOf(chance: Chance): Parameters<typeof translate>[1] {
  const maybe = (): boolean => chance.below(2) === 0;
  return {
    limits: {
      ...DEFAULTS,
      otelTranslationStrategy: chance.pick([
        "",
        "UnderscoreEscapingWithSuffixes",
        "NoTranslation",
      ] as const),
      otelConvertHistogramsToNhcb: maybe(),
      otelPromoteScopeMetadata: maybe(),
      otelNativeDeltaIngestion: maybe(),
      promoteOtelResourceAttributes: ["a.b", "a_b"],
    },
    bytesMax: chance.pick([2000, 2 ** 24, 2 ** 24]),
    tooLarge: () => new OpError("otlp-too-large", "too large"),
    sliceBytes: 500,
  };
}
