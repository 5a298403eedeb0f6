/** Blocks in memory, and the tasks that make and read lossless copies of them. */

import assert from "node:assert/strict";
import type { TimeRange } from "../../src/base/time-range.ts";
import { runTask, type Task, type TaskInput } from "../../src/compactor/jobs/task.ts";
import { ChunkKernel } from "../../src/kernel/host/chunk-kernel.ts";
import { chunkBytes, formatSeries } from "../../src/storage/opaque-chunks.ts";
import { chunkAt } from "../../src/storage/reconcile.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { openLocalBlock } from "../../src/tsdb/block/local-block.ts";
import { LOSSLESS_HINT } from "../../src/tsdb/block/lossless.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { type ChunkFixture, cutChunks } from "../testkit/series-set.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { bitsOf } from "../testkit/xor.ts";
import { description } from "../tsdb/block/fixtures.ts";

export const DAY_MS = 86_400_000;
const RANGE = { minTimeMs: 0, maxTimeMs: 2 ** 50 };

export type Sample = readonly [timeMs: number, bits: bigint];

export function bits(value: number): bigint {
  return bitsOf(Float64Array.of(value))[0]!;
}

export function chunksOf(samples: readonly Sample[], samplesMax = 120): ChunkFixture[] {
  const timestampsMs = BigInt64Array.from(samples, ([timeMs]) => BigInt(timeMs));
  const values = new Float64Array(BigUint64Array.from(samples, ([, value]) => value).buffer);
  return cutChunks({ timestampsMs, values }, samplesMax);
}

export function counter(fromMs: number, count: number, intervalMs = 60_000): Sample[] {
  return Array.from({ length: count }, (_, i) => [fromMs + i * intervalMs, bits(1000 + 7 * i)]);
}

interface JobOptions extends Partial<Pick<Task, "lossless" | "downsampleToMs" | "compared">> {
  readonly deleted?: readonly TimeRange[];
  readonly expiry?: Task["edits"]["expiry"];
}

const kernel = new ChunkKernel();

export class CopyTasks {
  readonly disk = new MemoryFileSystem();

  /** By metric name. */
  async write(name: string, series: Record<string, readonly ChunkFixture[]>) {
    const all = Object.entries(series).map(([__name__, chunks]) => ({
      labels: { __name__ },
      chunks,
    }));
    await writeBlock(this.disk, name, seriesSource(all), {
      ...description(0, RANGE.maxTimeMs),
      ulid: `01MA5AYCAMSZRGM5FYASNCY8G${this.#count++ % 10}`,
    });
  }

  #count = 0;

  async open(name: string) {
    return (await openLocalBlock(this.disk, name)).block;
  }

  async tombstone(name: string, range: TimeRange) {
    const refs = await (await this.open(name)).refs([]);
    const bytes = formatTombstones(new Map(Array.from(refs, (ref) => [ref, [range]])));
    await this.disk.writeFileAtomic(`${name}/tombstones`, bytes);
  }

  /** `deleted` applies to the series `a`. */
  attempt(
    inputs: readonly (string | Omit<TaskInput, "ulid">)[],
    outputs: string | readonly string[],
    {
      deleted = [],
      expiry,
      downsampleToMs = 0,
      lossless = downsampleToMs === 0,
      compared = [],
    }: JobOptions = {},
  ) {
    const base = description(0, RANGE.maxTimeMs);
    const described = {
      ...base,
      compaction: { ...base.compaction, hints: lossless ? [LOSSLESS_HINT] : [] },
      thanos: { ...base.thanos, resolutionMs: lossless ? 300_000 : downsampleToMs },
    };
    return runTask(this.disk, {
      range: RANGE,
      inputs: inputs
        .map((one) => (typeof one === "string" ? { directory: one } : one))
        .map((one) => ({ ...one, ulid: one.directory })),
      outputs: [outputs].flat().map((directory) => ({ directory, description: described })),
      edits: {
        deletions: deleted.map((one) => ({ ...one, id: "", selectors: ["a"], requestedAtMs: 0 })),
        ...(expiry && { expiry }),
      },
      downsampleToMs,
      lossless,
      compared,
    });
  }

  async run(...args: Parameters<CopyTasks["attempt"]>) {
    const answer = await this.attempt(...args);
    assert.ok(answer.ok, JSON.stringify(answer));
    return answer;
  }

  /** By metric name. `samples` are all that the bytes hold, with a hash for a histogram. */
  async chunks(name: string) {
    const found: Record<
      string,
      (TimeRange & { encoding: number; bytes: number[]; samples: () => Sample[] })[]
    > = {};
    for await (const { set } of (await this.open(name)).scan()) {
      for (let series = 0; series < set.seriesCount; series++) {
        const metric = formatSeries(set, series);
        found[metric] = [];
        for (let at = set.chunkOffsets[series]!; at < set.chunkOffsets[series + 1]!; at++) {
          const chunk = chunkAt(set, at);
          const samples = (): Sample[] => {
            const whole = { ...chunk, minTimeMs: -1e300, maxTimeMs: 1e300 };
            const { times, values } = kernel.fingerprints([whole]);
            return Array.from(bitsOf(values), (value, i) => [times[i]!, value]);
          };
          found[metric].push({ ...chunk, bytes: [...chunkBytes(set, at)], samples });
        }
      }
    }
    return found;
  }

  async samples(name: string, metric = "a"): Promise<Sample[]> {
    return ((await this.chunks(name))[metric] ?? []).flatMap((chunk) => chunk.samples());
  }

  async encodings(name: string, metric = "a") {
    return (await this.chunks(name))[metric]?.map(({ encoding }) => encoding);
  }

  async symbols(name: string) {
    const texts = (await Array.fromAsync((await this.open(name)).symbols())).flat();
    return texts.map((text) => Buffer.from(text).toString());
  }
}
