/** Blocks with the flaws of docs/internals/formats/foreign-blocks.md. All hold the same samples. */
import type { ForeignBlock, ForeignChunk, ForeignSeries } from "./foreign-block.ts";

type Labels = ForeignSeries["labels"];

export function flawedBlocks(fromMs: number) {
  const samples = Array.from({ length: 120 }, (_, i) => [fromMs + 15_000 * i, i + 1] as const);
  const timeOf = (i: number): number => samples[i]![0];
  const part = (from: number, to: number): ForeignChunk => ({ samples: samples.slice(from, to) });
  const name = ["__name__", "m"] as const;
  const job = (value: string) => ["job", value] as const;
  const whole = (labels: Labels): ForeignSeries => ({ labels, chunks: [part(0, 120)] });
  const [a, b, c] = [whole([name, job("a")]), whole([name, job("b")]), whole([name, job("c")])];
  const withChunks = (...chunks: ForeignChunk[]) => ({ series: [a, { ...b, chunks }, c] });
  const withTwin = (labels: Labels) => ({
    series: [a, { ...b, chunks: [part(50, 120)] }, c, { labels, chunks: [part(0, 60)] }],
  });
  const blocks: Record<string, ForeignBlock> = {
    "a chunk that begins with the last sample of the one before": withChunks(
      part(0, 60),
      part(59, 120),
    ),
    "chunks that overlap": withChunks(part(0, 80), part(10, 20), part(40, 120)),
    "chunks in reverse order": withChunks(part(80, 120), part(40, 80), part(0, 40)),
    "a chunk twice": withChunks(part(0, 120), part(0, 120)),
    "empty chunks": withChunks(
      part(0, 60),
      { samples: [], times: [timeOf(59) + 1, timeOf(59) + 1] },
      { samples: [], times: [timeOf(60), -(2n ** 63n)] },
      part(60, 120),
    ),
    "a chunk that was still open": withChunks(part(0, 60), {
      ...part(60, 120),
      times: [timeOf(60), 2n ** 63n - 1n],
    }),
    "a chunk that is shorter than the index says": withChunks(
      { ...part(0, 60), times: [timeOf(0), timeOf(59) + 9] },
      part(60, 120),
    ),
    "a timestamp twice in a chunk": withChunks({
      samples: samples.toSpliced(8, 0, [timeOf(7), 99]),
    }),
    "chunks outside the block's range": {
      series: [a, b, c],
      meta: { minTime: timeOf(30), maxTime: timeOf(90) },
    },
    "wrong stats": {
      series: [a, b, c],
      meta: { stats: { numSamples: 7, numSeries: 9, numChunks: 1 } },
    },
    "a series without chunks": { series: [a, b, c, { labels: [name, job("d")], chunks: [] }] },
    "unsorted labels": { series: [a, c, whole([job("b"), name])] },
    "a series with sorted and with unsorted labels": withTwin([job("b"), name]),
    "a repeated label": withTwin([name, job("b"), job("b")]),
    "an empty label value": withTwin([name, job("b"), ["zone", ""]]),
    "unsorted series": { series: [c, a, b] },
    "index version 1": { series: [a, b, c], version: 1 },
    "index version 1 with flaws": { ...withTwin([job("b"), name, name]), version: 1 },
    "index version 3": { series: [a, b, c], version: 3 },
  };
  const unreadable: Record<string, ForeignBlock> = {
    "a wrong checksum": withChunks(part(0, 60), { ...part(60, 120), hasWrongChecksum: true }),
    "a truncated chunk": withChunks({
      ...part(0, 120),
      encoded: { encoding: 1, bytes: Uint8Array.of(0, 120, 2) },
    }),
    "a damaged index entry": { series: [a, { ...b, hasWrongChecksum: true }, c] },
    "two values for a label": { series: [a, whole([name, job("b"), job("x")]), c] },
  };
  return { samples, blocks, unreadable };
}
