/** OTLP exemplars as those of remote write. */
import { valueOf } from "../../wire/otlp/attributes.ts";
import type { Exemplar } from "../../wire/otlp/data-point.ts";
import { FIXED64, type ProtoReader, VARINT } from "../../wire/otlp/proto-reader.ts";
import type { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import { writeLabel } from "./labels.ts";

/** OpenMetrics' limit for the names and values of an exemplar's labels together. */
const CHARACTERS_MAX = 128;
const TRACE_ID = Buffer.from("trace_id");
const SPAN_ID = Buffer.from("span_id");

type Label = readonly [name: Uint8Array, value: Uint8Array];

/** Field 3 of a TimeSeries. */
export function writeExemplar(out: ProtoWriter, reader: ProtoReader, exemplar: Exemplar): void {
  const ids: Label[] = [];
  for (const [name, span] of [
    [SPAN_ID, exemplar.spanId],
    [TRACE_ID, exemplar.traceId],
  ] as const) {
    const id = reader.slice(span);
    if (id.some((byte) => byte !== 0)) ids.push([name, Buffer.from(id.toString("hex"))]);
  }
  const attributes = exemplar.attributes
    .map((one): Label => [reader.slice(one.key), valueOf(one)])
    .filter(([name]) => !ids.some(([idName]) => Buffer.compare(idName, name) === 0));
  const all = ids.concat(attributes);
  const characters = all.reduce((sum, [name, value]) => sum + lengthOf(name) + lengthOf(value), 0);
  const opened = out.open(3);
  // Like Prometheus, give up the attributes to keep the link to the trace.
  for (const [name, value] of characters <= CHARACTERS_MAX ? all : ids)
    writeLabel(out, name, value);
  out.byte((2 << 3) | FIXED64);
  out.double(exemplar.value ?? 0);
  out.byte((3 << 3) | VARINT);
  out.varint(exemplar.timeMs);
  out.close(opened);
}

function lengthOf(utf8: Uint8Array): number {
  let characters = 0;
  for (const byte of utf8) if ((byte & 0xc0) !== 0x80) characters++;
  return characters;
}
