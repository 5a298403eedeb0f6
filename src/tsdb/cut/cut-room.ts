/** How much memory a cut takes. It is written in pieces, so that depends on the process and not on the head. */
import type { SpareMemory } from "../../base/spare-memory.ts";

const MIB = 2 ** 20;
/** The thread itself, and the batches with which it verifies a block. */
const THREAD_BYTES = 32 * MIB;
const PIECE_BYTES_MIN = 8 * MIB;
/** What a rebuild copies of a head whose chunks were all cut. Texts lie in areas of a power of two. */
const REBUILT = { series: 200, pair: 64, textByte: 1.5 };

type HeadSize = Readonly<Record<"seriesCount" | "labelPairCount" | "symbolTableBytes", number>>;

/** What the account keeps free for the largest head: first for its cut, and then for its rebuild (decision 19). */
export function cutRoomBytes(limitBytes: number, head: HeadSize): number {
  const rebuiltBytes =
    REBUILT.series * head.seriesCount +
    REBUILT.pair * head.labelPairCount +
    REBUILT.textByte * head.symbolTableBytes;
  return Math.ceil(Math.max(2 * THREAD_BYTES, limitBytes / 8, rebuiltBytes));
}

/** Whether the thread and the smallest piece would take what is kept for pushes and queries. */
export function isTightForCut(memory: SpareMemory): boolean {
  const wantedBytes = THREAD_BYTES + 2 * PIECE_BYTES_MIN;
  return memory.bytes(wantedBytes) < wantedBytes;
}

/** For `CutPieces`. The rest of the room is for chunks on their way into the block, and for garbage. */
export function pieceBytesMax(memory: SpareMemory, head: HeadSize): number {
  if (memory.limitBytes === Infinity) return Infinity;
  const wantedBytes = cutRoomBytes(memory.limitBytes, head);
  const roomBytes = Math.min(wantedBytes, memory.bytes(2 * THREAD_BYTES));
  return Math.max(PIECE_BYTES_MIN, (roomBytes - THREAD_BYTES) / 2);
}
