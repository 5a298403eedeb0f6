/** What the results of a merge or split of lossless copies say of themselves. */

import { maxOf } from "../../base/arrays.ts";
import type { BlockRange } from "../../base/time-range.ts";
import { compactedSource, withShippedUntil } from "../../blocks/block-source.ts";
import { contentsOf } from "../../blocks/content.ts";
import { copyOf } from "../../blocks/copy-of.ts";
import { cutsOf } from "../../blocks/cuts.ts";
import { NO_EDITS_APPLIED } from "../../blocks/deletion-mark.ts";
import { commonStamp, withStamp } from "../../blocks/ingested.ts";
import { type BlockMeta, type BlockOrigin, RESOLUTIONS_MS } from "../../tsdb/block/block-meta.ts";
import type { BlockDescription } from "../../tsdb/block/block-writer.ts";
import { LOSSLESS_HINT } from "../../tsdb/block/lossless.ts";
import { rangeOf } from "../plan/copy-merges.ts";
import type { Job } from "../plan/job.ts";
import { ANCESTORS_MAX } from "./outputs.ts";

export interface Piece {
  readonly description: BlockDescription;
  readonly origin: BlockOrigin;
  /** The times of the other pieces. */
  readonly without: readonly BlockRange[];
}

type Descent = Pick<BlockMeta, "compaction"> & Pick<Piece, "origin">;

export function describePieces({ blocks, pieces = [] }: Job, nextUlid: () => string): Piece[] {
  const labels = blocks[0]?.thanos?.labels ?? {};
  return pieces.map((members) => {
    const source = compactedSource(members.map(sourceOf));
    const thanos = { labels, resolutionMs: RESOLUTIONS_MS.fiveMinutes, source };
    const { compaction, origin } =
      members.length === 1 ? dayCopy(members[0] as BlockMeta) : mergedCopy(members, blocks);
    const description = { ulid: nextUlid(), ...rangeOf(members), compaction, thanos };
    return {
      description: withStamp(withShippedUntil(description, members), commonStamp(blocks)),
      origin,
      without: pieces.filter((other) => other !== members).map(rangeOf),
    };
  });
}

/** It takes the member's place, with the same relation to every other block. */
function dayCopy(member: BlockMeta): Descent {
  const { ulid, compaction } = member;
  const { level, sources, hints = [] } = compaction;
  const origin = member.origin as BlockOrigin;
  return {
    compaction: { level, sources, hints },
    origin: {
      ...origin,
      ancestors: [ulid, ...origin.ancestors].slice(0, ANCESTORS_MAX),
      replaces: [ulid, ...origin.replaces].slice(0, ANCESTORS_MAX),
      cuts: [...new Set(cutsOf(member))],
    },
  };
}

function mergedCopy(members: readonly BlockMeta[], inputs: readonly BlockMeta[]): Descent {
  const ulids = inputs.map(({ ulid }) => ulid).sort();
  const raw = members.flatMap((member) => copyOf(member) ?? []);
  return {
    compaction: {
      level: maxOf(members.map(({ compaction }) => compaction.level)) + 1,
      sources: [...new Set(members.flatMap(({ compaction }) => compaction.sources))].sort(),
      hints: [LOSSLESS_HINT],
    },
    origin: {
      inputs: ulids,
      ancestors: [...ulids, ...raw],
      replaces: ulids,
      edits: NO_EDITS_APPLIED,
      cuts: [],
      contents: contentsOf(inputs),
      members: members.map((member) => ({ ...member, source: sourceOf(member) })),
    },
  };
}

function sourceOf({ thanos }: BlockMeta): string {
  return thanos?.source ?? "";
}
