/**
 * Marks on blocks, as Mimir writes them: JSON beside the block's meta.json, and a copy in `markers/`. Thanos writes only the first;
 * either one counts.
 */

import * as z from "zod";
import type { Bucket } from "../objstore/bucket.ts";

const MARK_VERSION = 1;
const MARK_MAX_BYTES = 64 * 1024;

/** Thanos' reasons, one of Mimir's for everything that cannot be read, and one of ours. */
export type NoCompactReason =
  | "manual"
  | "index-size-exceeding"
  | "block-index-out-of-order-chunk"
  | "critical"
  | "unsupported-chunk-encoding";

interface NewNoCompactMark {
  readonly nowMs: number;
  readonly reason: NoCompactReason;
  readonly details: string;
  /** The `sizesId` of the files that could not be read. */
  readonly sizes?: string | undefined;
}

/** Compactors leave the block as it is; queries read it. */
export function encodeNoCompactMark(
  id: string,
  { nowMs, reason, details, sizes }: NewNoCompactMark,
): Uint8Array {
  const mark = { id, version: MARK_VERSION, details, no_compact_time: seconds(nowMs), reason };
  return encode({ ...mark, ...(sizes && { muninn: { version: 1, sizes } }) });
}

/** Compactors make no coarser copy of the block. */
export function encodeNoDownsampleMark(
  id: string,
  { nowMs, details }: { readonly nowMs: number; readonly details: string },
): Uint8Array {
  const time = seconds(nowMs);
  return encode({ id, version: MARK_VERSION, details, no_downsample_time: time, reason: "manual" });
}

export interface NoCompactMark extends Pick<NewNoCompactMark, "sizes"> {
  /** "REASON: details". */
  readonly why: string;
}

/** Undefined: the mark is gone. */
export async function readNoCompactMark(
  bucket: Bucket,
  key: string,
): Promise<NoCompactMark | undefined> {
  const bytes = await bucket.get(key, MARK_MAX_BYTES);
  if (bytes === undefined) return undefined;
  try {
    const { reason, details, muninn } = noCompactSchema.parse(
      JSON.parse(new TextDecoder().decode(bytes)),
    );
    return {
      why: [reason, details].filter((text) => text !== "").join(": "),
      sizes: muninn?.sizes,
    };
  } catch {
    // It is a mark all the same.
    return { why: `${key} is not a valid JSON marker` };
  }
}

export async function whyNotToCompact(bucket: Bucket, key: string): Promise<string | undefined> {
  return (await readNoCompactMark(bucket, key))?.why;
}

const noCompactSchema = z.object({
  reason: z.string().default(""),
  details: z.string().default(""),
  muninn: z
    .object({ version: z.literal(1), sizes: z.string() })
    .optional()
    .catch(undefined),
});

function encode(mark: object): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(mark));
}

function seconds(timeMs: number): number {
  return Math.floor(timeMs / 1000);
}
