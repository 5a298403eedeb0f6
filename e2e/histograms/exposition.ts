/** A scrape target's page in Prometheus' protobuf format, the only one that has native histograms. */
import { Writer } from "protobufjs";

export const CONTENT_TYPE =
  "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited";

const TYPE = { counter: 0, gauge: 1, histogram: 4, gaugeHistogram: 5 };

type Write = (writer: Writer) => unknown;

const message =
  (field: number, ...parts: readonly Write[]): Write =>
  (writer) => {
    writer.uint32((field << 3) | 2).fork();
    for (const part of parts) part(writer);
    writer.ldelim();
  };
const text =
  (field: number, value: string): Write =>
  (w) =>
    w.uint32((field << 3) | 2).string(value);
const double =
  (field: number, value: number): Write =>
  (w) =>
    w.uint32((field << 3) | 1).double(value);
const unsigned =
  (field: number, value: number): Write =>
  (w) =>
    w.uint32(field << 3).uint64(value);
const signed =
  (field: number, value: number): Write =>
  (w) =>
    w.uint32(field << 3).sint64(value);
const label = (name: string, value: string): Write => message(1, text(1, name), text(2, value));

function exemplar(field: number, scrape: number): Write {
  const nowMs = Date.now();
  const time = message(3, unsigned(1, Math.floor(nowMs / 1000)), unsigned(2, (nowMs % 1000) * 1e6));
  return message(field, label("trace_id", `t${scrape}`), double(2, 0.25 + scrape / 8), time);
}

/** The observations of some scrapes. They spread over time, so buckets keep appearing. */
function observed(from: number, to: number, scale: number, isSigned = false): number[] {
  const values: number[] = [];
  for (let n = from; n <= to; n++) {
    for (let i = 0; i < 4; i++) {
      const size = scale * Math.exp(Math.sin(n * 1.7 + i) * (1 + n / 50));
      values.push((n + i) % 11 === 0 ? 0 : isSigned && i === 1 ? -size : size);
    }
  }
  return values;
}

/** With a `weight` the histogram has float counts. */
function native(values: readonly number[], schema: number, weight?: number): Write[] {
  const zeros = values.filter((value) => value === 0).length;
  const side = (sign: number, field: number): Write[] => {
    const indexes = values
      .filter((value) => Math.sign(value) === sign)
      .map((value) => Math.ceil(Math.log2(Math.abs(value)) * 2 ** schema));
    const buckets = [...Map.groupBy(indexes, (index) => index)].sort(([a], [b]) => a - b);
    return buckets.flatMap(([index, { length }], at) => {
      const [before = -1, { length: lengthBefore } = []] = buckets[at - 1] ?? [];
      return [
        message(field, signed(1, index - before - 1), unsigned(2, 1)),
        weight === undefined
          ? signed(field + 1, length - lengthBefore)
          : double(field + 2, length * weight),
      ];
    });
  };
  return [
    weight === undefined ? unsigned(1, values.length) : double(4, values.length * weight),
    double(2, sumOf(values)),
    signed(5, schema),
    double(6, 2 ** -128),
    weight === undefined ? unsigned(7, zeros) : double(8, zeros * weight),
    ...side(-1, 9),
    ...side(1, 12),
  ];
}

/** Prometheus converts it to custom buckets. */
function classic(values: readonly number[], bounds: readonly number[]): Write[] {
  const bucket = (bound: number): Write =>
    message(3, unsigned(1, values.filter((value) => value <= bound).length), double(2, bound));
  return [unsigned(1, values.length), double(2, sumOf(values)), ...bounds.map(bucket)];
}

function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

/** The page of scrape `n`. */
export function page(n: number): Uint8Array {
  const writer = Writer.create();
  const family = (name: string, type: number, ...metrics: readonly (readonly Write[])[]): void => {
    writer.fork();
    const parts = [text(1, name), text(2, `Help for ${name}.`), unsigned(3, type)];
    for (const part of [...parts, ...metrics.map((metric) => message(4, ...metric))]) part(writer);
    writer.ldelim();
  };
  const pod = (name: string, parts: readonly Write[]) => [label("pod", name), message(7, ...parts)];
  const restartedAt = n - (n % 37);
  family(
    "app_latency",
    TYPE.histogram,
    pod("a", [...native(observed(0, n, 0.1), 3), exemplar(16, n)]),
    pod("b", native(observed(restartedAt, n, 0.3), 3)),
    pod("c", native(observed(0, n, 2, true), n < 70 ? 4 : 1)),
    ...(n % 60 < 45 ? [pod("d", native(observed(0, n, 1), 0))] : []),
  );
  family(
    "app_weighted",
    TYPE.histogram,
    pod("a", native(observed(restartedAt, n, 1, true), 2, 0.25)),
  );
  family("app_queue", TYPE.gaugeHistogram, pod("a", native(observed(n, n + 5, 1), 1)));
  family(
    "app_custom",
    TYPE.histogram,
    pod("a", classic(observed(0, n, 1), [0.1, 1, 2.5])),
    pod("b", classic(observed(restartedAt, n, 1), n < 90 ? [0.1, 1, 2.5] : [0.5, 5])),
  );
  if (n % 50 < 20)
    family("app_changing", TYPE.gauge, [label("pod", "a"), message(2, double(1, n))]);
  else family("app_changing", TYPE.histogram, pod("a", native(observed(0, n, 1), 0)));
  family("app.requests", TYPE.counter, [
    label("pod", "a"),
    label("http.route", "/größe"),
    message(3, double(1, 4 * n), exemplar(2, n)),
  ]);
  return writer.finish();
}
