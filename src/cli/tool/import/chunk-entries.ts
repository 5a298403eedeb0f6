/** A series' chunks in a temporary file. The caller puts their length in bytes before them. */
import type { ByteWriter } from "../../../base/byte-writer.ts";
import type { EncodedChunk } from "../../../kernel/host/chunk-kernel.ts";
import type { SectionReader } from "../../../tsdb/block/section-reader.ts";

export function writeChunk(
  entry: ByteWriter,
  { minTimeMs, maxTimeMs, encoding }: Pick<EncodedChunk, "minTimeMs" | "maxTimeMs" | "encoding">,
  data: Uint8Array,
): void {
  entry.varint(minTimeMs);
  entry.uvarint(maxTimeMs - minTimeMs);
  entry.byte(encoding);
  entry.uvarint(data.length);
  entry.append(data);
}

export function readChunks(reader: SectionReader): EncodedChunk[] {
  const chunks: EncodedChunk[] = [];
  for (const end = reader.uvarint() + reader.at; reader.at < end;) {
    const minTimeMs = reader.varint();
    const maxTimeMs = minTimeMs + reader.uvarint();
    const encoding = reader.byte();
    const length = reader.uvarint();
    chunks.push({ minTimeMs, maxTimeMs, encoding, data: reader.bytes, offset: reader.at, length });
    reader.skip(length);
  }
  return chunks;
}
