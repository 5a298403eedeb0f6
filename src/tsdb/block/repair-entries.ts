/**
 * Flaws that other programs have written into the series entries of an index. The entry decoder comes here only for a series that
 * has one. docs/internals/formats/foreign-blocks.md lists them.
 */
import type { TimeRange } from "../../base/time-range.ts";
import type { BlockHeader } from "./block-header.ts";
import type { EntryColumns } from "./columns.ts";
import type { SectionReader } from "./section-reader.ts";

const INT64_MAX = 2n ** 63n - 1n;
const INT64_MIN = -(2n ** 63n);

export interface ChunkEntry extends TimeRange {
  readonly chunkRef: number;
}

/** The symbols of `count` labels, sorted by name, without repeated labels and empty values. */
export function readRepairedLabels(
  reader: SectionReader,
  count: number,
  header: BlockHeader,
): { readonly symbols: number[]; readonly isChanged: boolean } {
  const symbol = (): number =>
    header.symbolAt(reader.uvarint()) ??
    reader.fail("a label refers to a symbol that does not exist");
  const stored = Array.from({ length: count }, () => [symbol(), symbol()] as const);
  const symbols: number[] = [];
  for (const [name, value] of stored.toSorted(([a], [b]) => a - b)) {
    if (value === header.emptySymbol) continue;
    if (name !== symbols.at(-2)) symbols.push(name, value);
    // Keeping either value could mix the samples of two series.
    else if (value !== symbols.at(-1)) reader.fail("a series has two values for one label name");
  }
  return { symbols, isChanged: stored.flat().some((one, i) => one !== symbols[i]) };
}

/**
 * The `count` chunks of an entry, in Go's arithmetic: a chunk that begins before the previous one ends has a distance that wraps
 * around. A chunk that was still open when it was written ends at `openEndMs`; without that, it is corrupt.
 */
export function readWrappedChunks(
  reader: SectionReader,
  count: number,
  openEndMs: number | undefined,
): ChunkEntry[] {
  const signed = (): bigint => {
    const bits = reader.bigUvarint();
    return (bits >> 1n) ^ -(bits & 1n);
  };
  const chunks: ChunkEntry[] = [];
  let [end, chunkRef] = [0n, 0];
  for (let i = 0; i < count; i++) {
    const start = i === 0 ? signed() : BigInt.asIntN(64, end + reader.bigUvarint());
    end = BigInt.asIntN(64, start + reader.bigUvarint());
    chunkRef = i === 0 ? reader.uvarint() : chunkRef + reader.varint();
    // Prometheus' head gives this end to a chunk without samples.
    if (end === INT64_MIN && openEndMs !== undefined) continue;
    if (end < start) reader.fail("a chunk ends before it begins");
    const minTimeMs = Number(start);
    const maxTimeMs =
      end === INT64_MAX && openEndMs !== undefined ? Math.max(minTimeMs, openEndMs) : Number(end);
    if (![minTimeMs, maxTimeMs].every(Number.isSafeInteger)) reader.fail("a number is too large");
    chunks.push({ minTimeMs, maxTimeMs, chunkRef });
  }
  return chunks;
}

type LabelSymbols = Pick<EntryColumns, "labels" | "labelOffsets">;

export function symbolsOf({ labels, labelOffsets }: LabelSymbols, series: number): Uint32Array {
  return labels.subarray(2 * labelOffsets[series]!, 2 * labelOffsets[series + 1]!);
}

/** Symbols are numbered in byte order, so this is the order of an index. */
export function compareSymbols(left: Uint32Array, right: Uint32Array): number {
  const length = Math.min(left.length, right.length);
  for (let i = 0; i < length; i++) if (left[i] !== right[i]) return left[i]! - right[i]!;
  return left.length - right.length;
}

/** In the order of their labels, with each series' chunks by start. Series with equal labels become one, under the first ref. */
export function inOrder<Entries extends EntryColumns>(entries: Entries): Entries {
  const all = Array.from(entries.refs, (ref, i) => ({ ref, i, own: symbolsOf(entries, i) }));
  all.sort((a, b) => compareSymbols(a.own, b.own));
  const refs: number[] = [];
  const labels = new Uint32Array(entries.labels.length);
  const [labelOffsets, chunkOffsets] = [[0], [0]];
  const chunks: number[] = [];
  for (const [at, { ref, i, own }] of all.entries()) {
    if (refs.length < chunkOffsets.length) refs.push(ref);
    for (let c = entries.chunkOffsets[i]!; c < entries.chunkOffsets[i + 1]!; c++) chunks.push(c);
    const next = all[at + 1];
    if (next !== undefined && compareSymbols(own, next.own) === 0) continue;
    chunkOffsets.push(chunks.length);
    labels.set(own, 2 * labelOffsets.at(-1)!);
    labelOffsets.push(labelOffsets.at(-1)! + own.length / 2);
  }
  const joined = {
    ...entries,
    refs: Uint32Array.from(refs),
    labels: labels.subarray(0, 2 * labelOffsets.at(-1)!),
    labelOffsets: Uint32Array.from(labelOffsets),
    chunkOffsets: Uint32Array.from(chunkOffsets),
  };
  return withSortedChunks(joined, Uint32Array.from(chunks));
}

/** `chunks`: which chunk of the columns stands at each place that `chunkOffsets` counts. */
export function withSortedChunks<Entries extends EntryColumns>(
  entries: Entries,
  chunks = Uint32Array.from(entries.chunkRefs.keys()),
): Entries {
  const { chunkOffsets, chunkMinTimesMs } = entries;
  for (let series = 0; series < entries.refs.length; series++) {
    chunks
      .subarray(chunkOffsets[series], chunkOffsets[series + 1])
      .sort((a, b) => chunkMinTimesMs[a]! - chunkMinTimesMs[b]! || a - b);
  }
  return {
    ...entries,
    chunkMinTimesMs: Float64Array.from(chunks, (chunk) => entries.chunkMinTimesMs[chunk]!),
    chunkMaxTimesMs: Float64Array.from(chunks, (chunk) => entries.chunkMaxTimesMs[chunk]!),
    chunkRefs: Float64Array.from(chunks, (chunk) => entries.chunkRefs[chunk]!),
    clipped: Uint8Array.from(chunks, (chunk) => entries.clipped[chunk]!),
  };
}
