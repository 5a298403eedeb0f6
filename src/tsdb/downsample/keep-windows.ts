/**
 * Cuts a chunk that has spans. Its counter includes every earlier reset of the chunk, so a slice of it would keep the
 * growth of deleted samples and show a false reset at its end. The spans have the real values to compute it again.
 */
import { ChunkKernel } from "../../kernel/host/chunk-kernel.ts";
import { AGGREGATES } from "../../storage/queryable.ts";
import { decodeSpans, encodeSpans } from "../../storage/span-codec.ts";
import { resetBetween, type Span } from "../../storage/spans.ts";
import type { AggregateParts } from "./aggregate-chunk.ts";

type Point = readonly [timeMs: number, value: number];

export interface KeptWindows {
  readonly parts: AggregateParts;
  /** Of the first and last samples. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** From the first sample to the point of its window. */
  readonly leadMs: number;
}

let kernel: ChunkKernel | undefined;

/** `isKept` gets the time of a window's point. Undefined: the chunk has no spans, or no window is kept. */
export function keepWindows(
  parts: AggregateParts,
  resolutionMs: number,
  isKept: (pointMs: number) => boolean,
): KeptWindows | undefined {
  const { timing, growth, count, counter } = parts;
  if (timing === undefined || (counter !== undefined && growth === undefined)) return undefined;
  kernel ??= new ChunkKernel();
  const pointOf = ({ firstMs }: Span, endMs: number): number =>
    Math.min((Math.floor(firstMs / resolutionMs) + 1) * resolutionMs - 1, endMs);
  // A chunk made from shorter windows can end after its last sample, and all parts must keep the same windows.
  const timed = count ?? counter;
  const endMs = (timed && kernel.decodePoints(timed).times.at(-1)) ?? Infinity;
  const spans = decodeSpans(timing, growth).filter((span) => isKept(pointOf(span, endMs)));
  const [first, last] = [spans[0], spans.at(-1)];
  if (first === undefined || last === undefined) return undefined;
  const left: AggregateParts = encodeSpans(spans);
  if (growth === undefined) delete left.growth;
  for (const name of AGGREGATES) {
    const part = parts[name];
    if (part === undefined) continue;
    let points: Point[];
    if (name === "counter") points = counterOf(spans, (span) => pointOf(span, last.lastMs));
    else {
      const { times, values } = kernel.decodePoints(part);
      points = Array.from(times, (timeMs, i): Point => [timeMs, values[i]!]).filter(([timeMs]) =>
        isKept(timeMs),
      );
    }
    const times = Float64Array.from(points, ([timeMs]) => Math.min(timeMs, last.lastMs));
    const values = Float64Array.from(points, ([, value]) => value);
    left[name] =
      kernel.encodeSamples({ times, values }, 255)[0]?.bytes.slice() ?? new Uint8Array(0);
  }
  const leadMs = pointOf(first, last.lastMs) - first.firstMs;
  return { parts: left, minTimeMs: first.firstMs, maxTimeMs: last.lastMs, leadMs };
}

function counterOf(spans: readonly Span[], pointOf: (span: Span) => number): Point[] {
  const [first, last] = [spans[0]!, spans.at(-1)!];
  const windows = new Map<number, number>();
  let resets = 0;
  let before = first.first;
  for (const span of spans) {
    resets += resetBetween(before, span.first) + span.resets;
    before = span.last;
    windows.set(pointOf(span), span.last + resets);
  }
  return [[first.firstMs, first.first], ...windows, [last.lastMs, last.last]];
}
