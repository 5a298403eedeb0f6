/** `muninn tool block dump`: the text of `promtool tsdb dump`, so that the two can be compared. */
import { OpError } from "../../../base/errors.ts";
import { withoutOwnLabels } from "../../../blocks/own-labels.ts";
import { formatLabelName } from "../../../model/labels.ts";
import { quoteGo } from "../../../promql/syntax/go-text.ts";
import { type EncodedSeriesSet, isSampleEncoding } from "../../../storage/encoded-series.ts";
import { storedMatcherSets } from "../../../storage/external-matchers.ts";
import { describeOpaqueChunk, findOpaqueChunk } from "../../../storage/opaque-chunks.ts";
import type { Block } from "../../../tsdb/block/block.ts";
import { isLossless } from "../../../tsdb/block/lossless.ts";
import { SampleCodec } from "../../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../../tsdb/block/series-chunks.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import type { BlockArguments } from "./block-arguments.ts";
import { sampleText } from "./sample-text.ts";

const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };

export async function dump(
  block: Block,
  range: BlockArguments,
  { out, err }: CommandMachine,
): Promise<ExitCode> {
  if ((block.meta.thanos?.resolutionMs ?? 0) > 0 && !isLossless(block.meta)) {
    throw new CommandError("a downsampled block has aggregates, not samples: dump the raw block");
  }
  const codec = new SampleCodec();
  let skipped: string | undefined;
  let hasSamples = false;
  for await (const set of setsOf(block, range)) {
    const opaque = findOpaqueChunk(set, range);
    if (opaque !== undefined) skipped ??= describeOpaqueChunk(set, opaque);
    for (let series = 0; series < set.seriesCount; series++) {
      const labels = labelText(set, series);
      const samples = codec.decode(
        chunksOf(set, series, range).filter(({ encoding }) => isSampleEncoding(encoding)),
      );
      const lines = Array.from(
        samples.times,
        (timeMs, i) => `${labels} ${sampleText(samples, i)} ${timeMs}`,
      );
      if (lines.length > 0) out(lines.join("\n"));
      hasSamples ||= lines.length > 0;
    }
  }
  if (skipped !== undefined)
    throw new OpError("unsupported-chunk-encoding", `the dump is incomplete: ${skipped}`);
  const isPart =
    range.matchers.length > 0 || range.minTimeMs > -Infinity || range.maxTimeMs < Infinity;
  if (hasSamples || !isPart) return EXIT.ok;
  const { minTimeMs, maxTimeMs } = block.meta;
  err(`no sample matches; the block is from ${minTimeMs} to ${maxTimeMs} in Unix milliseconds`);
  return EXIT.refused;
}

async function* setsOf(
  block: Block,
  { matchers, minTimeMs, maxTimeMs }: BlockArguments,
): AsyncGenerator<EncodedSeriesSet> {
  if (matchers.length === 0) {
    for await (const { set } of block.scan()) yield set;
    return;
  }
  // The selector sees external labels, as in a query. Like promtool, the output leaves them out.
  const external = withoutOwnLabels(block.meta.thanos?.labels ?? {});
  for (const stored of storedMatcherSets(matchers, external))
    yield await block.select({ matchers: stored, minTimeMs, maxTimeMs, limits: NO_LIMITS });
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
    parts.push(`${formatLabelName(name)}=${quoteGo(text(set.labels[2 * label + 1] as number))}`);
  }
  return `{${parts.join(", ")}}`;
}
