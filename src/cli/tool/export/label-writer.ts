import { ByteWriter } from "../../../base/byte-writer.ts";
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import type { SeriesLabels } from "../../../storage/encoded-series.ts";

/** Writes labels as a day splitter takes them. As in a query, the series' own label wins over an external one. */
export class LabelWriter {
  readonly #external: readonly (readonly [name: Buffer, value: Buffer])[];
  readonly #output = new ByteWriter();

  constructor(external: IndexedBlock["labels"]) {
    this.#external = Object.entries(external)
      .filter(([, value]) => value !== "")
      .map(([name, value]) => [Buffer.from(name), Buffer.from(value)]);
  }

  /** Valid until the next call. */
  of(
    { labels, labelOffsets, symbolBytes, symbolOffsets }: SeriesLabels,
    series: number,
  ): Uint8Array {
    const textAt = (at: number): Uint8Array => {
      const symbol = labels[at] as number;
      return symbolBytes.subarray(symbolOffsets[symbol], symbolOffsets[symbol + 1]);
    };
    const texts: Uint8Array[] = [];
    const end = 2 * (labelOffsets[series + 1] as number);
    for (let at = 2 * (labelOffsets[series] as number); at < end; at++) texts.push(textAt(at));
    for (const [name, value] of this.#external) {
      if (!texts.some((text, at) => at % 2 === 0 && name.equals(text))) texts.push(name, value);
    }
    const output = this.#output;
    output.length = 0;
    output.uvarint(texts.length / 2);
    for (const text of texts) {
      output.uvarint(text.length);
      output.append(text);
    }
    return output.written;
  }
}
