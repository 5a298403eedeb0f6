import { pushAll } from "../base/arrays.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import type { SelectLimits } from "../storage/queryable.ts";
import { checkSelectLimits } from "../storage/select-limits.ts";
import type { ReadChunk, ReadSeries } from "../wire/remote-read.ts";

/** The answer of a remote read as any storage gives it. Throws the OpError of a limit that is passed. */
export function readSeriesSet(
  answer: readonly ReadSeries[],
  limits: SelectLimits,
): EncodedSeriesSet {
  const symbols = new Symbols();
  const labels: number[] = [];
  const labelOffsets = [0];
  const chunks: ReadChunk[] = [];
  const chunkOffsets: number[] = [0];
  let before = "";
  let sizeBytes = 0;
  for (const series of answer) {
    const numbers = series.labels.flatMap(({ name, value }) => [
      symbols.numberOf(name),
      symbols.numberOf(value),
    ]);
    const key = numbers.join();
    // It goes on in the next frame.
    if (key !== before || labelOffsets.length === 1) {
      pushAll(labels, numbers);
      labelOffsets.push(labels.length / 2);
      chunkOffsets.push(chunks.length);
      before = key;
    }
    for (const chunk of series.chunks) {
      chunks.push(chunk);
      sizeBytes += chunk.data.length;
    }
    chunkOffsets[chunkOffsets.length - 1] = chunks.length;
    const found = { series: labelOffsets.length - 1, chunks: chunks.length, bytes: sizeBytes };
    checkSelectLimits(found, limits);
  }
  return {
    seriesCount: labelOffsets.length - 1,
    ...symbols.columns(),
    labelOffsets: Uint32Array.from(labelOffsets),
    labels: Uint32Array.from(labels),
    chunkOffsets: Uint32Array.from(chunkOffsets),
    ...chunkColumns(chunks, sizeBytes),
  };
}

class Symbols {
  readonly #numbers = new Map<string, number>();

  numberOf(text: string): number {
    const known = this.#numbers.get(text);
    if (known !== undefined) return known;
    const number = this.#numbers.size;
    this.#numbers.set(text, number);
    return number;
  }

  columns(): Pick<EncodedSeriesSet, "symbolBytes" | "symbolOffsets"> {
    const symbolOffsets = new Uint32Array(this.#numbers.size + 1);
    const texts = [...this.#numbers.keys()].map((text) => Buffer.from(text, "utf8"));
    let at = 0;
    texts.forEach(({ length }, i) => {
      at += length;
      symbolOffsets[i + 1] = at;
    });
    return { symbolBytes: Uint8Array.from(Buffer.concat(texts)), symbolOffsets };
  }
}

function chunkColumns(
  chunks: readonly ReadChunk[],
  sizeBytes: number,
): Pick<
  EncodedSeriesSet,
  | "chunkMinTimesMs"
  | "chunkMaxTimesMs"
  | "chunkEncodings"
  | "chunkByteOffsets"
  | "chunkByteLengths"
  | "data"
> {
  const data = new Uint8Array(sizeBytes);
  const chunkByteOffsets = new Uint32Array(chunks.length);
  let at = 0;
  chunks.forEach((chunk, i) => {
    chunkByteOffsets[i] = at;
    data.set(chunk.data, at);
    at += chunk.data.length;
  });
  return {
    chunkMinTimesMs: Float64Array.from(chunks, ({ minTimeMs }) => minTimeMs),
    chunkMaxTimesMs: Float64Array.from(chunks, ({ maxTimeMs }) => maxTimeMs),
    chunkEncodings: Uint8Array.from(chunks, ({ encoding }) => encoding),
    chunkByteOffsets,
    chunkByteLengths: Uint32Array.from(chunks, ({ data: { length } }) => length),
    data,
  };
}
