/**
 * A zero at a start timestamp needs a new series, or a value that fell since a sample before that start. The head sees only what this
 * replica has received. So in a cluster a start reaches the head only after a complete read of the peers has found no later sample
 * than its own. In any doubt the start is dropped, and the sample is stored without a zero.
 */
import { minOf } from "../base/arrays.ts";
import { afterIo, type Clock } from "../base/clock.ts";
import type { PeerSamples } from "../replication/peer-samples.ts";
import type { SeriesBatch } from "../rpc/ingester.ts";
import { asFailoverFrame, encodePushFrame } from "../wire/push-frame.ts";
import { frameRows, type PushRows } from "./push-rows.ts";
import type { Tenant } from "./tenants.ts";

const READS_IN_FLIGHT_MAX = 256;
/** A read with this many samples takes no more pushes. */
const SHARED_SAMPLES_MAX = 4096;

/** One that may get a zero. */
interface Sample {
  /** Those of its batch. */
  readonly ids: Uint8Array;
  readonly row: number;
  /** Index in its batch. */
  readonly at: number;
  readonly timeMs: number;
  readonly ageMs: number;
  /** The head compares the value with its sample of this time, which is -Infinity if it has none. */
  readonly ownMs: number;
}

interface Read {
  readonly samples: Sample[];
  readonly result: ReturnType<PeerSamples>;
}

export class StartCheck {
  readonly #clock: Clock;
  readonly #peerSamples: PeerSamples | undefined;
  /** By tenant, the last push that waits. Later ones queue behind it, or they would make its samples late. */
  readonly #waiting = new Map<string, Promise<unknown>>();
  /** By tenant. The pushes of one turn of the event loop share a read, so a busy ingester makes fewer. */
  readonly #nextReads = new Map<string, Read>();
  #reads = 0;

  /** Without `peerSamples` this ingester has every sample. */
  constructor(clock: Clock, peerSamples: PeerSamples | undefined) {
    this.#clock = clock;
    this.#peerSamples = peerSamples;
  }

  /** The rows without their doubtful starts. Undefined in the ordinary case: append `rows` at once. */
  check(name: string, tenant: Tenant | undefined, rows: PushRows): Promise<PushRows> | undefined {
    if (this.#peerSamples === undefined) return undefined;
    const before = this.#waiting.get(name);
    // A waiting push may yet create the series.
    const mayGetZero = rows.size.hasStarts && (before || !tenant || rows.mayGetZero(tenant.head));
    const batch = mayGetZero ? rows.batch() : undefined;
    const due = batch ? samplesDue(tenant, batch) : [];
    if (before === undefined && due.length === 0) return undefined;
    const checked = batch && due.length > 0 ? this.#checked(name, rows, batch, due) : rows;
    const turn = Promise.resolve(before).then(() => checked);
    this.#waiting.set(name, turn);
    const end = (): void => {
      if (this.#waiting.get(name) === turn) this.#waiting.delete(name);
    };
    void turn.then(end, end);
    return turn;
  }

  async #checked(
    name: string,
    rows: PushRows,
    batch: SeriesBatch,
    due: readonly Sample[],
  ): Promise<PushRows> {
    const read = this.#nextRead(name);
    const first = read.samples.length;
    for (const sample of due) read.samples.push(sample);
    const previousMs = await read.result;
    const allowed = due.filter(({ timeMs, ageMs, ownMs }, index) => {
      const peersMs = previousMs?.[first + index] ?? Infinity;
      // A sample at the start is a peer's zero, or else it wins when replicas are merged.
      return peersMs === timeMs - ageMs || peersMs <= Math.min(ownMs, timeMs - ageMs);
    });
    if (allowed.length === due.length) return rows;
    const startAgesMs = new Uint32Array(batch.values.length);
    for (const { at, ageMs } of allowed) startAgesMs[at] = ageMs;
    const frame = encodePushFrame({ ...batch, startAgesMs });
    return frameRows(batch.isFailover ? asFailoverFrame(frame, batch.replicaHashes) : frame);
  }

  #nextRead(name: string): Read {
    const open = this.#nextReads.get(name);
    if (open !== undefined && open.samples.length < SHARED_SAMPLES_MAX) return open;
    const samples: Sample[] = [];
    const read = { samples, result: this.#readAfterIo(name, samples) };
    this.#nextReads.set(name, read);
    return read;
  }

  async #readAfterIo(name: string, samples: readonly Sample[]): Read["result"] {
    await new Promise<void>((resolve) => afterIo(this.#clock, resolve));
    if (this.#nextReads.get(name)?.samples === samples) this.#nextReads.delete(name);
    if (this.#reads >= READS_IN_FLIGHT_MAX) return undefined;
    const fromMs = minOf(samples.map(({ timeMs, ageMs }) => timeMs - ageMs));
    this.#reads++;
    const result = await this.#peerSamples?.(name, batchOf(samples), fromMs);
    this.#reads--;
    return result;
  }
}

/** Those that may get a zero for all that this ingester knows: usually only the first after a counter's start. */
function samplesDue(tenant: Tenant | undefined, batch: SeriesBatch): Sample[] {
  const { seriesCount, ids, sampleOffsets, timestampsMs, startAgesMs } = batch;
  const lastMs = tenant?.head.scan.reader.timesBefore(
    ids,
    new Float64Array(seriesCount).fill(Infinity),
  );
  const blocksEndMs = tenant?.blocks.endMs ?? -Infinity;
  const due: Sample[] = [];
  for (let row = 0; row < seriesCount; row++) {
    const fromMs = Math.max(blocksEndMs, (lastMs?.[row] ?? -Infinity) + 1);
    for (let at = sampleOffsets[row] as number; at < (sampleOffsets[row + 1] as number); at++) {
      const [timeMs, ageMs] = [Number(timestampsMs[at]), startAgesMs?.[at] ?? 0];
      if (ageMs === 0 || timeMs - ageMs < fromMs) continue;
      const isFirst = at === sampleOffsets[row];
      const ownMs = isFirst ? (lastMs?.[row] ?? -Infinity) : Number(timestampsMs[at - 1]);
      due.push({ ids, row, at, timeMs, ageMs, ownMs });
    }
  }
  return due;
}

/** A row for each sample, without its value. */
function batchOf(samples: readonly Sample[]): SeriesBatch {
  const seriesCount = samples.length;
  const batch = {
    seriesCount,
    ids: new Uint8Array(16 * seriesCount),
    sampleOffsets: new Uint32Array(seriesCount + 1).map((_, row) => row),
    timestampsMs: new BigInt64Array(seriesCount),
    values: new Float64Array(seriesCount),
    startAgesMs: new Uint32Array(seriesCount),
  };
  samples.forEach(({ ids, row, timeMs, ageMs }, index) => {
    for (let at = 0; at < 16; at++) batch.ids[16 * index + at] = ids[16 * row + at] as number;
    batch.timestampsMs[index] = BigInt(timeMs);
    batch.startAgesMs[index] = ageMs;
  });
  return batch;
}
