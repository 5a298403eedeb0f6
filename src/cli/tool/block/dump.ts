/** `muninn tool block dump`: the text of `promtool tsdb dump`, so that the two can be compared. */
import { OpError } from "../../../base/errors.ts";
import { ChunkKernel, type EncodedChunk } from "../../../kernel/host/chunk-kernel.ts";
import { formatFloat, quoteGo } from "../../../promql/syntax/go-text.ts";
import { badData } from "../../../query/errors.ts";
import { parseMatcherSets } from "../../../query/planning.ts";
import { type EncodedSeriesSet, isFloatEncoding } from "../../../storage/encoded-series.ts";
import { describeOpaqueChunk, findOpaqueChunk } from "../../../storage/opaque-chunks.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import type { BlockArguments } from "./block-arguments.ts";

const GO_EXPONENT_MIN = 6;
const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

export async function dump(
  block: Block,
  range: BlockArguments,
  { out }: CommandMachine,
): Promise<void> {
  if ((block.meta.thanos?.resolutionMs ?? 0) > 0) {
    throw new CommandError("a downsampled block has aggregates, not samples: dump the raw block");
  }
  const kernel = new ChunkKernel();
  let skipped: string | undefined;
  for await (const set of setsOf(block, range)) {
    const opaque = findOpaqueChunk(set, range);
    if (opaque !== undefined) skipped ??= describeOpaqueChunk(set, opaque);
    for (let series = 0; series < set.seriesCount; series++) {
      const labels = labelText(set, series);
      const { times, values } = kernel.decode(chunksOf(set, series));
      const lines: string[] = [];
      for (let i = 0; i < times.length; i++) {
        const timeMs = times[i] as number;
        if (timeMs < range.minTimeMs || timeMs > range.maxTimeMs) continue;
        lines.push(`${labels} ${formatValue(values[i] as number)} ${timeMs}`);
      }
      if (lines.length > 0) out(lines.join("\n"));
    }
  }
  if (skipped === undefined) return;
  throw new OpError("unsupported-chunk-encoding", `the dump is incomplete: ${skipped}`);
}

async function* setsOf(
  block: Block,
  { match, minTimeMs, maxTimeMs }: BlockArguments,
): AsyncGenerator<EncodedSeriesSet> {
  if (match === undefined) {
    for await (const { set } of block.scan()) yield set;
    return;
  }
  const refuse = (reason: string) => badData(reason);
  let matchers: ReturnType<typeof parseMatcherSets>[number];
  try {
    [matchers = []] = parseMatcherSets([match], refuse);
  } catch (error) {
    throw new CommandError(`--match=${match}: ${(error as Error).message}`);
  }
  yield await block.select({ matchers, minTimeMs, maxTimeMs, limits: NO_LIMITS });
}

function chunksOf(set: EncodedSeriesSet, series: number): EncodedChunk[] {
  const first = set.chunkOffsets[series] as number;
  const count = (set.chunkOffsets[series + 1] as number) - first;
  return Array.from({ length: count }, (_, i) => ({
    encoding: set.chunkEncodings[first + i] as number,
    data: set.data,
    offset: set.chunkByteOffsets[first + i] as number,
    length: set.chunkByteLengths[first + i] as number,
    minTimeMs: set.chunkMinTimesMs[first + i] as number,
    maxTimeMs: set.chunkMaxTimesMs[first + i] as number,
  })).filter(({ encoding }) => isFloatEncoding(encoding));
}

/** `{job="a", zone="b"}` */
function labelText(set: EncodedSeriesSet, series: number): string {
  const text = (symbol: number): string =>
    Buffer.from(
      set.symbolBytes.subarray(set.symbolOffsets[symbol], set.symbolOffsets[symbol + 1]),
    ).toString("utf8");
  const parts: string[] = [];
  const end = set.labelOffsets[series + 1] as number;
  for (let label = set.labelOffsets[series] as number; label < end; label++) {
    const name = text(set.labels[2 * label] as number);
    parts.push(`${name}=${quoteGo(text(set.labels[2 * label + 1] as number))}`);
  }
  return `{${parts.join(", ")}}`;
}

/** Go's %g: the shortest digits, with an exponent from 1e6 on and below 1e-4. */
function formatValue(value: number): string {
  if (!Number.isFinite(value) || value === 0) return formatFloat(value);
  const [digits = "", power = "0"] = value.toExponential().split("e");
  const exponent = Number(power);
  if (exponent >= -4 && exponent < GO_EXPONENT_MIN) return formatFloat(value);
  return `${digits}e${exponent < 0 ? "-" : "+"}${String(Math.abs(exponent)).padStart(2, "0")}`;
}
