/**
 * A request may be appended in several batches, and an earlier attempt may have left a later one on a single ingester. After an
 * HA failover, such a sample must not pass for the old replica's last: forwarded, it would turn those before it into overlap.
 */
import type { SeriesBatch } from "../rpc/ingester.ts";
import type { LastSample } from "../rpc/last-samples.ts";
import type { Appender } from "./appender.ts";
import type { SampleOrigin } from "./batch.ts";
import { frameBytesOf } from "./pieces.ts";
import { subset } from "./rows.ts";

/** A second lookup must end well within the remote timeout. */
const LOOKUP_BYTES_MAX = 2 * 2 ** 20;

interface Request {
  readonly batch: SeriesBatch;
  /** The rows that are appended; undefined: all. */
  readonly kept: Uint32Array | undefined;
  /** Samples in them. */
  readonly samples: number;
}

interface Series {
  readonly rows: readonly number[];
  readonly samples: number;
  /** Whether the request has a sample, by its time and value. Ingesters give the same answer for batch after batch. */
  readonly has: Map<string, boolean>;
  /** Set once an ingester has told its last sample that is not of the request. */
  other?: { readonly sample: LastSample | undefined };
}

/** An appender for the batches of one request, which sets their `origin`. */
export function withLaterSamples(
  appender: Appender,
  request: Request,
  frameBytesMax: number,
): Appender {
  let origin: SampleOrigin | undefined;
  return {
    append(batch, limits) {
      if (batch.values.length === request.samples) return appender.append(batch, limits);
      origin ??= new RequestSamples(request, Math.min(frameBytesMax, LOOKUP_BYTES_MAX));
      return appender.append({ ...batch, origin }, limits);
    },
  };
}

class RequestSamples implements SampleOrigin {
  readonly #batch: SeriesBatch;
  readonly #bits: BigInt64Array;
  readonly #lookupBytesMax: number;
  /** A chained hash table of row numbers plus one. A Map of a million rows would block the thread. */
  readonly #firstRow: Uint32Array;
  readonly #nextRow: Uint32Array;
  readonly #series = new Map<string, Series>();

  constructor({ batch, kept }: Request, lookupBytesMax: number) {
    const { values, seriesCount } = batch;
    this.#batch = batch;
    this.#bits = new BigInt64Array(values.buffer, values.byteOffset, values.length);
    this.#lookupBytesMax = lookupBytesMax;
    this.#firstRow = new Uint32Array(seriesCount);
    this.#nextRow = new Uint32Array(seriesCount);
    const ids = bufferOf(batch.ids);
    for (let at = (kept?.length ?? seriesCount) - 1; at >= 0; at--) {
      const row = kept?.[at] ?? at;
      const slot = ids.readUInt32LE(16 * row) % seriesCount;
      this.#nextRow[row] = this.#firstRow[slot] ?? 0;
      this.#firstRow[slot] = row + 1;
    }
  }

  async withoutLater(
    batch: SeriesBatch,
    answers: readonly (LastSample | undefined)[],
    lookUp: (rows: SeriesBatch) => Promise<readonly (LastSample | undefined)[]>,
  ): Promise<(LastSample | undefined)[]> {
    const ids = bufferOf(batch.ids);
    const affected = answers.map((sample, row) => {
      const firstMs = batch.timestampsMs[batch.sampleOffsets[row] ?? 0] ?? 0n;
      // An earlier batch is on a quorum already.
      if (sample === undefined || sample.time < firstMs) return undefined;
      const series = this.#seriesOf(ids.subarray(16 * row, 16 * row + 16));
      return this.#has(series, sample) ? series : undefined;
    });
    const asked = this.#fitting(new Set(affected.filter((series) => series !== undefined)));
    if (asked.size > 0) {
      const askedRows = Uint32Array.from(asked.keys()).sort();
      const bare = { labels: undefined, histograms: undefined, startAgesMs: undefined };
      const found = await lookUp(subset({ ...this.#batch, ...bare }, askedRows));
      askedRows.forEach((row, at) => {
        (asked.get(row) as Series).other = { sample: found[at] };
      });
    }
    return answers.map((sample, at) => (affected[at] ? affected[at].other?.sample : sample));
  }

  /** By row: the series that one lookup has room for, each with all its samples. The others have no known last sample. */
  #fitting(candidates: Iterable<Series>): Map<number, Series> {
    const byRow = new Map<number, Series>();
    let samples = 0;
    for (const series of candidates) {
      const bytes = frameBytesOf(byRow.size + series.rows.length, samples + series.samples);
      if (series.other !== undefined || bytes > this.#lookupBytesMax) continue;
      samples += series.samples;
      for (const row of series.rows) byRow.set(row, series);
    }
    return byRow;
  }

  #seriesOf(id: Buffer): Series {
    const key = id.toString("latin1");
    const known = this.#series.get(key);
    if (known !== undefined) return known;
    const { ids, sampleOffsets, seriesCount } = this.#batch;
    const rows: number[] = [];
    let samples = 0;
    const first = this.#firstRow[id.readUInt32LE(0) % seriesCount] ?? 0;
    for (let row = first - 1; row >= 0; row = (this.#nextRow[row] ?? 0) - 1) {
      if (id.compare(ids, 16 * row, 16 * row + 16) !== 0) continue;
      rows.push(row);
      samples += (sampleOffsets[row + 1] ?? 0) - (sampleOffsets[row] ?? 0);
    }
    const series = { rows, samples, has: new Map<string, boolean>() };
    this.#series.set(key, series);
    return series;
  }

  #has({ rows, has }: Series, { time, bits }: LastSample): boolean {
    const { sampleOffsets, timestampsMs } = this.#batch;
    const isIn = (row: number): boolean => {
      for (let at = sampleOffsets[row] ?? 0; at < (sampleOffsets[row + 1] ?? 0); at++) {
        if (timestampsMs[at] === time && this.#bits[at] === bits) return true;
      }
      return false;
    };
    const key = `${time} ${bits}`;
    const isOwn = has.get(key) ?? rows.some(isIn);
    has.set(key, isOwn);
    return isOwn;
  }
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
