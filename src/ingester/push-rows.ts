import { assert } from "../base/assert.ts";
import { OpError } from "../base/errors.ts";
import type { SeriesBatch } from "../rpc/ingester.ts";
import type { AppendLimits, Head, HeadReport } from "../tsdb/head/head.ts";
import {
  decodePushFrame,
  hasHistograms,
  hasStarts,
  intervalsOf,
  isClaimFrame,
  isFailoverFrame,
  isRuleResultFrame,
  type PushFrameHeader,
  type PushFrameMalformed,
  readPushFrameHeader,
  replicaHashesOf,
} from "../wire/push-frame.ts";

export interface PushSize extends PushFrameHeader {
  /** An upper bound on the bytes of all histogram messages. */
  readonly messageBytes: number;
  /** Each sample may bring a zero. */
  readonly hasStarts?: boolean;
}

/** Rows of a push, whatever they came as. */
export interface PushRows {
  /** For admission, before anything is decoded. */
  readonly size: PushSize;
  append(head: Head, limits: AppendLimits): HeadReport;
  /** False rules out a zero at a start timestamp, without decoding the rows here. */
  readonly mayGetZero: (head: Head) => boolean;
  readonly isFailover: boolean;
  readonly isRuleResult: boolean;
  readonly isClaim: boolean;
  readonly intervalsMs: Uint16Array | undefined;
  readonly batch: () => SeriesBatch;
}

/** The batch must not change. */
export function batchRows(batch: SeriesBatch): PushRows {
  const sampleCount = batch.sampleOffsets[batch.seriesCount] ?? 0;
  return {
    size: {
      seriesCount: batch.seriesCount,
      sampleCount,
      messageBytes: batch.histograms?.offsets[sampleCount] ?? 0,
      labelBytes: batch.labels?.bytes.length ?? 0,
      hasStarts: batch.startAgesMs !== undefined,
    },
    append: (head, limits) =>
      head.append(batch, {
        ...limits,
        isFailover: batch.isFailover,
        isRuleResult: batch.isRuleResult,
        replicaHashes: batch.replicaHashes,
      }),
    mayGetZero: () => true,
    isFailover: batch.isFailover === true,
    isRuleResult: batch.isRuleResult === true,
    isClaim: batch.isClaim === true,
    intervalsMs: batch.intervalsMs,
    batch: () => batch,
  };
}

/** The frame must not change. Throws "push-frame-malformed", here or, where only its content is wrong, in `append`. */
export function frameRows(frame: Uint8Array): PushRows {
  const size = readPushFrameHeader(frame);
  if ("malformed" in size) throw malformedError(size);
  const otherBytes = 16 * size.seriesCount + 9 * size.sampleCount + size.labelBytes;
  const [isFailover, replicaHashes] = [isFailoverFrame(frame), replicaHashesOf(frame)];
  const isRuleResult = isRuleResultFrame(frame);
  return {
    size: {
      ...size,
      messageBytes: hasHistograms(frame) ? frame.length - otherBytes : 0,
      hasStarts: hasStarts(frame),
    },
    append(head, limits) {
      const report = head.appendFrame(frame, {
        ...limits,
        isFailover,
        isRuleResult,
        replicaHashes,
      });
      if (report) return report;
      // The kernel says no more than that; its twin says why.
      decodeRows(frame);
      assert(hasHistograms(frame), "the kernel refused a push frame that its twin can read");
      throw malformedError({ malformed: "a histogram is invalid", offsetBytes: otherBytes });
    },
    mayGetZero: (head) => head.mayFrameGetZero(frame),
    isFailover,
    isRuleResult,
    isClaim: isClaimFrame(frame),
    intervalsMs: intervalsOf(frame, size),
    batch: () => ({ ...decodeRows(frame), isFailover, replicaHashes }),
  };
}

/** Throws "push-frame-malformed". */
function decodeRows(frame: Uint8Array): SeriesBatch {
  const decoded = decodePushFrame(frame);
  if ("malformed" in decoded) throw malformedError(decoded);
  return decoded;
}

function malformedError({ malformed, offsetBytes }: PushFrameMalformed): OpError {
  return new OpError(
    "push-frame-malformed",
    `malformed push frame: ${malformed} (at byte ${offsetBytes}). Nothing of it was stored; the sender is not a distributor, or runs another version`,
    { offsetBytes },
  );
}
