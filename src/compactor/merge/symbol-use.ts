import { must } from "../../base/assert.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { SymbolTable } from "../../tsdb/block/symbol-table.ts";
import type { SeriesCursor } from "./series-cursor.ts";

/** Which of many symbols each of several blocks needs: a bit for each symbol and block, beside a table to find them. */
export class SymbolUse {
  readonly #table = new SymbolTable();
  readonly #blocks: readonly { used: Uint8Array }[];
  /** By the offsets of a source's symbols, of which many sets may share one table: where they are in this table, plus one. */
  readonly #placesOf = new WeakMap<Uint32Array, Uint32Array>();

  constructor(blockCount: number) {
    this.#blocks = Array.from({ length: blockCount }, () => ({ used: new Uint8Array(1024) }));
  }

  /** In byte order, all of them before the first `note`. */
  add(texts: readonly Uint8Array[]): void {
    for (const text of texts) this.#table.add(text);
  }

  /** The block has the series at which the cursor stands. */
  note(block: number, { set, series }: SeriesCursor): void {
    const own = this.#blocks[block] as { used: Uint8Array };
    const bytesNeeded = (this.#table.count >>> 3) + 1;
    if (own.used.length < bytesNeeded) own.used = new Uint8Array(bytesNeeded);
    const { used } = own;
    const places = this.#places(set.symbolOffsets);
    const end = 2 * (set.labelOffsets[series + 1] as number);
    for (let i = 2 * (set.labelOffsets[series] as number); i < end; i++) {
      const symbol = set.labels[i] as number;
      const place = (places[symbol] as number) || this.#find(set, symbol, places);
      used[(place - 1) >>> 3] = (used[(place - 1) >>> 3] as number) | (1 << ((place - 1) & 7));
    }
  }

  /** Those of `texts` that the block needs. They were added before, with `first` others before them. */
  usedOf(block: number, texts: readonly Uint8Array[], first: number): Uint8Array[] {
    const { used } = this.#blocks[block] as { used: Uint8Array };
    return texts.filter(
      (_, i) => ((used[(first + i) >>> 3] ?? 0) & (1 << ((first + i) & 7))) !== 0,
    );
  }

  #places(symbolOffsets: Uint32Array): Uint32Array {
    let places = this.#placesOf.get(symbolOffsets);
    if (places === undefined) {
      places = new Uint32Array(symbolOffsets.length - 1);
      this.#placesOf.set(symbolOffsets, places);
    }
    return places;
  }

  #find({ symbolBytes, symbolOffsets }: EncodedSeriesSet, symbol: number, places: Uint32Array) {
    const begin = symbolOffsets[symbol] as number;
    const end = symbolOffsets[symbol + 1] as number;
    const found = this.#table.find(symbolBytes, begin, end);
    const place = must(found, "a source's symbols are all that its series have") + 1;
    places[symbol] = place;
    return place;
  }
}
