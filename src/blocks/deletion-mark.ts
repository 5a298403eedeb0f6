/** deletion-mark.json: Mimir's keys, and a `muninn` section that says what the mark rests on (docs/internals/formats/replacements.md). */

import * as z from "zod";
import { listOf, parseBoundedJson } from "../base/bounded-json.ts";
import { OpError } from "../base/errors.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { AppliedEdits, Contents } from "../tsdb/block/block-meta.ts";
import { editsSchema } from "../tsdb/block/block-meta-json.ts";
import { editsJson } from "../tsdb/block/format-block-meta.ts";
import type { ListedBlock } from "./block-listing.ts";
import { blockFile, DELETION_MARK_FILE, isUlid } from "./layout.ts";

const MARK_VERSION = 1;
const CAUSE_VERSION = 1;
/** Room for the successors of a wide split and for a long list of retention rules. */
const MARK_MAX_BYTES = 4 * 1024 * 1024;

/** When retention took effect on the block. */
export interface Expiration {
  readonly atMs: number;
  /** More than a day's worth expired at once, as after a change of settings. */
  readonly isBulk: boolean;
}

export type MarkCause =
  /** All samples are in `successors`, except those that `edits` removed. */
  | {
      readonly reason: "replaced";
      readonly successors: readonly string[];
      readonly edits: AppliedEdits;
      /** Of the block and its successors. */
      readonly contents?: Contents;
      readonly expiration?: Expiration;
    }
  | { readonly reason: "retention"; readonly expiration?: Expiration }
  /** `files` is the `filesId` of the folder when it was marked. */
  | { readonly reason: "abandoned-upload"; readonly files: string }
  /** By an operator or another program. */
  | { readonly reason: "request" }
  /** By an earlier release, which did not record what replaced the block or removed all of its samples. */
  | { readonly reason: "unproved" };

export interface DeletionMark {
  /** By the clock of its writer. */
  readonly timeMs: number;
  /** For people. */
  readonly details: string;
  readonly cause: MarkCause;
}

export const NO_EDITS_APPLIED: AppliedEdits = { deletions: [] };

const expirationSchema = z
  .object({ at: z.number(), bulk: z.boolean() })
  .transform(({ at, bulk }): Expiration => ({ atMs: at, isBulk: bulk }));

const causeSchema = z.discriminatedUnion("reason", [
  z.object({
    reason: z.literal("replaced"),
    successors: listOf(z.string()),
    edits: editsSchema,
    contents: z.record(z.string(), z.string()).exactOptional(),
    expiration: expirationSchema.exactOptional(),
  }),
  z.object({ reason: z.literal("retention"), expiration: expirationSchema.exactOptional() }),
  z.object({ reason: z.literal("abandoned-upload"), files: z.string() }),
  z.object({ reason: z.literal("request") }),
  z.object({ reason: z.literal("unproved") }),
]);

const markSchema = z.object({
  id: z.string().optional(),
  deletion_time: z.number().int(),
  details: z.string().default(""),
  muninn: z.object({ version: z.literal(CAUSE_VERSION), cause: causeSchema }).optional(),
});

export function encodeDeletionMark(
  ulid: string,
  { timeMs, details, cause }: DeletionMark,
): Uint8Array {
  const expiration = "expiration" in cause ? cause.expiration : undefined;
  const json = {
    id: ulid,
    version: MARK_VERSION,
    details,
    deletion_time: Math.floor(timeMs / 1000),
    muninn: {
      version: CAUSE_VERSION,
      cause: {
        ...cause,
        ...(cause.reason === "replaced" && { edits: editsJson(cause.edits) }),
        ...(expiration && { expiration: { at: expiration.atMs, bulk: expiration.isBulk } }),
      },
    },
  };
  return new TextEncoder().encode(JSON.stringify(json));
}

/** Undefined: it is corrupt, of a later version, or names another block. */
export function decodeDeletionMark(ulid: string, bytes: Uint8Array): DeletionMark | undefined {
  let value: unknown;
  try {
    value = parseBoundedJson(bytes);
  } catch {
    return undefined;
  }
  const mark = markSchema.safeParse(value).data;
  if (mark === undefined || (mark.id ?? ulid) !== ulid) return undefined;
  const { deletion_time: seconds, details, muninn } = mark;
  return { timeMs: seconds * 1000, details, cause: muninn?.cause ?? causeInDetails(details) };
}

/** Earlier releases gave the cause in fixed words. */
function causeInDetails(details: string): MarkCause {
  if (/^older than the retention period(?: of its resolution)?$/.test(details)) {
    return { reason: "retention" };
  }
  const isUnproved =
    details === "all of its samples are in other blocks" ||
    /^(?:merge|split|rewrite): nothing of it is to be kept$/.test(details);
  if (isUnproved) return { reason: "unproved" };
  const successors = /^(?:merge|split|rewrite) into (.+)$/.exec(details)?.[1]?.split(", ");
  return successors?.every(isUlid)
    ? { reason: "replaced", successors, edits: NO_EDITS_APPLIED }
    : { reason: "request" };
}

/** Reads the second copy if the first is corrupt. Undefined: the block has no mark, or no longer. */
export async function readDeletionMark(
  bucket: Bucket,
  { ulid, folder, marks, brokenLinks }: Omit<ListedBlock, "files">,
  signal?: AbortSignal,
): Promise<DeletionMark | "unreadable" | undefined> {
  const listed = marks.get(DELETION_MARK_FILE);
  if (listed === undefined) return undefined;
  let found: "unreadable" | undefined;
  const beside = brokenLinks ? [] : [blockFile(folder, ulid, DELETION_MARK_FILE)];
  for (const key of new Set([listed.key, ...beside])) {
    const bytes = await bucket.get(key, MARK_MAX_BYTES, signal).catch((error: unknown) => {
      if (error instanceof OpError && error.code === "object-too-large") return new Uint8Array(0);
      throw error;
    });
    if (bytes === undefined) continue;
    const mark = decodeDeletionMark(ulid, bytes);
    if (mark !== undefined) return mark;
    found = "unreadable";
  }
  return found;
}

/** False: the block's successors have all of its samples. */
export function losesSamples(cause: MarkCause): boolean {
  return (
    cause.reason !== "replaced" ||
    cause.edits.deletions.length > 0 ||
    cause.edits.expiry !== undefined
  );
}
