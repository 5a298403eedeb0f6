/** What a query cost, from `stats=all`. What a server does not say is left out. */
import { formatBytes, formatCount, formatNumberOf } from "../../format.ts";

export interface Statistics {
  readonly samples?: { readonly totalQueryableSamples?: number; readonly peakSamples?: number };
  readonly timings?: {
    readonly execQueueTime?: number;
    readonly queryPreparationTime?: number;
    readonly innerEvalTime?: number;
    readonly execTotalTime?: number;
  };
  readonly pieces?: number;
  readonly resultsCache?: { readonly hitSteps?: number; readonly missSteps?: number };
  readonly storage?: {
    readonly ingesters?: FetchedPart;
    readonly blocks?: FetchedPart & {
      readonly count?: number;
      readonly resolutions?: readonly string[];
    };
    readonly bucket?: { readonly requests?: number; readonly bytes?: number };
  };
}

interface FetchedPart {
  readonly series?: number;
  readonly chunks?: number;
  readonly chunkBytes?: number;
}

export type Row = readonly [what: string, value: string];

/** Of a result from two requests: the samples and times of both, and otherwise the figures of the first. */
export function withCostOf(first: Statistics = {}, second: Statistics = {}): Statistics {
  const { totalQueryableSamples = 0 } = second.samples ?? {};
  return {
    ...first,
    ...(first.samples && { samples: added(first.samples, { totalQueryableSamples }) }),
    ...(first.timings && { timings: added(first.timings, second.timings) }),
  };
}

type Figures = Readonly<Record<string, number>>;

function added(first: Figures, more: Figures = {}): Figures {
  return Object.fromEntries(
    Object.entries(first).map(([name, value]) => [name, value + (more[name] ?? 0)]),
  );
}

export function seriesCountText(count: number, isCut: boolean): string {
  return `${isCut ? "more than " : ""}${formatCount(count)} series`;
}

/** One line: "3 series, 1,234 samples read, 12 ms". */
export function summaryText(
  seriesCount: number,
  { samples, timings }: Statistics,
  isCut = false,
): string {
  const parts = [seriesCountText(seriesCount, isCut)];
  const { totalQueryableSamples } = samples ?? {};
  if (totalQueryableSamples !== undefined) {
    parts.push(`${formatNumberOf(totalQueryableSamples, "sample", "samples")} read`);
  }
  if (timings?.execTotalTime !== undefined) parts.push(milliseconds(timings.execTotalTime));
  return parts.join(" · ");
}

export function statisticsRows({ samples, timings, storage, ...frontend }: Statistics): Row[] {
  const { ingesters, blocks, bucket } = storage ?? {};
  const blocksRead = blocks?.count === 0 ? undefined : blocks;
  const { pieces, resultsCache } = frontend;
  const hasSteps = (resultsCache?.hitSteps ?? 0) + (resultsCache?.missSteps ?? 0) > 0;
  const bucketRead = bucket?.requests === 0 ? undefined : bucket;
  return [
    row("Queue time", timings?.execQueueTime, milliseconds),
    row("Fetched", timings?.queryPreparationTime, milliseconds),
    row("Evaluated", timings?.innerEvalTime, milliseconds),
    row("Split queries", pieces === 0 ? undefined : pieces, formatCount),
    row("From the results cache", hasSteps ? resultsCache : undefined, cachedText),
    row("Samples read", samples?.totalQueryableSamples, formatCount),
    row("Peak samples", samples?.peakSamples, formatCount),
    row("From ingesters", ingesters, fetchedText),
    row("From blocks", blocksRead, (part) =>
      [
        formatNumberOf(part.count ?? 0, "block", "blocks"),
        ...(part.resolutions ?? []),
        fetchedText(part),
      ].join(", "),
    ),
    row(
      "From object storage",
      bucketRead,
      ({ requests = 0, bytes = 0 }) =>
        `${formatNumberOf(requests, "request", "requests")}, ${formatBytes(bytes)}`,
    ),
  ].flat();
}

function row<Value>(what: string, value: Value | undefined, say: (value: Value) => string): Row[] {
  return value === undefined ? [] : [[what, say(value)]];
}

function cachedText({
  hitSteps = 0,
  missSteps = 0,
}: NonNullable<Statistics["resultsCache"]>): string {
  return `${formatCount(hitSteps)} of ${formatNumberOf(hitSteps + missSteps, "step", "steps")}`;
}

function fetchedText({ series = 0, chunks = 0, chunkBytes = 0 }: FetchedPart): string {
  return `${formatCount(series)} series, ${formatNumberOf(chunks, "chunk", "chunks")}, ${formatBytes(chunkBytes)}`;
}

export function milliseconds(seconds: number): string {
  const ms = seconds * 1000;
  return `${ms < 10 ? ms.toFixed(1) : formatCount(ms)} ms`;
}
