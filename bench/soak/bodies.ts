/** The soak's pushes. They are written directly, because a general encoder would take more CPU than the server. */
import { zstdCompressSync } from "node:zlib";
import { ByteWriter } from "../../src/base/byte-writer.ts";
import { compress } from "../../test/testkit/remote-write.ts";
import type { Call } from "./target.ts";

export type Push = Omit<Call, "tenant" | "signal">;

const PROTOBUF = "application/x-protobuf";
const EXPANDED_BYTES = 95_000_000;

/** Of length-delimited fields. */
function tag(field: number): number {
  return (field << 3) | 2;
}

function field(number: number, content: Uint8Array): Uint8Array {
  const writer = new ByteWriter(content.length + 8);
  writer.byte(tag(number));
  writer.uvarint(content.length);
  writer.append(content);
  return writer.written;
}

export function encodeLabels(labels: Readonly<Record<string, string>>): Uint8Array {
  return Buffer.concat(
    Object.entries(labels).map(([name, value]) =>
      field(1, Buffer.concat([field(1, Buffer.from(name)), field(2, Buffer.from(value))])),
    ),
  );
}

/** Each series is given as runs of encoded labels, and gets one sample of 1. */
export function samplesPush(series: readonly (readonly Uint8Array[])[], timeMs: number): Push {
  const sample = new ByteWriter();
  sample.append(Buffer.from("09000000000000f03f10", "hex"));
  sample.uvarint(timeMs);
  const samples = field(2, sample.written);
  const writer = new ByteWriter();
  for (const runs of series) {
    writer.byte(tag(1));
    writer.uvarint(runs.reduce((sum, { length }) => sum + length, samples.length));
    for (const run of [...runs, samples]) writer.append(run);
  }
  return remoteWrite(writer.written);
}

function remoteWrite(message: Uint8Array, type = PROTOBUF): Push {
  const headers = { "content-type": type, "content-encoding": "snappy" };
  return { path: "/api/v1/push", body: compress(message), headers };
}

/** Small bodies that expand to millions of empty resources (OTLP), symbols (2.0) and samples (1.0). */
export function expandingPushes(): Push[] {
  const empties = (number: number): Buffer =>
    Buffer.alloc(EXPANDED_BYTES, Uint8Array.of(tag(number), 0));
  return [
    {
      path: "/otlp/v1/metrics",
      body: zstdCompressSync(empties(1)),
      headers: { "content-type": PROTOBUF, "content-encoding": "zstd" },
    },
    remoteWrite(empties(4), `${PROTOBUF};proto=io.prometheus.write.v2.Request`),
    remoteWrite(field(1, Buffer.concat([encodeLabels({ __name__: "m" }), empties(2)]))),
  ];
}
