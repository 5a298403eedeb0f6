/** The float samples of a real Prometheus, moved back by whole days, since the compactor copies only finished days. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../src/base/assert.ts";
import { memorySource } from "../../src/base/byte-source.ts";
import { ChunkKernel, type EncodedChunk } from "../../src/kernel/host/chunk-kernel.ts";
import { isFloatEncoding } from "../../src/storage/encoded-series.ts";
import { chunkAt } from "../../src/storage/reconcile.ts";
import { SymbolTexts } from "../../src/storage/symbol-texts.ts";
import { Block } from "../../src/tsdb/block/block.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { PROMETHEUS, withFlags } from "../servers/kinds.ts";
import type { DataSet } from "./data-sets.ts";
import { floatBlocks } from "./raw-blocks.ts";
import { single } from "./running.ts";
import { DAY_MS, type Day, type Labels } from "./samples.ts";
import { copyFolder } from "./store.ts";

interface Recorded {
  readonly labels: Labels;
  readonly chunks: EncodedChunk[];
}

/** Holds all chunks in memory. The directory is only read, so its Prometheus may be running. */
export async function recordedIn(directory: string): Promise<DataSet> {
  assert.ok(existsSync(join(directory, "wal")), `--prometheus-data: ${directory} has no wal/`);
  const series = await snapshotOf(directory);
  const chunks = series.flatMap((one) => one.chunks);
  assert.ok(chunks.length > 0, `--prometheus-data: ${directory} has no float samples`);
  const firstMs = chunks.reduce((min, chunk) => Math.min(min, chunk.minTimeMs), Infinity);
  const lastMs = chunks.reduce((max, chunk) => Math.max(max, chunk.maxTimeMs), -Infinity);
  console.log(`${series.length} series over ${Math.round((lastMs - firstMs) / 60_000)} minutes`);
  const [firstDay, endDay] = [Math.floor(firstMs / DAY_MS), Math.floor(lastMs / DAY_MS) + 1];
  function* floats(endMs: number): Generator<Day> {
    for (let day = firstDay; day < endDay; day++) {
      const moved = dayOf(series, day * DAY_MS, endMs - endDay * DAY_MS);
      if (moved.series.length > 0) yield moved;
    }
  }
  const blocks = (endMs: number) => floatBlocks(floats(endMs));
  return { name: "recorded", days: endDay - firstDay, blocks, floats };
}

const kernel = new ChunkKernel();

function dayOf(all: readonly Recorded[], startMs: number, shiftMs: number): Day {
  const series = all.flatMap(({ labels, chunks }) => {
    const clipped = chunks
      .map((chunk) => ({
        ...chunk,
        minTimeMs: Math.max(chunk.minTimeMs, startMs),
        maxTimeMs: Math.min(chunk.maxTimeMs, startMs + DAY_MS - 1),
      }))
      .filter(({ minTimeMs, maxTimeMs }) => minTimeMs <= maxTimeMs)
      .sort((a, b) => a.minTimeMs - b.minTimeMs);
    const samples = () => {
      const { times, values } = kernel.decode(clipped);
      return { times: times.map((timeMs) => timeMs + shiftMs), values: values.slice() };
    };
    return clipped.length === 0 ? [] : [{ labels, samples }];
  });
  return { startMs: startMs + shiftMs, series };
}

/** A Prometheus on a copy writes the head as a block too. */
async function snapshotOf(directory: string): Promise<Recorded[]> {
  let data = "";
  await using prometheus = await single(
    withFlags(PROMETHEUS, ["--web.enable-admin-api"]),
    (own) => {
      data = join(own, "data");
      copyFolder(directory, data);
    },
  );
  const { url } = must(prometheus.processes[0], "a process");
  const response = await fetch(`${url}/api/v1/admin/tsdb/snapshot`, { method: "POST" });
  const text = await response.text();
  assert.ok(response.ok, `Prometheus made no snapshot of ${directory}: ${text}`);
  const folder = join(
    data,
    "snapshots",
    (JSON.parse(text) as { data: { name: string } }).data.name,
  );
  const series = new Map<string, Recorded>();
  for (const ulid of readdirSync(folder)) await addBlock(join(folder, ulid), series);
  return [...series.values()];
}

async function addBlock(folder: string, series: Map<string, Recorded>): Promise<void> {
  const source = (path: string) => memorySource(path, readFileSync(join(folder, path)));
  const block = await Block.open({
    meta: parseBlockMeta(readFileSync(join(folder, "meta.json")), folder),
    index: source("index"),
    segments: readdirSync(join(folder, "chunks"))
      .sort()
      .map((name) => source(`chunks/${name}`)),
  });
  for await (const set of block.batches()) {
    const texts = new SymbolTexts(set);
    const textAt = (at: number): string => texts.text(set.labels[at] as number);
    for (let i = 0; i < set.seriesCount; i++) {
      const pairs = indexesOf(set.labelOffsets, i).map((at) => [
        textAt(2 * at),
        textAt(2 * at + 1),
      ]);
      const key = JSON.stringify(pairs);
      const one: Recorded = series.get(key) ?? { labels: Object.fromEntries(pairs), chunks: [] };
      const chunks = indexesOf(set.chunkOffsets, i).map((at) => chunkAt(set, at));
      one.chunks.push(...chunks.filter(({ encoding }) => isFloatEncoding(encoding)));
      series.set(key, one);
    }
  }
}

function indexesOf(offsets: Uint32Array, i: number): number[] {
  const from = offsets[i] as number;
  return Array.from({ length: (offsets[i + 1] as number) - from }, (_, k) => from + k);
}
