/** Reads meta.json: the names of Prometheus and Thanos for what block-meta.ts describes. */

import * as z from "zod";
import { listOf, parseBoundedJson } from "../../base/bounded-json.ts";
import { CorruptionError } from "../../base/errors.ts";
import type { AppliedEdits, BlockMeta, BlockOrigin, ThanosSection } from "./block-meta.ts";
import { META_VERSION, ORIGIN_VERSION } from "./format-block-meta.ts";

export const META_MAX_BYTES: number = 16 << 20;

/** Go writes "null" for an empty list or map. */
function nullable<Schema extends z.ZodType>(schema: Schema) {
  return schema.nullish().transform((value) => value ?? undefined);
}

const count = z.number().int().nonnegative();
const time = z.number();

const thanosSchema = z.object({
  version: z.number().optional(),
  labels: nullable(z.record(z.string(), z.string())),
  downsample: nullable(z.object({ resolution: count })),
  source: z.string().optional(),
  files: nullable(listOf(z.object({ rel_path: z.string(), size_bytes: count.optional() }))),
  index_stats: nullable(
    z.object({ series_max_size: count.optional(), chunk_max_size: count.optional() }),
  ),
  upload_time: z.string().optional(),
});

export const editsSchema = z
  .object({
    deletions: listOf(z.string()),
    expiry: z
      .object({
        rules: listOf(z.object({ selector: z.string(), expired: z.boolean() })),
        others_expired: z.boolean(),
      })
      .optional(),
  })
  .transform(
    ({ deletions, expiry }): AppliedEdits => ({
      deletions,
      ...(expiry && {
        expiry: {
          rules: expiry.rules.map(({ selector, expired }) => ({ selector, hasExpired: expired })),
          othersExpired: expiry.others_expired,
        },
      }),
    }),
  );

const recordSchema = z.object({
  inputs: listOf(z.string()),
  ancestors: listOf(z.string()),
  replaces: listOf(z.string()),
  edits: editsSchema,
  cuts: listOf(z.string()).optional(),
  contents: z.record(z.string(), z.string()).optional(),
});

const memberSchema = recordSchema.extend({
  block: z.string(),
  minTime: time,
  maxTime: time,
  source: z.string(),
  level: count,
  sources: listOf(z.string()),
  hints: listOf(z.string()),
});

const originSchema = recordSchema.extend({
  version: z.literal(ORIGIN_VERSION),
  block: z.string(),
  members: listOf(memberSchema)
    .refine((all) => all.length > 0)
    .optional(),
});

const metaSchema = z.object({
  version: z.literal(META_VERSION),
  ulid: z.string(),
  minTime: time,
  maxTime: time,
  stats: nullable(
    z.object({
      numSamples: count.optional(),
      numSeries: count.optional(),
      numChunks: count.optional(),
      numTombstones: count.optional(),
      numUncountedSeries: count.optional(),
      numUncountedSamples: count.optional(),
    }),
  ),
  // Prometheus loads a block without these too.
  compaction: nullable(
    z.object({
      level: nullable(count),
      sources: nullable(listOf(z.string())),
      parents: nullable(listOf(z.object({ ulid: z.string(), minTime: time, maxTime: time }))),
      hints: nullable(listOf(z.string())),
    }),
  ),
  thanos: nullable(thanosSchema),
  muninn: z.unknown().optional(),
});

/** Throws a CorruptionError that names `file`. */
export function parseBlockMeta(bytes: Uint8Array, file: string): BlockMeta {
  const parsed = metaSchema.safeParse(parseJson(bytes, file));
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    const where = issue === undefined ? "" : `${issue.path.join(".")}: ${issue.message}`;
    throw new CorruptionError(`not the meta.json of a block: ${where}`, { file, offsetBytes: 0 });
  }
  const { ulid, minTime, maxTime, stats, compaction, thanos, muninn } = parsed.data;
  const origin = readOrigin(muninn, ulid);
  return {
    ulid,
    minTimeMs: minTime,
    maxTimeMs: maxTime,
    stats: {
      numSamples: stats?.numSamples ?? 0,
      numSeries: stats?.numSeries ?? 0,
      numChunks: stats?.numChunks ?? 0,
      ...(stats?.numTombstones !== undefined && { numTombstones: stats.numTombstones }),
      ...(stats?.numUncountedSeries !== undefined && {
        numUncountedSeries: stats.numUncountedSeries,
        numUncountedSamples: stats.numUncountedSamples ?? 0,
      }),
    },
    compaction: {
      level: compaction?.level ?? 1,
      sources: compaction?.sources ?? [],
      ...(compaction?.parents && {
        parents: compaction.parents.map((parent) => ({
          ulid: parent.ulid,
          minTimeMs: parent.minTime,
          maxTimeMs: parent.maxTime,
        })),
      }),
      ...(compaction?.hints && { hints: compaction.hints }),
    },
    ...(thanos && { thanos: readThanos(thanos) }),
    ...(origin && { origin }),
  };
}

/** A record that cannot be read, or was copied from another block, proves nothing. The block itself is still good. */
function readOrigin(section: unknown, ulid: string): BlockOrigin | undefined {
  const record = section === undefined ? undefined : originSchema.safeParse(section).data;
  if (record?.block !== ulid) return undefined;
  const members = record.members?.map((member) => ({
    ulid: member.block,
    minTimeMs: member.minTime,
    maxTimeMs: member.maxTime,
    source: member.source,
    compaction: { level: member.level, sources: member.sources, hints: member.hints },
    origin: readRecord(member),
  }));
  return { ...readRecord(record), ...(members && { members }) };
}

function readRecord(record: z.infer<typeof recordSchema>): BlockOrigin {
  const { inputs, ancestors, replaces, edits, cuts, contents } = record;
  return {
    inputs,
    ancestors,
    replaces,
    edits,
    ...(cuts && { cuts }),
    ...(contents && { contents }),
  };
}

function parseJson(bytes: Uint8Array, file: string): unknown {
  try {
    return parseBoundedJson(bytes);
  } catch (error) {
    throw new CorruptionError(`not JSON: ${String(error)}`, { file, offsetBytes: 0 });
  }
}

function readThanos(section: z.infer<typeof thanosSchema>): ThanosSection {
  const uploadedAtMs = Date.parse(section.upload_time ?? "");
  return {
    labels: section.labels ?? {},
    resolutionMs: section.downsample?.resolution ?? 0,
    source: section.source ?? "",
    files: (section.files ?? []).map((file) => ({
      path: file.rel_path,
      ...(file.size_bytes !== undefined && { sizeBytes: file.size_bytes }),
    })),
    ...(section.index_stats && {
      indexStats: {
        seriesMaxBytes: section.index_stats.series_max_size ?? 0,
        chunkMaxBytes: section.index_stats.chunk_max_size ?? 0,
      },
    }),
    // Go's zero time stands for none.
    ...(uploadedAtMs > 0 && { uploadedAtMs }),
  };
}
