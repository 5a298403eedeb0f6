import { Registry } from "prom-client";
import type { BucketIndex, IndexedBlock } from "../../../src/blocks/bucket-index.ts";
import { BlocksReader } from "../../../src/querier/sources/blocks/blocks-reader.ts";
import { blocksReadMetrics } from "../../../src/querier/sources/blocks/metrics.ts";
import { mergedQueryable } from "../../../src/querier/sources/merged-queryable.ts";
import { TieredQueryable } from "../../../src/querier/sources/tiered-queryable.ts";
import type { EncodedSeriesSet } from "../../../src/storage/encoded-series.ts";
import type { Queryable } from "../../../src/storage/queryable.ts";
import { decodeSeries, type TestSeries } from "../../testkit/memory-queryable.ts";
import { MemoryStoreGateway } from "../../testkit/memory-store-gateway.ts";

export function indexed(
  ulid: string,
  minTimeMs: number,
  maxTimeMs: number,
  changes: Partial<IndexedBlock> = {},
): IndexedBlock {
  return {
    ulid,
    minTimeMs,
    maxTimeMs,
    segmentCount: 1,
    uploadedAtMs: 0,
    compactionLevel: 1,
    compactorShardId: "",
    source: "test",
    isOutOfOrder: false,
    resolutionMs: 0,
    labels: {},
    ...changes,
  };
}

/** A tenant "t" with blocks in a bucket, two store-gateways that have all of them, and ingesters. */
export class TieredFixture {
  readonly registry = new Registry();
  readonly gateways = [new MemoryStoreGateway(), new MemoryStoreGateway()] as const;
  index: BucketIndex = { blocks: [], deletionMarks: [], updatedAtMs: 0 };
  /** As the bucket has it; `index` is what the querier knows. */
  newIndex: BucketIndex | undefined;
  indexFailure: Error | undefined;
  completeSinceMs = 0;
  /** By default ingesters keep nothing that the bucket could have. */
  retainedSinceMs = Number.POSITIVE_INFINITY;
  freshSinceMs = Number.POSITIVE_INFINITY;
  readonly queryable: TieredQueryable;

  constructor(ingesters: readonly Queryable[]) {
    const index = async (): Promise<BucketIndex> => {
      if (this.indexFailure !== undefined) throw this.indexFailure;
      return this.index;
    };
    const blocks = new BlocksReader({
      indexes: {
        get: index,
        getSoon: index,
        reload: () => {
          this.index = this.newIndex ?? this.index;
          return index();
        },
      },
      gatewaysFor: () => this.gateways.map((client, i) => ({ id: `gateway-${i + 1}`, client })),
      metrics: blocksReadMetrics(this.registry),
    });
    this.queryable = new TieredQueryable({
      ingesters: mergedQueryable(ingesters),
      completeSinceMs: () => this.completeSinceMs,
      retainedSinceMs: () => this.retainedSinceMs,
      freshSinceMs: () => this.freshSinceMs,
      blocks,
    });
  }

  add(block: IndexedBlock, series: readonly TestSeries[]): void {
    this.index = { ...this.index, blocks: [...this.index.blocks, block] };
    for (const { blocks } of this.gateways) blocks.set(block.ulid, series);
  }

  mark(ulid: string, successors?: readonly string[]): void {
    const mark = { ulid, deletionTimeMs: 0, ...(successors && { successors }) };
    const deletionMarks = [...this.index.deletionMarks, mark];
    this.index = { ...this.index, deletionMarks };
  }
}

/** As a reader of the set counts them: by series, without what chunks hold outside of their times. */
export function samplesOf(set: EncodedSeriesSet): Map<string, number[]> {
  let chunk = 0;
  return new Map(
    decodeSeries(set).map(({ labels, chunks }) => {
      const times = chunks.flatMap((samples) => {
        const minTimeMs = set.chunkMinTimesMs[chunk] as number;
        const maxTimeMs = set.chunkMaxTimesMs[chunk++] as number;
        return samples
          .map(([timeMs]) => timeMs)
          .filter((timeMs) => timeMs >= minTimeMs && timeMs <= maxTimeMs);
      });
      const distinct = [...new Set(times)].sort((left, right) => left - right);
      return [labels.map(({ value }) => value).join(), distinct] as const;
    }),
  );
}
