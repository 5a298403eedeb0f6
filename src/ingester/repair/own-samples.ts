/** Finds what this ingester has of the series in a peer's page. */
import type { TimeSpan } from "../../blocks/deletions/time-spans.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import type { Tenant } from "../tenants.ts";

/** About a millisecond of work. */
const INDEX_SLICE_SERIES = 512;
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

/** Chunks from the head or from one block. */
export interface OwnSeries {
  readonly set: EncodedSeriesSet;
  /** For each series of the page, its number in `set`, or -1. */
  readonly seriesOf: Int32Array;
}

/** For one block range of one tenant: it keeps 18 bytes for each series of the blocks there. */
export class OwnSamples {
  readonly #pause: () => Promise<void>;
  readonly #indexes = new Map<string, IdTable>();

  constructor(pause: () => Promise<void>) {
    this.#pause = pause;
  }

  /** The head is read first, so a cut in between hides nothing. */
  async of(tenant: Tenant, page: EncodedSeriesSet, span: TimeSpan): Promise<OwnSeries[]> {
    const ids = new Uint32Array(4 * page.seriesCount);
    for (let series = 0; series < page.seriesCount; series++) {
      ids.set(seriesIdOf(page, series), 4 * series);
    }
    const found = [await ofHead(tenant, ids, span)];
    for (const { ulid, minTimeMs, maxTimeMs } of tenant.blocks.metas) {
      if (minTimeMs > span.maxTimeMs || maxTimeMs <= span.minTimeMs) continue;
      const own = await tenant.blocks.readOne(ulid, (block) => this.#ofBlock(block, ids, span));
      if (own !== undefined) found.push(own);
    }
    return found;
  }

  async #ofBlock(block: Block, ids: Uint32Array, span: TimeSpan): Promise<OwnSeries | undefined> {
    const index = this.#indexes.get(block.meta.ulid) ?? (await this.#index(block));
    const refOf = Array.from({ length: ids.length / 4 }, (_, series) => index.get(ids, 4 * series));
    const wanted = Uint32Array.from(refOf.filter((ref) => ref >= 0)).sort();
    if (wanted.length === 0) return undefined;
    const { set, refs } = await block.selectRefs(wanted, span, "without-labels");
    const seriesByRef = new Map(Array.from(refs, (ref, series) => [ref, series]));
    return { set, seriesOf: Int32Array.from(refOf, (ref) => seriesByRef.get(ref) ?? -1) };
  }

  async #index(block: Block): Promise<IdTable> {
    const all = await block.refs([]);
    const index = new IdTable(all.length);
    for (let from = 0; from < all.length; from += INDEX_SLICE_SERIES) {
      if (from > 0) await this.#pause();
      const slice = all.subarray(from, from + INDEX_SLICE_SERIES);
      const { refs, labels } = await block.labelsOfRefs(slice, ALL_TIME);
      refs.forEach((ref, series) => index.set(seriesIdOf(labels, series), ref));
    }
    this.#indexes.set(block.meta.ulid, index);
    return index;
  }
}

async function ofHead({ head }: Tenant, ids: Uint32Array, span: TimeSpan): Promise<OwnSeries> {
  const { scan } = head;
  const refs = new Uint32Array(scan.reader.refsOfIds(ids).filter((ref) => ref >= 0));
  const set = await scan.select(refs, span);
  const table = new IdTable(set.seriesCount);
  for (let series = 0; series < set.seriesCount; series++) {
    table.set(seriesIdOf(set, series), series);
  }
  const seriesOf = Int32Array.from({ length: ids.length / 4 }, (_, i) => table.get(ids, 4 * i));
  return { set, seriesOf };
}

/** Numbers by the first 64 bits of a SeriesId. A slot is two words of the id and the number plus one. */
class IdTable {
  readonly #slots: Uint32Array;

  constructor(count: number) {
    this.#slots = new Uint32Array(3 * (Math.ceil(1.5 * count) + 1));
  }

  set(id: Uint32Array, value: number): void {
    const slot = this.#slotOf(id, 0);
    this.#slots[slot] = id[0] as number;
    this.#slots[slot + 1] = id[1] as number;
    this.#slots[slot + 2] = value + 1;
  }

  /** -1 if it is not there. */
  get(words: Uint32Array, at: number): number {
    return (this.#slots[this.#slotOf(words, at) + 2] as number) - 1;
  }

  #slotOf(words: Uint32Array, at: number): number {
    const slots = this.#slots;
    const low = words[at] as number;
    const high = words[at + 1] as number;
    let slot = 3 * (low % (slots.length / 3));
    while (slots[slot + 2] !== 0 && (slots[slot] !== low || slots[slot + 1] !== high)) {
      slot = (slot + 3) % slots.length;
    }
    return slot;
  }
}
