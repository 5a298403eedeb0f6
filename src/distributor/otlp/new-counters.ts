/**
 * Several SDKs give a new attribute set the start time of their process, whose zero would be outside a query's window. Such a series is new if its
 * process exports more series than before and only that many are not stored (docs/internals/decisions/0037-otlp-new-counters.md).
 */
import { LRUCache } from "lru-cache";
import { minOf } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import { shortDigest } from "../../base/short-digest.ts";
import { BYTES, ProtoReader, type Span } from "../../wire/otlp/proto-reader.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import { Children } from "../../wire/otlp/request.ts";
import { type ConverterDependencies, type Destination, validFromMs } from "./deltas/converter.ts";
import { PROBE_FRACTION, rowsByProbe } from "./deltas/probe.ts";
import { writeSample, writeStart } from "./series.ts";
import type { ResourceExport, Translation } from "./translate.ts";

type Dependencies = Pick<ConverterDependencies, "distributor" | "lastSamples">;

/** About 10 MiB. A process that is forgotten is learnt again from its next export. */
const PROCESSES_MAX = 100_000;

export class NewCounters {
  readonly #deps: Dependencies;
  /** By process: the most series that one of its exports had. Unlike `max`, `maxSize` allocates nothing in advance. */
  readonly #seriesCounts = new LRUCache<string, number>({
    maxSize: PROCESSES_MAX,
    sizeCalculation: () => 1,
  });

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Returns the body, in which new counters start at the previous export of their process. */
  async withStarts(to: Destination, { body, exports }: Translation): Promise<Buffer> {
    const reader = new ProtoReader(body);
    const grown = exports.flatMap((one) => {
      const countBefore = one.oldCounters.ends.length === 0 ? undefined : this.#countOf(to, one);
      const growth = one.seriesCount - (countBefore ?? Infinity);
      return growth > 0 ? { ...one, growth, series: seriesIn(reader, one.span) } : [];
    });
    if (grown.length === 0) return body;
    const storedMs = await this.#lastTimesMs(to, reader, grown);
    const starts = new Map<number, number>();
    for (const { series, growth, oldCounters } of grown) {
      const unstored = series.filter((one) => storedMs.get(one) === -Infinity);
      const earlierMs = series.reduce((latestMs, one) => {
        const ms = storedMs.get(one) ?? Infinity;
        return ms < oldCounters.timeMs ? Math.max(latestMs, ms) : latestMs;
      }, 0);
      // More are missing if the series were renamed, or are another part of a split export.
      if (unstored.length > growth || earlierMs === 0) continue;
      const given = new Map(oldCounters.ends.map((end, at) => [end, oldCounters.startsMs[at]]));
      for (const { end } of unstored)
        if ((given.get(end) ?? Infinity) < earlierMs) starts.set(end, earlierMs);
    }
    return starts.size === 0 ? body : rewritten(reader, starts);
  }

  /** Call once the exports are stored, so that a retry finds its counters new again. */
  remember(to: Destination, { exports }: Translation): void {
    for (const one of exports) {
      const count = Math.max(one.seriesCount, this.#countOf(to, one) ?? 0);
      this.#seriesCounts.set(keyOf(to, one, minOf(one.startsMs)), count);
    }
  }

  /** A process is its resource and its earliest start time. A new series may have a still earlier one. */
  #countOf(to: Destination, one: ResourceExport): number | undefined {
    let count = this.#seriesCounts.get(keyOf(to, one, minOf(one.startsMs)));
    for (let at = 0; count === undefined && at < one.startsMs.length; at++)
      count = this.#seriesCounts.get(keyOf(to, one, one.startsMs[at] as number));
    return count;
  }

  /** -Infinity for a series without a sample. One that is dropped or invalid is absent, and all are if ingesters cannot be read. */
  async #lastTimesMs(
    to: Destination,
    reader: ProtoReader,
    exports: readonly (ResourceExport & { readonly series: readonly Span[] })[],
  ): Promise<Map<Span, number>> {
    const { distributor, lastSamples } = this.#deps;
    const { tenant, extraLabels } = to;
    const out = newWriter(1024);
    const probed: Span[] = [];
    for (const { series, startsMs } of exports) {
      const fromMs = Math.max(minOf(startsMs), validFromMs(distributor, tenant));
      for (const one of series) {
        const opened = out.open(1);
        out.raw(reader.bytes, one.start, labelsEnd(reader, one));
        writeSample(out, fromMs, probed.push(one) - 1 + PROBE_FRACTION, false);
        out.close(opened);
      }
    }
    const timesMs = new Map<Span, number>();
    try {
      const { batch } = await distributor.rowsOf(tenant, out.written, extraLabels);
      const last = batch.seriesCount === 0 ? [] : await lastSamples(tenant, batch);
      for (const [at, [row]] of rowsByProbe(batch, probed.length).entries())
        if (row !== undefined)
          timesMs.set(probed[at] as Span, Number(last[row]?.time ?? -Infinity));
    } catch (error) {
      // The push itself may still succeed.
      if (!(error instanceof OpError)) throw error;
    }
    return timesMs;
  }
}

function keyOf(to: Destination, { resourceHash }: ResourceExport, startMs: number): string {
  return `${resourceHash} ${startMs} ${to.tenant} ${to.extraLabels ? shortDigest(to.extraLabels.flat()) : ""}`;
}

/** What it writes is a few bytes per series longer than a body that is within its limit. */
function newWriter(capacityBytes: number): ProtoWriter {
  return new ProtoWriter(capacityBytes, Infinity, () => new RangeError("unreachable"));
}

function seriesIn(reader: ProtoReader, span: Span): Span[] {
  const [children, all] = [new Children(reader, span, 1), [] as Span[]];
  for (let one = children.next(); one !== undefined; one = children.next()) all.push(one);
  return all;
}

/** A translated series begins with its labels, and has a sample after them. */
function labelsEnd(reader: ProtoReader, series: Span): number {
  let end = series.start;
  for (reader.enter(series); reader.int32() === ((1 << 3) | BYTES);) end = reader.span().end;
  return end;
}

/** `starts`: by the end of a series. The decoder takes the last start of a series. */
function rewritten(reader: ProtoReader, starts: ReadonlyMap<number, number>): Buffer {
  const { bytes } = reader;
  const out = newWriter(bytes.length + 16 * starts.size);
  for (reader.enter({ start: 0, end: bytes.length }); reader.hasMore;) {
    const from = reader.position;
    reader.int32();
    const { start, end } = reader.span();
    const startMs = starts.get(end);
    if (startMs === undefined) out.raw(bytes, from, end);
    else {
      const opened = out.open(1);
      out.raw(bytes, start, end);
      writeStart(out, startMs);
      out.close(opened);
    }
  }
  return out.written;
}
