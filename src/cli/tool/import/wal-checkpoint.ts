/** Recognises the checkpoint that a Prometheus agent writes from memory. */
import { CorruptionError } from "../../../base/errors.ts";
import type { LogSegments } from "./source.ts";
import { decodeRecord, type RecordVisitor } from "./wal-record.ts";
import { readSegment } from "./wal-segment.ts";

/**
 * Such a checkpoint keeps the last timestamp of each series as a sample of value 0, which was never scraped. Nothing marks
 * it, but it has no other samples, and no more of them than series.
 */
export async function hasPlaceholders(checkpoint: LogSegments): Promise<boolean> {
  const seen = { series: 0, zeros: 0, others: 0 };
  const other = (): number => seen.others++;
  const visitor: RecordVisitor = {
    series: () => seen.series++,
    float: (_ref, _timeMs, bytes, at) => {
      seen[bytes.subarray(at, at + 8).some((byte) => byte !== 0) ? "others" : "zeros"]++;
    },
    histogram: other,
    tombstone: other,
    truncation: other,
  };
  for (const segment of checkpoint) {
    if (typeof segment === "string") continue;
    const onRecord = (record: Uint8Array, offsetBytes: number): void => {
      if (seen.others === 0) decodeRecord(record, { file: segment.name, offsetBytes }, visitor);
    };
    await readSegment(segment, false, onRecord, () => Promise.resolve()).catch((error: unknown) => {
      // The replay meets it again, and names it.
      if (!(error instanceof CorruptionError)) throw error;
    });
    if (seen.others > 0) return false;
  }
  return seen.zeros <= seen.series;
}
