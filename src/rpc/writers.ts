/** Asks ingesters who wrote some series last. It is a form of `IngesterClient.lastSamples` (docs/internals/formats/ha-replica.md). */
import {
  SPACING_UNIT_MS,
  WRITER,
  WRITER_BYTES,
  WRITER_HOLE,
  WRITER_SPACINGS,
  WRITER_UNKNOWN,
} from "../kernel/layout/writers.ts";
import { asFailoverFrame, encodePushFrame } from "../wire/push-frame.ts";

export interface WritersQuery {
  readonly tenant: string;
  /** A SeriesId for each row. */
  readonly ids: Uint8Array;
  /** The ring token of each row. */
  readonly tokens: Uint32Array;
  /** By row: its spacings are wanted if the series has no sample after this time. See also ASKS_HOLE_MS. */
  readonly silentSinceMs: Float64Array;
}

export interface WritersSource {
  /** From a single owner of each series, which may have missed samples. Undefined if one does not respond quickly. */
  ofOne(query: WritersQuery): Promise<Writers | undefined>;
  /** The newest that a quorum knows. Rejects with an OpError if there is none. */
  ofQuorum(query: WritersQuery): Promise<Writers>;
}

/** The time of each row's one sample, which is later than any stored sample. */
const AFTER_ALL_MS = 2n ** 52n;
/** The upper word of the time of a series without samples. */
const NONE = -(2 ** 31);

/** Of these rows; undefined: all. */
export function writersFrame(
  { ids, tokens, silentSinceMs }: WritersQuery,
  rows?: Uint32Array,
): Uint8Array {
  const seriesCount = tokens.length;
  const sampleOffsets = new Uint32Array(seriesCount + 1);
  for (let row = 1; row <= seriesCount; row++) sampleOffsets[row] = row;
  const timestampsMs = new BigInt64Array(seriesCount).fill(AFTER_ALL_MS);
  const startAgesMs = new Uint32Array(seriesCount).fill(1);
  const batch = { seriesCount, ids, sampleOffsets, timestampsMs, startAgesMs };
  return asFailoverFrame(encodePushFrame({ ...batch, values: silentSinceMs }, rows));
}

/** A response: an entry for each row (kernel/layout/writers.ts). */
export class Writers {
  readonly #view: DataView;

  constructor({ buffer, byteOffset, byteLength }: BigInt64Array) {
    this.#view = new DataView(buffer, byteOffset, byteLength);
  }

  static withoutSamples(rowCount: number): Writers {
    return new Writers(new BigInt64Array(2 * rowCount).fill(-(2n ** 63n)));
  }

  /** -Infinity: no sample. */
  timeMs(row: number): number {
    const high = this.#view.getInt32(WRITER_BYTES * row + 4, true);
    if (high === NONE) return -Infinity;
    return high * 2 ** 32 + this.#view.getUint32(WRITER_BYTES * row, true);
  }

  writer(row: number): number {
    return this.#view.getUint16(WRITER_BYTES * row + WRITER, true);
  }

  /** Before the newest sample (0), or the one before it (1). 0: not known. */
  spacingMs(row: number, back: 0 | 1): number {
    const at = WRITER_BYTES * row + WRITER_SPACINGS + 2 * back;
    return SPACING_UNIT_MS * this.#view.getUint16(at, true);
  }

  /** At the time that was asked about. An ingester of 0.5.0 reports none. */
  hasHole(row: number): boolean {
    return this.#view.getUint16(WRITER_BYTES * row + WRITER_HOLE, true) === 1;
  }

  /** Takes the entries of a response for these rows (undefined: all) that are newer, or name the writer of the same sample. */
  merge(other: Writers, rows: Uint32Array | undefined): void {
    const count = other.#view.byteLength / WRITER_BYTES;
    for (let at = 0; at < count; at++) {
      const row = rows?.[at] ?? at;
      const isBetter =
        other.timeMs(at) === this.timeMs(row)
          ? rankOf(other.writer(at)) > rankOf(this.writer(row))
          : other.timeMs(at) > this.timeMs(row);
      for (let byte = 0; isBetter && byte < WRITER_BYTES; byte += 4) {
        const word = other.#view.getInt32(WRITER_BYTES * at + byte);
        this.#view.setInt32(WRITER_BYTES * row + byte, word);
      }
    }
  }
}

function rankOf(writer: number): number {
  return writer === WRITER_UNKNOWN ? 0.5 : Math.sign(writer);
}
