type Column = Uint8Array<ArrayBuffer> | Uint32Array<ArrayBuffer> | Float64Array<ArrayBuffer>;

/** A copy with room for `needed` entries, and at least twice as many as before. */
export function grown<Typed extends Column>(column: Typed, needed = 0): Typed {
  const Constructor = column.constructor as new (length: number) => Typed;
  const copy = new Constructor(Math.max(needed, 2 * column.length));
  copy.set(column);
  return copy;
}

/**
 * Entries of the series section, in columns. Series i has the (name, value) symbols labels[2 * labelOffsets[i]] .. and the chunks
 * chunkOffsets[i] .. chunkOffsets[i + 1].
 */
export interface EntryColumns {
  readonly refs: Uint32Array;
  readonly labelOffsets: Uint32Array;
  readonly labels: Uint32Array;
  readonly chunkOffsets: Uint32Array;
  readonly chunkMinTimesMs: Float64Array;
  readonly chunkMaxTimesMs: Float64Array;
  /** Segment less one, times 2^32, plus the place in it. */
  readonly chunkRefs: Float64Array;
  /** Flags: samples of the chunk before (CLIPPED_START) or after (CLIPPED_END) these times were deleted. */
  readonly clipped: Uint8Array;
}
