/** Damages what holds native histograms: chunks of Prometheus, protobuf messages and WAL records. None may trap the kernel. */
import assert from "node:assert/strict";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { HeadKernel } from "../../src/kernel/host/head-kernel.ts";
import {
  decodeHistogramChunk,
  encodeHistogramChunks,
} from "../../src/kernel/host/histogram-chunks.ts";
import { decodeHistogram } from "../../src/wire/histogram.ts";
import { mixedBatch } from "../ingester/histogram-fixture.ts";
import { histogramFixtures } from "../testkit/histogram-fixtures.ts";
import { type MixedSample, meaningOf, samplesOf } from "../testkit/histograms.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

const FIXTURES = histogramFixtures();

abstract class HistogramTarget implements FuzzTarget {
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
  }

  run(index: number): FuzzVerdict {
    const random = new SeededRandom(this.#seed * 1_000_003 + index);
    return this.check(new Chance(random, [0, 1, 0x42, 0x5a, 0x62, 0x7f, 0x80, 0xfe, 0xff]));
  }

  protected abstract check(chance: Chance): FuzzVerdict;
}

/** Half of the time one bit, which more often leaves something that can be read. */
function damaged(chance: Chance, bytes: Uint8Array): Uint8Array {
  if (chance.below(2) === 0) return chance.mutate(bytes);
  const at = chance.below(bytes.length);
  return bytes.with(at, bytes[at]! ^ (1 << chance.below(8)));
}

function unlessCorrupt<Result>(work: () => Result): Result | undefined {
  try {
    return work();
  } catch (error) {
    if (error instanceof OpError && error.code === "corruption") return undefined;
    throw error;
  }
}

/** As text, in which -0 is 0, as it is in a chunk's layout. */
function meanings(samples: readonly MixedSample[]): string {
  return JSON.stringify(
    samples.map(([timeMs, one]) => [timeMs, typeof one === "number" ? one : meaningOf(one)]),
  );
}

function decodeAll(chunks: readonly { encoding: number; bytes: Uint8Array }[]): MixedSample[] {
  return chunks.flatMap(({ encoding, bytes }) => samplesOf(decodeHistogramChunk(encoding, bytes)));
}

/** What a chunk decodes to survives being encoded again. */
export class HistogramChunkTarget extends HistogramTarget {
  protected check(chance: Chance): FuzzVerdict {
    const { encoding, bytes } = chance.pick(chance.pick(FIXTURES).chunks);
    const samples = unlessCorrupt(() => decodeHistogramChunk(encoding, damaged(chance, bytes)));
    if (samples === undefined) return "refused";
    assert.equal(meanings(decodeAll(encodeHistogramChunks(samples))), meanings(samplesOf(samples)));
    return "accepted";
  }
}

/** A message that the kernel accepts means what protobufjs reads. */
export class HistogramMessageTarget extends HistogramTarget {
  protected check(chance: Chance): FuzzVerdict {
    const bytes = damaged(chance, chance.pick(chance.pick(FIXTURES).messages));
    const histograms = { bytes, offsets: Uint32Array.of(0, bytes.length) };
    const chunks = unlessCorrupt(() =>
      encodeHistogramChunks({ timestampsMs: BigInt64Array.of(1n), histograms }),
    );
    if (chunks === undefined) return "refused";
    assert.equal(
      meanings(decodeAll(chunks)),
      meanings([[1, decodeHistogram(bytes).histogram]]),
      Buffer.from(bytes).toString("hex"),
    );
    return "accepted";
  }
}

const PLACE = { seriesMax: 0, outOfOrderWindowMs: 1e9, frameFile: 1, frameOffsetBytes: 0 };
const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

/** A head that accepts a damaged record goes on taking samples, answers reads and writes a checkpoint that it can read. */
export class HistogramWalTarget extends HistogramTarget {
  protected check(chance: Chance): FuzzVerdict {
    const newHead = (): HeadKernel => new HeadKernel({ chunkRangeMs: 7_200_000, seed: 1n });
    const { messages } = chance.pick(FIXTURES);
    const batchAt = (...times: number[]) =>
      mixedBatch({
        h: times.map((time, i) => [
          time,
          decodeHistogram(messages[i % messages.length]!).histogram,
        ]),
      });
    const [source, head, next] = [newHead(), newHead(), newHead()];
    const { entries, rows } = source.append(batchAt(10, 20, 30, 40, 15, 25), PLACE)!;
    head.replayEntries(entries, PLACE);
    const read =
      chance.below(3) === 0
        ? head.replayRows(damaged(chance, rows), PLACE)
        : head.replayEntries(damaged(chance, source.exportSeries(0, 1 << 20).entries), PLACE);
    if (read === undefined) return "refused";
    assert.ok(head.append(batchAt(15, 20, 35, 40, 50, 60), PLACE));
    assert.equal(
      typeof head.reader.collect(Uint32Array.of(0), { minTimeMs: 0, maxTimeMs: 99, ...NO_LIMITS }),
      "object",
    );
    next.replayEntries(head.exportPairs(0, 1 << 20).entries, PLACE);
    assert.ok(next.replayEntries(head.exportSeries(0, 1 << 20).entries, PLACE) !== undefined);
    head.cutSlice(100, { fromRef: 0, toRef: 9 }, PLACE);
    assert.ok(head.memoryBytes < 4 << 20);
    return "accepted";
  }
}
