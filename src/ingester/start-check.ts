/**
 * A zero at a start timestamp is wrong only if the series has a sample between it and the zero's own sample: it then reads as a
 * counter reset. The head sees only what this replica has received. So in a cluster a start reaches the head only after a complete
 * read of the peers has found no later sample. In any doubt it is dropped, and the sample is stored without a zero.
 */
import { minOf } from "../base/arrays.ts";
import type { PeerSamples } from "../replication/peer-samples.ts";
import type { SeriesBatch } from "../rpc/ingester.ts";
import { decodeLastSamples } from "../rpc/last-samples.ts";
import { asFailoverFrame, encodePushFrame } from "../wire/push-frame.ts";
import { frameRows, type PushRows } from "./push-rows.ts";
import type { Tenant } from "./tenants.ts";

const READS_IN_FLIGHT_MAX = 256;

export class StartCheck {
  readonly #peerSamples: PeerSamples | undefined;
  /** By tenant, the last push that waits. Later ones queue behind it, or they would make its samples late. */
  readonly #waiting = new Map<string, Promise<unknown>>();
  #reads = 0;

  /** Without `peerSamples` this ingester has every sample. */
  constructor(peerSamples: PeerSamples | undefined) {
    this.#peerSamples = peerSamples;
  }

  /** The rows without their doubtful starts. Undefined in the ordinary case: append `rows` at once. */
  check(name: string, tenant: Tenant | undefined, rows: PushRows): Promise<PushRows> | undefined {
    if (this.#peerSamples === undefined) return undefined;
    const before = this.#waiting.get(name);
    // A waiting push may yet create the series.
    const mayGetZero = rows.size.hasStarts && (before || !tenant || rows.mayGetZero(tenant.head));
    const batch = mayGetZero ? rows.batch() : undefined;
    const due = batch ? rowsDue(tenant, batch) : [];
    if (before === undefined && due.length === 0) return undefined;
    const checked = batch ? this.#checked(name, batch, due) : rows;
    const turn = Promise.resolve(before).then(() => checked);
    this.#waiting.set(name, turn);
    const end = (): void => void (this.#waiting.get(name) === turn && this.#waiting.delete(name));
    void turn.then(end, end);
    return turn;
  }

  async #checked(name: string, batch: SeriesBatch, due: readonly number[]): Promise<PushRows> {
    const startAgesMs = new Uint32Array(batch.values.length);
    if (due.length > 0 && this.#reads < READS_IN_FLIGHT_MAX) {
      const samples = samplesOfSeries(batch, due);
      const startsMs = samples.map(({ at }) => startMs(batch, at));
      this.#reads++;
      const newestMs = await this.#peerSamples?.(name, withZeros(batch, samples), minOf(startsMs));
      this.#reads--;
      for (const [index, { at }] of samples.entries()) {
        // At the same time, the real sample wins when replicas are merged.
        const isClear = (newestMs?.[index] ?? Infinity) <= (startsMs[index] as number);
        if (isClear) startAgesMs[at] = batch.startAgesMs?.[at] ?? 0;
      }
    }
    const frame = encodePushFrame({ ...batch, startAgesMs });
    return frameRows(batch.isFailover ? asFailoverFrame(frame) : frame);
  }
}

/** The sample's own time if it has no start. */
function startMs({ timestampsMs, startAgesMs }: SeriesBatch, at: number): number {
  return Number(timestampsMs[at]) - (startAgesMs?.[at] ?? 0);
}

/** The rows that may get a zero for all that this ingester knows: usually only the first after a counter's start. */
function rowsDue(tenant: Tenant | undefined, batch: SeriesBatch): number[] {
  const { seriesCount, ids, sampleOffsets, startAgesMs, labels } = batch;
  const last = tenant && decodeLastSamples(tenant.head.lastSamples(ids), seriesCount);
  const blocksEndMs = tenant?.blocks.endMs ?? -Infinity;
  const due: number[] = [];
  for (let row = 0; row < seriesCount; row++) {
    const fromMs = Math.max(blocksEndMs, Number(last?.[row]?.time ?? -Infinity) + 1);
    for (let at = sampleOffsets[row] as number; at < (sampleOffsets[row + 1] as number); at++) {
      if (!startAgesMs?.[at] || startMs(batch, at) < fromMs) continue;
      due.push(row);
      break;
    }
  }
  if (due.length === 0 || tenant === undefined || labels?.bytes.length) return due;
  // Unknown series are sent again, with their labels.
  const refs = tenant.head.scan.reader.refsOfIds(new Uint32Array(new Uint8Array(ids).buffer));
  return due.filter((row) => refs[row] !== -1);
}

interface Sample {
  readonly id: Uint8Array;
  /** Index in the batch. */
  readonly at: number;
}

/** All samples of the series of these rows. A series may have several rows. */
function samplesOfSeries(batch: SeriesBatch, rows: readonly number[]): Sample[] {
  const { seriesCount, sampleOffsets } = batch;
  const ids = Buffer.from(batch.ids);
  const keyOf = (row: number): string => ids.toString("latin1", 16 * row, 16 * row + 16);
  const wanted = new Set(rows.map(keyOf));
  const samples: Sample[] = [];
  for (let row = 0; row < seriesCount; row++) {
    if (!wanted.has(keyOf(row))) continue;
    for (let at = sampleOffsets[row] as number; at < (sampleOffsets[row + 1] as number); at++) {
      samples.push({ id: ids.subarray(16 * row, 16 * row + 16), at });
    }
  }
  return samples;
}

/**
 * A row for the zero of each sample, then one for each sample. Peers that have appended this push already leave these out of
 * their response.
 */
function withZeros(batch: SeriesBatch, samples: readonly Sample[]): SeriesBatch {
  const count = samples.length;
  const allBits = new BigInt64Array(
    batch.values.buffer,
    batch.values.byteOffset,
    batch.values.length,
  );
  const [timestampsMs, bits] = [new BigInt64Array(2 * count), new BigInt64Array(2 * count)];
  for (const [index, { at }] of samples.entries()) {
    timestampsMs[index] = BigInt(startMs(batch, at));
    timestampsMs[count + index] = batch.timestampsMs[at] as bigint;
    bits[count + index] = allBits[at] as bigint;
  }
  const ids = Buffer.concat(samples.map(({ id }) => id));
  return {
    seriesCount: 2 * count,
    ids: Buffer.concat([ids, ids]),
    sampleOffsets: new Uint32Array(2 * count + 1).map((_, row) => row),
    timestampsMs,
    values: new Float64Array(bits.buffer),
  };
}
