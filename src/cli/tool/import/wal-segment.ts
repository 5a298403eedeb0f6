/** The records of a segment of Prometheus' WAL: https://github.com/prometheus/prometheus/blob/main/tsdb/docs/format/wal.md */
import { zstdDecompressSync } from "node:zlib";
import snappy from "snappyjs";
import type { ByteSource } from "../../../base/byte-source.ts";
import { ByteWriter } from "../../../base/byte-writer.ts";
import { errorMessage } from "../../../base/errors.ts";
import { crc32c } from "../../../kernel/host/crc32c.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";

const PAGE_BYTES = 32 << 10;
const READ_BYTES = 32 * PAGE_BYTES;
const HEADER_BYTES = 7;
const RECORD_BYTES_MAX = 128 << 20;

const FRAGMENT = { padding: 0, whole: 1, first: 2, middle: 3, last: 4 } as const;
const SNAPPY = 1 << 3;
const ZSTD = 1 << 4;

/**
 * Calls `onRecord` with bytes that are valid during the call, and awaits `onRead` after every megabyte. The last segment
 * may end within a record, as it does while Prometheus writes it. Throws a CorruptionError.
 */
export async function readSegment(
  segment: ByteSource,
  isLast: boolean,
  onRecord: (record: Uint8Array, offsetBytes: number) => void,
  onRead: (bytes: number) => Promise<void>,
): Promise<void> {
  const record = new ByteWriter();
  let isInRecord = false;
  for (let offset = 0; offset < segment.sizeBytes; offset += READ_BYTES) {
    const bytes = await segment.read(offset, Math.min(READ_BYTES, segment.sizeBytes - offset));
    const reader: SectionReader = new SectionReader(bytes, segment.name, offset);
    while (reader.left > 0) {
      const begin = reader.at;
      const pageLeft = PAGE_BYTES - (begin % PAGE_BYTES);
      const flags = reader.byte();
      const kind = flags & (SNAPPY - 1);
      if (kind === FRAGMENT.padding) {
        const padding = reader.take(Math.min(pageLeft - 1, reader.left));
        if (padding.some((byte) => byte !== 0)) reader.fail("a page's padding is not zero", begin);
        continue;
      }
      if (isLast && pageLeft >= HEADER_BYTES && reader.left < HEADER_BYTES - 1) return;
      const length = reader.uint16();
      const checksum = reader.uint32();
      if (HEADER_BYTES + length > pageLeft) reader.fail("a record exceeds its page", begin);
      if (isLast && reader.left < length) return;
      const data = reader.take(length);
      if (crc32c(data) !== checksum) reader.fail("a record has a wrong checksum", begin);
      const continues = kind === FRAGMENT.middle || kind === FRAGMENT.last;
      if (kind > FRAGMENT.last || continues !== isInRecord) {
        reader.fail("the fragments of a record are out of order", begin);
      }
      if (!continues) record.length = 0;
      if (record.length > RECORD_BYTES_MAX) reader.fail("a record is over 128 MiB", begin);
      record.append(data);
      isInRecord = kind === FRAGMENT.first || kind === FRAGMENT.middle;
      if (!isInRecord) onRecord(decompressed(record.written, flags, reader), offset + begin);
    }
    if (isInRecord && !isLast && offset + bytes.length === segment.sizeBytes) {
      reader.fail("the segment ends within a record");
    }
    await onRead(bytes.length);
  }
}

function decompressed(bytes: Uint8Array, flags: number, reader: SectionReader): Uint8Array {
  try {
    if (flags & SNAPPY) return snappy.uncompress(bytes, RECORD_BYTES_MAX);
    if (flags & ZSTD) return zstdDecompressSync(bytes, { maxOutputLength: RECORD_BYTES_MAX });
    return bytes;
  } catch (error) {
    return reader.fail(`a record cannot be decompressed: ${errorMessage(error)}`);
  }
}
