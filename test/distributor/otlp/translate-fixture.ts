/** Translates OTLP resources, and decodes the remote write request that results. */
import protobuf from "protobufjs";
import { encodeOtlp } from "../../../e2e/harness/otlp.ts";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { translate } from "../../../src/distributor/otlp/translate.ts";
import type { Limits } from "../../../src/model/limits.ts";
import { decodeHistogram } from "../../../src/wire/histogram.ts";
import { finish } from "../../testkit/otlp.ts";

export const DEFAULTS: Limits = defaultConfig().limits;

/** Sample values as bits, to see staleness markers. */
const WRITE_REQUEST = protobuf
  .parse(`syntax = "proto3";
    message Request { repeated Series series = 1; repeated Metadata metadata = 3; }
    message Series { repeated Label labels = 1; repeated Sample samples = 2; repeated Exemplar exemplars = 3;
      repeated bytes histograms = 4; int64 created = 6; }
    message Label { string name = 1; string value = 2; }
    message Sample { fixed64 bits = 1; int64 time = 2; }
    message Exemplar { repeated Label labels = 1; double value = 2; int64 time = 3; }
    message Metadata { int32 type = 1; string name = 2; string help = 4; string unit = 5; }`)
  .root.lookupType("Request");

type Labels = readonly { name: string; value: string }[];

interface Written {
  readonly metadata: readonly object[];
  readonly series: readonly {
    labels: Labels;
    samples: readonly { bits: bigint; time: bigint }[];
    exemplars: readonly { labels: Labels; value: number; time: bigint }[];
    histograms: readonly Uint8Array[];
    created: bigint;
  }[];
}

export function labelText(labels: Labels): string {
  const pairs = labels.map(({ name, value }) => (name === "__name__" ? value : `${name}=${value}`));
  return [pairs[0], ...pairs.slice(1).sort()].join(" ");
}

function valueText(bits: bigint): string {
  return bits === 0x7ff0000000000002n
    ? "stale"
    : String(new Float64Array(BigUint64Array.of(bits).buffer)[0]);
}

export function optionsOf(
  limits: Partial<Limits>,
  bytesMax = 2 ** 24,
): Parameters<typeof translate>[1] {
  return {
    limits: { ...DEFAULTS, ...limits },
    bytesMax,
    tooLarge: () => new Error("too large"),
    sliceBytes: 1000,
  };
}

export function run(resources: readonly object[], limits: Partial<Limits> = {}) {
  const translation = finish(
    translate(encodeOtlp({ resourceMetrics: resources }), optionsOf(limits)),
  );
  const written = WRITE_REQUEST.toObject(WRITE_REQUEST.decode(translation.body), {
    longs: BigInt,
    defaults: true,
  }) as Written;
  const lines = written.series.map(({ labels, samples }) =>
    [labelText(labels), ...samples.map(({ bits }) => valueText(bits))].join(" "),
  );
  const histograms = written.series.flatMap((one) =>
    one.histograms.map((bytes) => decodeHistogram(bytes).histogram),
  );
  return { ...translation, ...written, lines, histograms };
}
