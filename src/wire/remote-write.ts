/** Decodes labels for error messages. The write path itself parses in the kernel (kernel/host/intake.ts). */
import protobuf from "protobufjs/light.js";
import type { Label } from "../model/labels.ts";

/** Bytes, though the protocol says string: they may be invalid UTF-8. */
type LabelMessage = Readonly<Record<"name" | "value", Uint8Array>>;

const labelType = protobuf.Type.fromJSON("Label", {
  fields: { name: { type: "bytes", id: 1 }, value: { type: "bytes", id: 2 } },
});
const LABEL_TAG = 10;
/** A message shows far fewer, and a series may have half a million. */
const SHOWN_LABELS_MAX = 2048;
/** A byte order mark is part of a value as anything else is. */
const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** Labels of an encoded TimeSeries as they came: any order, duplicates, empty values, U+FFFD for bad UTF-8. */
export function decodeSeriesLabels(bytes: Uint8Array): Label[] {
  const reader = protobuf.Reader.create(bytes);
  const labels: LabelMessage[] = [];
  while (reader.pos < reader.len && labels.length < SHOWN_LABELS_MAX) {
    const tag = reader.uint32();
    if (tag === LABEL_TAG) labels.push(labelType.decode(reader.bytes()) as unknown as LabelMessage);
    else reader.skipType(tag & 7);
  }
  // An empty or absent field decodes to a plain array, which TextDecoder refuses.
  const text = (field: Uint8Array): string => (field.length === 0 ? "" : utf8.decode(field));
  return labels.map(({ name, value }) => ({ name: text(name), value: text(value) }));
}

/** Canonical label bytes (rpc/ingester.ts) as labels. The bytes are our own kernel's: they are well-formed. */
export function decodeCanonicalLabels(bytes: Uint8Array): Label[] {
  const reader = protobuf.Reader.create(bytes);
  const labels: Label[] = [];
  while (reader.pos < reader.len) {
    const name = utf8.decode(reader.bytes());
    labels.push({ name, value: utf8.decode(reader.bytes()) });
  }
  return labels;
}
