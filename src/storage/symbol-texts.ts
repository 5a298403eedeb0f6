import type { Label, Labels } from "../model/labels.ts";
import type { EncodedSeriesSet } from "./encoded-series.ts";

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** Reads the symbols of a set, and appends new ones to a copy. */
export class SymbolTexts {
  readonly #set: EncodedSeriesSet;
  readonly #bytes: Uint8Array;
  readonly #offsets: Uint32Array;

  constructor(set: EncodedSeriesSet) {
    this.#set = set;
    this.#bytes = set.symbolBytes;
    this.#offsets = set.symbolOffsets;
  }

  text(symbol: number): string {
    const bytes = this.#bytes.subarray(this.#offsets[symbol], this.#offsets[symbol + 1]);
    return utf8.decode(bytes);
  }

  labelsOf(series: number): Labels {
    const set = this.#set;
    const labels: Label[] = [];
    const end = set.labelOffsets[series + 1] as number;
    for (let pair = set.labelOffsets[series] as number; pair < end; pair++) {
      const [name, value] = [set.labels[2 * pair] as number, set.labels[2 * pair + 1] as number];
      labels.push({ name: this.text(name), value: this.text(value) });
    }
    return labels;
  }

  with(texts: readonly string[]): Pick<EncodedSeriesSet, "symbolBytes" | "symbolOffsets"> {
    const more = texts.map((text) => new TextEncoder().encode(text));
    const usedBytes = this.#offsets.at(-1) ?? 0;
    const addedBytes = more.reduce((sum, { length }) => sum + length, 0);
    const symbolBytes = new Uint8Array(usedBytes + addedBytes);
    symbolBytes.set(this.#bytes.subarray(0, usedBytes));
    const symbolOffsets = new Uint32Array(this.#offsets.length + more.length);
    symbolOffsets.set(this.#offsets);
    let at = usedBytes;
    more.forEach((bytes, i) => {
      symbolBytes.set(bytes, at);
      at += bytes.length;
      symbolOffsets[this.#offsets.length + i] = at;
    });
    return { symbolBytes, symbolOffsets };
  }
}
