/** Sorts label sets and encodes the `series` response on a worker thread. */
import { joinBytes } from "../base/concat-bytes.ts";
import { compareText } from "../base/text-order.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";

export interface SeriesJob {
  readonly kind: "series";
  readonly set: EncodedSeriesSet;
  /** 0 = all. */
  readonly limit: number;
}

/** Encoded in batches, because a string cannot exceed 512 MiB. */
const SERIES_PER_TEXT = 500;

/** A JSON array of objects, UTF-8. */
export function runSeriesJob({ set, limit }: SeriesJob): Uint8Array<ArrayBuffer> {
  const texts = symbolTexts(set);
  const order = seriesInOrder(set, ranksOf(texts));
  const wanted = limit > 0 ? order.subarray(0, limit) : order;
  const quoted = texts.map((text) => JSON.stringify(text));
  const parts: Buffer[] = [];
  for (let from = 0; from < wanted.length; from += SERIES_PER_TEXT) {
    const slice = Array.from(wanted.subarray(from, from + SERIES_PER_TEXT));
    const objects = slice.map((series) => labelsObject(set, series, quoted));
    parts.push(Buffer.from(`${from === 0 ? "" : ","}${objects.join(",")}`));
  }
  return joinBytes([Buffer.from("["), ...parts, Buffer.from("]")]);
}

function symbolTexts({ symbolBytes, symbolOffsets }: EncodedSeriesSet): string[] {
  const text = Buffer.from(symbolBytes.buffer, symbolBytes.byteOffset, symbolBytes.length);
  return Array.from({ length: symbolOffsets.length - 1 }, (_, i) =>
    text.toString("utf8", symbolOffsets[i], symbolOffsets[i + 1]),
  );
}

/** The sort rank of each symbol. Comparing ranks avoids cache misses on scattered strings. */
function ranksOf(texts: readonly string[]): Uint32Array {
  const order = Uint32Array.from(texts, (_, i) => i);
  order.sort((a, b) => compareText(texts[a] as string, texts[b] as string));
  const ranks = new Uint32Array(texts.length);
  for (const [rank, text] of order.entries()) ranks[text] = rank;
  return ranks;
}

/** The order of model/labels.ts. */
function seriesInOrder(
  { seriesCount, labels, labelOffsets }: EncodedSeriesSet,
  ranks: Uint32Array,
): Uint32Array {
  const ranked = labels.map((symbol) => ranks[symbol] as number);
  const startOf = (series: number): number => 2 * (labelOffsets[series] as number);
  return Uint32Array.from({ length: seriesCount }, (_, i) => i).sort((a, b) => {
    const [startA, startB] = [startOf(a), startOf(b)];
    const [lengthA, lengthB] = [startOf(a + 1) - startA, startOf(b + 1) - startB];
    const common = Math.min(lengthA, lengthB);
    for (let i = 0; i < common; i++) {
      const difference = (ranked[startA + i] as number) - (ranked[startB + i] as number);
      if (difference !== 0) return difference;
    }
    return lengthA - lengthB;
  });
}

/** Built as text, because JavaScript objects reorder numeric keys. */
function labelsObject(
  { labels, labelOffsets }: EncodedSeriesSet,
  series: number,
  quoted: readonly string[],
): string {
  let text = "{";
  const end = labelOffsets[series + 1] as number;
  for (let label = labelOffsets[series] as number; label < end; label++) {
    if (text.length > 1) text += ",";
    text += `${quoted[labels[2 * label] as number]}:${quoted[labels[2 * label + 1] as number]}`;
  }
  return `${text}}`;
}
