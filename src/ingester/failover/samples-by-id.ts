/** Reads series by their SeriesId, from a tenant's head and local blocks. */

import { maxOf, minOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { inclusive, overlaps, type TimeRange } from "../../base/time-range.ts";
import { pause, type TimeSlicer } from "../../base/time-slicer.ts";
import { mapInSteps } from "../../base/work.ts";
import type { EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import { addChunks, BlockSummary } from "../../replication/repair/block-summary.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { SampleCodec, type Samples } from "../../tsdb/block/sample-codec.ts";
import type { Tenant } from "../tenants.ts";

const SERIES_AT_ONCE = 256;
const SUMMARY_IDLE_MS = 5 * 60_000;

export interface Lookup extends TimeRange {
  /** The SeriesId, as four words. */
  readonly id: ArrayLike<number>;
}

export class SamplesById {
  readonly #clock: Clock;
  readonly #slicer: TimeSlicer;
  /** A block has no index of ids. At most one for each local block, by ULID. */
  readonly #summaries = new Map<string, { summary: Promise<BlockSummary>; usedMs: number }>();
  #madeCodec: SampleCodec | undefined;

  constructor(clock: Clock, slicer: TimeSlicer) {
    this.#clock = clock;
    this.#slicer = slicer;
  }

  /** Made at first use, since it holds a WebAssembly instance. */
  get #codec(): SampleCodec {
    return (this.#madeCodec ??= new SampleCodec());
  }

  /** The ids must be distinct. The samples cover at least the lookup's span, and are valid only during `use`. */
  async read<One extends Lookup, Result>(
    tenant: Tenant,
    lookups: readonly One[],
    use: (lookup: One, samples: Samples) => Result,
    readsBlocks = true,
  ): Promise<Result[]> {
    const budget = this.#slicer.budgetFor(tenant.name, undefined);
    const results: Result[][] = [];
    for (let from = 0; from < lookups.length; from += SERIES_AT_ONCE) {
      const some = lookups.slice(from, from + SERIES_AT_ONCE);
      const ids = Uint32Array.from(some.flatMap(({ id }) => Array.from(id)));
      const span = {
        minTimeMs: minOf(some.map(({ minTimeMs }) => minTimeMs)),
        maxTimeMs: maxOf(some.map(({ maxTimeMs }) => maxTimeMs)),
      };
      const chunks = await (readsBlocks
        ? this.#chunksOf(tenant, ids, span)
        : tenant.head.scan.chunksOfIds(ids, span));
      const useOne = ([at, lookup]: [number, One]): Result => {
        const sorted = (chunks[at] ?? []).sort((a, b) => a.minTimeMs - b.minTimeMs);
        return use(lookup, this.#codec.decode(sorted));
      };
      results.push(await budget.run(mapInSteps([...some.entries()], useOne)));
    }
    return results.flat();
  }

  dropIdle(): void {
    const beforeMs = this.#clock.monotonicMs() - SUMMARY_IDLE_MS;
    for (const [ulid, { usedMs }] of this.#summaries) {
      if (usedMs < beforeMs) this.#summaries.delete(ulid);
    }
  }

  /** The head is read first, so a cut in between hides nothing. */
  async #chunksOf(tenant: Tenant, ids: Uint32Array, span: TimeRange): Promise<EncodedChunk[][]> {
    const found = await tenant.head.scan.chunksOfIds(ids, span);
    for (const meta of tenant.blocks.metas) {
      if (!overlaps(inclusive(meta), span)) continue;
      await tenant.blocks.readOne(meta.ulid, async (block) => {
        const summary = await this.#summaryOf(block);
        const seriesByRef = new Map<number, number>();
        for (let series = 0; series < found.length; series++) {
          const row = summary.rowOf(ids, 4 * series);
          if (row >= 0) seriesByRef.set(summary.refAt(row), series);
        }
        await addChunks(block, seriesByRef, span, found);
      });
    }
    return found;
  }

  #summaryOf(block: Block): Promise<BlockSummary> {
    const { ulid, minTimeMs, maxTimeMs } = block.meta;
    let summary = this.#summaries.get(ulid)?.summary;
    if (summary === undefined) {
      const deps = { codec: this.#codec, pause: (): Promise<void> => pause(this.#clock) };
      summary = BlockSummary.of(block, { minTimeMs, maxTimeMs }, deps);
      summary.catch(() => this.#summaries.delete(ulid));
    }
    this.#summaries.set(ulid, { summary, usedMs: this.#clock.monotonicMs() });
    return summary;
  }
}
