/**
 * What a fleet of Prometheus servers sends: many connections with small requests, each with a changing mix of targets, and
 * timestamps that are a few milliseconds off the interval.
 */
import { compressSync } from "snappy";
import { SAMPLE_BYTES, scrapeOffsetMs, seriesHead, type Timing, writeSample } from "./batch.ts";
import { hash2 } from "./hash.ts";
import type { Load, LoadRequest } from "./load.ts";
import { seriesOf } from "./profile.ts";
import { type ValueSource, valueAt } from "./value.ts";

const SEED = 1;
const INTERVAL_MS = 15_000;
const JITTER_MS = 20;
const BATCH_MIN = 100;
const BATCH_MAX = 500;

export interface RealisticOptions {
  readonly seriesCount: number;
  readonly rounds: number;
  readonly connections: number;
  readonly endMs: number;
}

interface Encoded extends ValueSource {
  readonly target: number;
  readonly head: Buffer;
}

export function buildRealisticLoad(options: RealisticOptions): Load {
  const { seriesCount, rounds, connections, endMs } = options;
  const timing = { startMs: endMs - rounds * INTERVAL_MS, intervalMs: INTERVAL_MS };
  const shards = Array.from({ length: connections }, (): Encoded[] => []);
  for (const { labels, ...series } of seriesOf(`mixed:${seriesCount}`, SEED)) {
    shards[hash2(series.id, 1, SEED) % connections]?.push({
      ...series,
      head: seriesHead(labels, 1),
    });
  }
  const steps = Array.from({ length: rounds }, (_, round) =>
    shards.flatMap((shard, connection): LoadRequest[] =>
      batchesOf(shard, round * connections + connection).map((batch) => ({
        body: bodyOf(batch, round, timing),
        sampleCount: batch.length,
        connection,
      })),
    ),
  );
  return { timing, endMs, seriesCount, sampleCount: seriesCount * rounds, connections, steps };
}

/** Shuffles the shard and cuts it into requests. */
function batchesOf(shard: Encoded[], seed: number): Encoded[][] {
  for (let i = shard.length - 1; i > 0; i--) {
    const other = hash2(i, seed, SEED) % (i + 1);
    [shard[i], shard[other]] = [shard[other] as Encoded, shard[i] as Encoded];
  }
  const batches: Encoded[][] = [];
  for (let from = 0; from < shard.length;) {
    const left = shard.length - from;
    const size = BATCH_MIN + (hash2(from, ~seed, SEED) % (BATCH_MAX - BATCH_MIN + 1));
    const isRestTooSmall = left - size < BATCH_MIN;
    const taken = !isRestTooSmall ? size : left <= BATCH_MAX ? left : left - BATCH_MIN;
    batches.push(shard.slice(from, from + taken));
    from += taken;
  }
  return batches;
}

function bodyOf(batch: readonly Encoded[], round: number, { startMs }: Timing): Uint8Array {
  const bytes = Buffer.allocUnsafe(
    batch.reduce((sum, { head }) => sum + head.length + SAMPLE_BYTES, 0),
  );
  let at = 0;
  for (const series of batch) {
    const { head, target } = series;
    const offsetMs = scrapeOffsetMs(target, SEED) + (hash2(target, round, SEED) % JITTER_MS);
    bytes.set(head, at);
    at += head.length;
    writeSample(bytes, at, startMs + round * INTERVAL_MS + offsetMs, valueAt(series, round, SEED));
    at += SAMPLE_BYTES;
  }
  // The compressor over-allocates.
  return Uint8Array.prototype.slice.call(compressSync(bytes));
}
