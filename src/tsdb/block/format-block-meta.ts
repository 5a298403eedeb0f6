/** Writes meta.json; block-meta-json.ts reads it. Apart from it, because threads that write blocks need no library to check what they read. */
import { CHUNKS_DIRECTORY } from "./block-files.ts";
import type { AppliedEdits, BlockMeta, CopyMember, ThanosSection } from "./block-meta.ts";

export const META_VERSION = 1;
export const ORIGIN_VERSION = 1;
const THANOS_VERSION = 1;

export function formatBlockMeta(meta: BlockMeta): Uint8Array {
  const { compaction, thanos, origin } = meta;
  const json = {
    ulid: meta.ulid,
    minTime: meta.minTimeMs,
    maxTime: meta.maxTimeMs,
    stats: meta.stats,
    compaction: {
      level: compaction.level,
      sources: compaction.sources,
      ...(compaction.parents && {
        parents: compaction.parents.map((parent) => ({
          ulid: parent.ulid,
          minTime: parent.minTimeMs,
          maxTime: parent.maxTimeMs,
        })),
      }),
      ...(compaction.hints && { hints: compaction.hints }),
    },
    version: META_VERSION,
    ...(thanos && { thanos: thanosJson(thanos) }),
    ...(origin && {
      muninn: {
        version: ORIGIN_VERSION,
        block: meta.ulid,
        ...origin,
        edits: editsJson(origin.edits),
        members: origin.members?.map(memberJson),
      },
    }),
  };
  return new TextEncoder().encode(`${JSON.stringify(json, undefined, "\t")}\n`);
}

function memberJson(member: CopyMember): object {
  const { ulid: block, minTimeMs: minTime, maxTimeMs: maxTime, source, origin } = member;
  const { level, sources, hints = [] } = member.compaction;
  const record = origin && { ...origin, edits: editsJson(origin.edits) };
  return { block, minTime, maxTime, source, level, sources, hints, ...record };
}

export function editsJson({ deletions, expiry }: AppliedEdits): object {
  if (expiry === undefined) return { deletions };
  const rules = expiry.rules.map(({ selector, hasExpired }) => ({ selector, expired: hasExpired }));
  return { deletions, expiry: { rules, others_expired: expiry.othersExpired } };
}

function thanosJson(thanos: ThanosSection): object {
  const segments = thanos.files.filter(({ path }) => path.startsWith(`${CHUNKS_DIRECTORY}/`));
  return {
    version: THANOS_VERSION,
    labels: thanos.labels,
    downsample: { resolution: thanos.resolutionMs },
    source: thanos.source,
    // Thanos before 0.22 looks here for what `files` says.
    segment_files: segments.map(({ path }) => path.slice(CHUNKS_DIRECTORY.length + 1)),
    files: thanos.files.map(({ path, sizeBytes }) => ({
      rel_path: path,
      ...(sizeBytes !== undefined && { size_bytes: sizeBytes }),
    })),
    ...(thanos.indexStats && {
      index_stats: {
        series_max_size: thanos.indexStats.seriesMaxBytes,
        chunk_max_size: thanos.indexStats.chunkMaxBytes,
      },
    }),
    ...(thanos.uploadedAtMs !== undefined && {
      upload_time: new Date(thanos.uploadedAtMs).toISOString(),
    }),
  };
}
