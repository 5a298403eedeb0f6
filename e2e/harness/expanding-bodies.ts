/** Push bodies that take far more memory decoded than on the wire, and ordinary ones of the same size. */
import { gzipSync, zstdCompressSync } from "node:zlib";
import protobuf from "protobufjs/light.js";
import { compressSync } from "snappy";

export interface PushBody {
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

/** Of about `bytes` when decompressed. */
type Shape = (bytes: number, nowMs: number) => PushBody;

const writer = (): protobuf.Writer => protobuf.Writer.create();
const NOTHING = Buffer.alloc(0);

function field(id: number, ...parts: readonly (Uint8Array | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const head = writer()
    .uint32((id << 3) | 2)
    .uint32(content.length);
  return Buffer.concat([head.finish(), content]);
}

function repeated(unit: Uint8Array, bytes: number): Buffer {
  return Buffer.alloc(Math.floor(bytes / unit.length) * unit.length, unit);
}

function numbered(bytes: number, unit: (n: number) => Uint8Array): Buffer {
  const count = Math.floor(bytes / unit(1_000_000).length);
  return Buffer.concat(Array.from({ length: count }, (_, n) => unit(n)));
}

function remoteWrite(version: 1 | 2, ...parts: readonly Uint8Array[]): PushBody {
  const proto = version === 1 ? "prometheus.WriteRequest" : "io.prometheus.write.v2.Request";
  return {
    path: "/api/v1/push",
    headers: { "content-type": `application/x-protobuf;proto=${proto}` },
    body: Buffer.from(compressSync(Buffer.concat(parts))),
  };
}

function otlp(plain: Buffer, type = "x-protobuf", encoding = "zstd"): PushBody {
  return {
    path: "/otlp/v1/metrics",
    headers: { "content-type": `application/${type}`, "content-encoding": encoding },
    body: (encoding === "zstd" ? zstdCompressSync : gzipSync)(plain),
  };
}

const label = (name: string, value: string): Buffer => field(1, field(1, name), field(2, value));
const NAME = label("__name__", "m");
const sample = (timeMs: number): Buffer =>
  field(2, writer().uint32(9).double(1).uint32(16).int64(timeMs).finish());
const symbols = (...texts: readonly string[]): Buffer =>
  Buffer.concat(["", ...texts].map((text) => field(4, text)));

const attribute = (id: number, key: string, value: string): Buffer =>
  field(id, field(1, key), field(2, field(1, value)));
function nanos(id: number, timeMs: number): Buffer {
  const bytes = Buffer.alloc(9, (id << 3) | 1);
  bytes.writeBigUInt64LE(BigInt(timeMs) * 1_000_000n, 1);
  return bytes;
}
const ONE = writer().uint32(33).double(1).finish();
const point = (timeMs: number, ...more: readonly Uint8Array[]): Buffer =>
  field(1, nanos(2, timeMs - 1000), nanos(3, timeMs), ONE, ...more);
const resource = (attributes: Uint8Array, data: Uint8Array): Buffer =>
  field(1, field(1, attributes), field(2, field(2, field(1, "m"), data)));
const gauge = (points: Uint8Array): Buffer => field(5, points);
const deltaSum = (points: Uint8Array): Buffer => field(7, points, Uint8Array.of(16, 1, 24, 1));

export const EXPANDING: Readonly<Record<string, Shape>> = {
  "1.0, empty samples": (bytes) => remoteWrite(1, field(1, NAME, repeated(field(2), bytes))),
  "1.0, samples of one time": (bytes) =>
    remoteWrite(1, field(1, NAME, repeated(field(2, Buffer.from("108080808001", "hex")), bytes))),
  "1.0, empty labels": (bytes, nowMs) =>
    remoteWrite(1, repeated(field(1, repeated(field(1), 1e6), sample(nowMs)), bytes)),
  "1.0, buckets": (bytes) =>
    remoteWrite(1, field(1, NAME, field(4, field(12, Buffer.alloc(bytes))))),
  "1.0, spans": (bytes) => remoteWrite(1, field(1, NAME, field(4, repeated(field(11), bytes)))),
  "1.0, labels of one exemplar": (bytes) =>
    remoteWrite(1, field(1, NAME, field(3, repeated(field(1), bytes)))),
  "1.0, labels of many exemplars": (bytes) =>
    remoteWrite(1, field(1, NAME, repeated(field(3, repeated(field(1), 4000)), bytes))),
  "1.0, metadata": (bytes) =>
    remoteWrite(
      1,
      numbered(Math.min(bytes, 4e6), (n) => field(3, field(2, `m${n}`))),
    ),
  "2.0, empty symbols": (bytes) => remoteWrite(2, repeated(field(4), bytes)),
  "2.0, references": (bytes) => remoteWrite(2, symbols(), field(5, field(1, Buffer.alloc(bytes)))),
  "2.0, one long symbol": (bytes, nowMs) => {
    const series = field(5, field(1, Uint8Array.of(1, 2, 3, 4)), sample(nowMs));
    const table = symbols("__name__", "m", "a", "x".repeat(60_000));
    return remoteWrite(2, table, repeated(series, Math.min(bytes, 40_000)));
  },
  "OTLP, padding": (bytes) => otlp(field(15, Buffer.alloc(bytes))),
  "OTLP, JSON padding": (bytes) => otlp(Buffer.from(`{${" ".repeat(bytes)}}`), "json", "gzip"),
  "OTLP, JSON nesting": (bytes) => otlp(Buffer.from(`{"a":${"[".repeat(bytes)}`), "json"),
  "OTLP, one resource for all points": (bytes, nowMs) =>
    otlp(
      resource(
        attribute(1, "service.name", "x".repeat(60_000)),
        gauge(repeated(point(nowMs), bytes)),
      ),
    ),
  "OTLP, empty attributes": (bytes, nowMs) =>
    otlp(resource(NOTHING, gauge(repeated(point(nowMs, repeated(field(7), 1e6)), bytes)))),
  "OTLP, deltas": (bytes, nowMs) =>
    otlp(resource(NOTHING, deltaSum(repeated(point(nowMs), bytes)))),
  "OTLP, resources": (bytes, nowMs) =>
    otlp(repeated(resource(NOTHING, gauge(point(nowMs))), bytes)),
};

const POD = "checkout-7d9f8b6c5d-".repeat(8);

/** Each has at most 20,000 series. */
export const ORDINARY: Readonly<Record<string, Shape>> = {
  "1.0, a backlog": (bytes, nowMs) => {
    const series = (n: number): Buffer =>
      field(
        1,
        label("__name__", "backlog"),
        label("pod", POD + (n % 20_000)),
        sample(nowMs - 60_000 + Math.floor(n / 20_000)),
      );
    return remoteWrite(1, numbered(bytes, series));
  },
  "1.0, long series": (bytes, nowMs) => {
    const samples = numbered(18_000, (n) => sample(nowMs - 1_000_000 + 1000 * (n % 1000)));
    const series = (n: number): Buffer =>
      field(1, label("__name__", "long"), label("n", `${n}`), samples);
    return remoteWrite(1, numbered(bytes, series));
  },
  "OTLP, a batch": (bytes, nowMs) => {
    const one = (n: number): Buffer =>
      point(nowMs - 60_000 + Math.floor(n / 20_000), attribute(7, "pod", POD + (n % 20_000)));
    const service = attribute(1, "service.name", "shop");
    return otlp(resource(service, gauge(numbered(bytes, one))), "x-protobuf", "gzip");
  },
};
