import * as Reads from "../layout/head-reads.ts";

/**
 * Series with chunks that go into a block, as columns that belong to the caller: series i has the label pairs
 * pairIds[pairOffsets[i] .. pairOffsets[i+1]], sorted by name, and chunks chunkOffsets[i] .. chunkOffsets[i+1], in no order. The
 * data of a chunk lie in a head-chunk file.
 */
export interface CutSeries {
  readonly seriesCount: number;
  /** SeriesIds, four words each. */
  readonly ids: Uint32Array;
  readonly pairOffsets: Uint32Array;
  readonly pairIds: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly chunkMinTimesMs: Float64Array;
  readonly chunkFiles: Uint32Array;
  readonly chunkByteOffsets: Uint32Array;
  readonly chunkByteLengths: Uint32Array;
  /** 1 for a chunk of out-of-order samples. */
  readonly chunkIsLate: Uint8Array;
}

/**
 * `column` gives a view of a column of kernel/assembly/head/cut.ts. All copies share one buffer, because handing a buffer to
 * another thread has a fixed cost, and a large cut has thousands of slices.
 */
export function copyCutSeries(
  seriesCount: number,
  column: (index: number) => Uint8Array,
): CutSeries {
  // The only column of 8-byte values goes first, for its alignment.
  const columns = [
    Reads.CUT_MIN_TIMES,
    Reads.CUT_IDS,
    Reads.CUT_PAIR_OFFSETS,
    Reads.CUT_PAIR_IDS,
    Reads.CUT_CHUNK_OFFSETS,
    Reads.CUT_FILES,
    Reads.CUT_BYTE_OFFSETS,
    Reads.CUT_BYTE_LENGTHS,
    Reads.CUT_IS_LATE,
  ].map(column);
  const bytes = new Uint8Array(columns.reduce((sum, { length }) => sum + length, 0));
  let end = 0;
  const next = <Column>(Type: ColumnType<Column>): Column => {
    const source = columns.shift() as Uint8Array;
    bytes.set(source, end);
    end += source.length;
    return new Type(bytes.buffer, end - source.length, source.length / Type.BYTES_PER_ELEMENT);
  };
  return {
    seriesCount,
    chunkMinTimesMs: next(Float64Array),
    ids: next(Uint32Array),
    pairOffsets: next(Uint32Array),
    pairIds: next(Uint32Array),
    chunkOffsets: next(Uint32Array),
    chunkFiles: next(Uint32Array),
    chunkByteOffsets: next(Uint32Array),
    chunkByteLengths: next(Uint32Array),
    chunkIsLate: next(Uint8Array),
  };
}

interface ColumnType<Column> {
  readonly BYTES_PER_ELEMENT: number;
  new (buffer: ArrayBuffer, byteOffset: number, length: number): Column;
}
