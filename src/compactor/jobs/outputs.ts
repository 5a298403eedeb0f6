import { maxOf } from "../../base/arrays.ts";
import { compactedSource, withShippedUntil } from "../../blocks/block-source.ts";
import { contentsOf } from "../../blocks/content.ts";
import { copyOfHint } from "../../blocks/copy-of.ts";
import { cutsOf, limitCuts, withTombstonesHint } from "../../blocks/cuts.ts";
import { commonStamp, withStamp } from "../../blocks/ingested.ts";
import { SHARD_LABEL } from "../../blocks/own-labels.ts";
import type { SeriesShard } from "../../storage/series-shard.ts";
import type { BlockMeta, BlockOrigin, Contents } from "../../tsdb/block/block-meta.ts";
import type { BlockDescription } from "../../tsdb/block/block-writer.ts";
import { LOSSLESS_HINT } from "../../tsdb/block/lossless.ts";
import { type BlockEdits, lossesOf, NO_EDITS } from "../plan/edits.ts";
import { expiryId } from "../plan/expiry.ts";
import { hintsAfter } from "../plan/hints.ts";
import type { Job } from "../plan/job.ts";
import { externalLabels, resolutionOf, shardOf, shardText } from "../plan/stream.ts";

/** What the blocks of a job say of themselves; one for each shard if it splits. */
export function describeOutputs(
  job: Job,
  edits: BlockEdits,
  nextUlid: () => string,
): BlockDescription[] {
  const [first] = job.blocks as readonly [BlockMeta, ...BlockMeta[]];
  const { minTimeMs, maxTimeMs, blocks, shardCount } = job;
  const shards: (SeriesShard | undefined)[] =
    shardCount === undefined
      ? [shardOf(first)]
      : Array.from({ length: shardCount }, (_, index) => ({ index, count: shardCount }));
  const hints = isCopy(job) ? hintsOfCopy(first) : hintsAfter(blocks, edits.ids);
  // Prometheus deletes the parents of every block that it loads. A downsampled block, or one shard, does not have all of their data.
  const replacesSources = !isCopy(job) && shards.length === 1;
  const parents = blocks.map(({ ulid, ...block }) => ({
    ulid,
    minTimeMs: block.minTimeMs,
    maxTimeMs: block.maxTimeMs,
  }));
  const compaction = {
    // A downsampled block stands beside its source; others come after it.
    level: maxOf(blocks.map((block) => block.compaction.level)) + (isCopy(job) ? 0 : 1),
    sources: [...new Set(blocks.flatMap((block) => block.compaction.sources))].sort(),
    ...(replacesSources && { parents }),
    ...(hints.length === 0 ? {} : { hints }),
  };
  const outputs = shards.map((shard) => ({
    ulid: nextUlid(),
    minTimeMs,
    maxTimeMs,
    compaction,
    thanos: {
      labels: {
        ...externalLabels(first),
        ...(shard === undefined ? {} : { [SHARD_LABEL]: shardText(shard) }),
      },
      resolutionMs: job.resolutionMs ?? resolutionOf(first),
      source: compactedSource(blocks.map(({ thanos }) => thanos?.source ?? "")),
    },
  }));
  return outputs.map((output) => withStamp(withShippedUntil(output, blocks), commonStamp(blocks)));
}

/** Enough for a year of daily merges of late blocks. A copy of a forgotten ancestor is compared instead. */
export const ANCESTORS_MAX = 1000;

/** `tombstones`: the id of those that each input had. `contained`: ULIDs of the compared copies that the output contains. */
export function originOf(
  job: Job,
  edits: BlockEdits,
  tombstones: ReadonlyMap<BlockMeta, string>,
  contained: readonly string[],
): BlockOrigin {
  const { deletions, expiry } = edits;
  const ulids = job.blocks.map(({ ulid }) => ulid);
  const ancestors = new Set([
    ...ulids,
    ...job.blocks.flatMap(({ origin }) => origin?.ancestors ?? []),
  ]);
  const applied = { deletions: deletions.map(({ id }) => id), ...(expiry && { expiry }) };
  const nearest = [...ancestors].slice(0, ANCESTORS_MAX);
  return {
    inputs: job.blocks.map((block) => `${block.ulid} ${tombstones.get(block) ?? ""}`.trim()).sort(),
    ancestors: nearest,
    replaces: [
      ...(isCopy(job) ? (job.outdated ?? []).map((copy) => copy.ulid) : ulids),
      ...contained,
    ],
    edits: isCopy(job) ? (job.blocks[0]?.origin?.edits ?? applied) : applied,
    cuts: cutsAfter(job, edits, tombstones),
    contents: contentsAfter(job, new Set(nearest), contained),
  };
}

/** What the job read itself overrides what its inputs recorded. */
function contentsAfter(
  { blocks, outdated = [], compared = [] }: Job,
  ancestors: ReadonlySet<string>,
  contained: readonly string[],
): Contents {
  const recorded = blocks.flatMap(({ origin }) => Object.entries(origin?.contents ?? {}));
  const replaced = [...outdated, ...compared.filter(({ ulid }) => contained.includes(ulid))];
  return {
    ...Object.fromEntries(recorded.filter(([ulid]) => ancestors.has(ulid))),
    ...contentsOf([...blocks, ...replaced]),
  };
}

function cutsAfter(
  job: Job,
  edits: BlockEdits,
  tombstones: ReadonlyMap<BlockMeta, string>,
): string[] {
  const read = new Set(job.blocks.map(({ ulid }) => ulid));
  const cuts = job.blocks.flatMap((block) => {
    const { deletions, expiry } = lossesOf(block, isCopy(job) ? NO_EDITS : edits);
    const ids = expiry === undefined ? deletions : [...deletions, expiryId(expiry)];
    // What was cut from an ancestor comes back if the job reads that too.
    const isLost = (cut: string): boolean => {
      const from = cut.split(" ")[1] ?? "";
      return from === block.ulid || !read.has(from);
    };
    return [
      ...ids.map((id) => `${id} ${block.ulid}`),
      ...cutsOf(withTombstonesHint(block, tombstones.get(block) ?? "")).filter(isLost),
    ];
  });
  return limitCuts(cuts, [...read]);
}

function isCopy({ kind }: Job): boolean {
  return kind === "downsample";
}

function hintsOfCopy(source: BlockMeta): readonly string[] {
  const hints = source.compaction.hints ?? [];
  if (resolutionOf(source) === 0) return [...hints, copyOfHint(source.ulid), LOSSLESS_HINT];
  return hints.filter((hint) => hint !== LOSSLESS_HINT);
}
