/** Joins the stored parts of series (docs/internals/formats/hidden-labels.md). Only the chunks that a revision overlaps are decoded. */
import type { Work } from "../../base/work.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import { REVISION_LABEL } from "../../model/hidden-labels.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { type Part, partsOfSeries, withoutLabels } from "../../storage/hidden-parts.ts";
import { withChunks } from "../../storage/reconcile.ts";
import { withSeries } from "../../storage/series-shard.ts";
import { UNAPPLIED_REVISIONS } from "../../storage/warnings.ts";
import { hasSamples, overlappingRuns } from "./majority.ts";
import { SampleCodec } from "./sample-codec.ts";
import { chunksOf } from "./series-chunks.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };
const STEP_SERIES = 512;

interface RevisedChunk extends EncodedChunk {
  readonly revision: number;
}

/** Each thread has one, from its first revision on. */
let codec: SampleCodec | undefined;

/** Applies revisions and removes their label. OTLP parts stay apart. The set must have all labels. Throws OpError "corruption". */
export function* joinParts(set: EncodedSeriesSet): Work<EncodedSeriesSet> {
  const visible = yield* partsOfSeries(set);
  const kept: number[] = [];
  const replaced = new Map<number, readonly EncodedChunk[]>();
  const warnings = new Set(set.warnings);
  for (const [index, group] of visible.entries()) {
    const byOtlp = group.length === 1 ? [group] : Map.groupBy(group, ({ otlp }) => otlp).values();
    for (const parts of byOtlp) {
      const [first] = parts;
      if (first === undefined) continue;
      if (parts.length > 1) replaced.set(kept.length, yield* joinedChunks(set, parts, warnings));
      kept.push(first.series);
    }
    if (index % STEP_SERIES === 0) yield;
  }
  const chosen = yield* withSeries(set, Uint32Array.from(kept));
  return {
    ...(yield* withoutLabels(chosen, [REVISION_LABEL])),
    ...(replaced.size > 0 && (yield* withChunks(chosen, replaced))),
    ...(kept.length > visible.length && { visibleSeriesCount: visible.length }),
    ...(warnings.size > 0 && { warnings: [...warnings] }),
  };
}

/** At each timestamp the highest revision wins, also if it is a stale marker. */
function* joinedChunks(
  set: EncodedSeriesSet,
  parts: readonly Part[],
  warnings: Set<string>,
): Work<EncodedChunk[]> {
  const all = parts
    .flatMap(({ series, revision }) =>
      chunksOf(set, series, ALL_TIME).map((chunk): RevisedChunk => ({ ...chunk, revision })),
    )
    .sort((left, right) => left.minTimeMs - right.minTimeMs);
  const joined: (readonly EncodedChunk[])[] = [];
  for (const { chunks } of overlappingRuns(all)) {
    const layers = [...Map.groupBy(chunks, ({ revision }) => revision)]
      .sort(([left], [right]) => left - right)
      .map(([, layer]) => layer);
    if (layers.length === 1) joined.push(chunks);
    else if (chunks.every(hasSamples)) {
      codec ??= new SampleCodec();
      joined.push(codec.encodeCopies(codec.decodeLayers(layers)));
      yield;
    } else {
      // A window no longer has the sample that the revision replaces.
      joined.push(layers[0] ?? []);
      warnings.add(UNAPPLIED_REVISIONS);
    }
  }
  return joined.flat();
}
