/** The record that each ingester's disk keeps in the bucket (docs/internals/formats/disk-records.md). */
import * as z from "zod";
import { OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { AHEAD_MS, SINGLE_REPLICA } from "./write-quorums.ts";

export const RECORDS_PREFIX = "__mimir_cluster/muninn-writers/";
/** The content of a record whose disk the ring accounts for. Records are overwritten, because only compactors delete objects. */
export const HANDED_OVER = "{}";
const BYTES_MAX = 4096;
const READS_MAX = 16;
/** Matches the name of a disk record, or of a writer record of release 0.3.0. */
const NAME = /^(?:disk-([a-z][0-9a-f]{16})|((?:cluster-)?\d{1,15}))\.json$/;

const schema = z.object({
  /** The instance's name. */
  id: z.string(),
  until_ms: z.int().nonnegative(),
  // Release 0.3.0 wrote only the keys above, and the end of its WAL.
  wal_end: z.string().optional(),
  wal_progress: z.string().optional(),
  version: z.literal(1).optional(),
  zone: z.string().default(""),
  epoch_ms: z.number().default(0),
  progress_ms: z.number().default(0),
  sequence: z.int().nonnegative().default(0),
  quorum: z.object({ copies: z.int(), zones: z.int() }).default(SINGLE_REPLICA),
  flushed: z.boolean().default(false),
  /** The HTTP address on its own machine, at which tools ask for a flush. */
  url: z.string().optional(),
  /** The blocks that the bucket had and lacks, as in the ring entry, which tools cannot read. */
  missing: z
    .object({ from_ms: z.number(), until_ms: z.number(), tenant_filter: z.string() })
    .optional(),
});

export type RecordContent = z.infer<typeof schema>;

export interface DiskRecord {
  readonly diskId: string;
  /** The record's modification time, by the bucket's clock. */
  readonly modifiedMs: number;
  readonly sizeBytes: number;
  /** Absent once the record has been handed over to the ring or given up by an operator. */
  readonly content?: RecordContent | undefined;
}

export function isLegacyId(diskId: string): boolean {
  return /^(cluster-)?\d+$/.test(diskId);
}

export function keyOf(diskId: string): string {
  return `${RECORDS_PREFIX}${isLegacyId(diskId) ? "" : "disk-"}${diskId}.json`;
}

/** Lists the wanted records, and reads only those that differ from `known`. */
export async function readRecords(
  bucket: Bucket,
  known: ReadonlyMap<string, DiskRecord>,
  isWanted: (diskId: string) => boolean,
  signal: AbortSignal,
): Promise<Map<string, DiskRecord>> {
  const listed: DiskRecord[] = [];
  for await (const { key, attributes } of bucket.list(RECORDS_PREFIX, { delimiter: "/", signal })) {
    const [, current, legacy] = NAME.exec(key.slice(RECORDS_PREFIX.length)) ?? [];
    const diskId = current ?? legacy;
    if (diskId === undefined || attributes === undefined || !isWanted(diskId)) continue;
    listed.push({ diskId, modifiedMs: attributes.modifiedMs, sizeBytes: attributes.sizeBytes });
  }
  const records = await mapConcurrently(listed, READS_MAX, async (one): Promise<DiskRecord> => {
    const before = known.get(one.diskId);
    if (before?.modifiedMs === one.modifiedMs && before.sizeBytes === one.sizeBytes) return before;
    if (one.sizeBytes <= HANDED_OVER.length) return one;
    // Treat a corrupt record as a disk that has not flushed.
    const unknown = schema.parse({
      id: "(unknown)",
      until_ms: Math.ceil(one.modifiedMs) + 2 * AHEAD_MS,
    });
    return {
      ...one,
      content: (await readJson(bucket, keyOf(one.diskId), schema, signal)) ?? unknown,
    };
  });
  return new Map(records.map((one) => [one.diskId, one]));
}

/** Reads a small JSON object. Returns undefined if it is missing or corrupt, and rejects if the bucket fails. */
export async function readJson<Value>(
  bucket: Bucket,
  key: string,
  shape: z.ZodType<Value>,
  signal: AbortSignal | undefined,
): Promise<Value | undefined> {
  try {
    const bytes = await bucket.get(key, BYTES_MAX, signal);
    return shape.safeParse(JSON.parse(new TextDecoder().decode(bytes))).data;
  } catch (error) {
    const isTooLarge = error instanceof OpError && error.code === "object-too-large";
    if (isTooLarge || error instanceof SyntaxError) return undefined;
    throw error;
  }
}
