/** Reads the recent points of translated series from the ingesters, in whichever form they are stored. */
import { OTLP_LABEL, OTLP_PART, REVISION_LABEL } from "../../model/hidden-labels.ts";
import { type Labels, labelValue } from "../../model/labels.ts";
import { type Matcher, quoteRegex } from "../../model/matchers.ts";
import { SHIFT_MS_MAX, unpackTimes } from "../../model/point-times.ts";
import { START_LABEL } from "../../promql/points/point-groups.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import type { SelectRequest } from "../../storage/queryable.ts";
import { SymbolTexts } from "../../storage/symbol-texts.ts";
import { histogramAt, rankAt, SampleCodec, type Samples } from "../../tsdb/block/sample-codec.ts";
import { chunksOf } from "../../tsdb/block/series-chunks.ts";
import { decodeHistogram } from "../../wire/histogram.ts";
import type { TypedSeries } from "../../write/series.ts";

/** This asks a quorum of ingesters. */
export type Select = (tenant: string, request: SelectRequest) => Promise<EncodedSeriesSet>;

export interface StoredPoint {
  /** They are those of the series that holds it, with the hidden label. */
  readonly labels: Labels;
  readonly storedMs: number;
  readonly endMs: number;
  /** Only a shared point has one, and a total that release 0.5.0 labelled with it. */
  readonly startMs: number | undefined;
  readonly value: TypedSeries["samples"][number]["value"];
  /** Queries do not see it, since it has moved to another name. */
  readonly isWithdrawn: boolean;
}

const LIMITS = { seriesMax: 100_000, chunksMax: 0, chunkBytesMax: 32 * 2 ** 20 };
/** A longer list costs an ingester more than the series that it would leave out. */
const LISTED_VALUES_MAX = 200;
const FORM_LABELS = ["instance", OTLP_LABEL, REVISION_LABEL, START_LABEL];
const NO_DELTAS: readonly Matcher[] = [
  { name: OTLP_LABEL, type: "!=", value: OTLP_PART.deltas },
  { name: OTLP_LABEL, type: "!=", value: OTLP_PART.deltaStarts },
];

let codec: SampleCodec | undefined;

/** The result may also match other values. */
export function anyOf(name: string, values: Iterable<string>): Matcher[] {
  const distinct = [...new Set(values)];
  if (distinct.length > LISTED_VALUES_MAX) return [];
  if (distinct.length === 1) return [{ name, type: "=", value: distinct[0] as string }];
  return [{ name, type: "=~", value: distinct.map(quoteRegex).join("|") }];
}

export class StoredPoints {
  readonly labels: readonly Labels[];
  readonly #set: EncodedSeriesSet;
  readonly #fromMs: number;
  readonly #byInstance: Map<string, number[]>;
  readonly #byStream = new Map<string, Map<string, number[]>>();

  static async read(
    select: Select,
    tenant: string,
    job: string,
    matchers: readonly Matcher[],
    fromMs: number,
  ): Promise<StoredPoints> {
    const minTimeMs = fromMs - SHIFT_MS_MAX;
    const set = await select(tenant, {
      matchers: [...anyOf("job", [job]), ...matchers, ...NO_DELTAS],
      minTimeMs,
      maxTimeMs: Number.MAX_SAFE_INTEGER,
      limits: LIMITS,
    });
    return new StoredPoints(set, minTimeMs);
  }

  private constructor(set: EncodedSeriesSet, fromMs: number) {
    const texts = new SymbolTexts(set);
    this.#set = set;
    this.#fromMs = fromMs;
    this.labels = Array.from({ length: set.seriesCount }, (_, series) => texts.labelsOf(series));
    this.#byInstance = Map.groupBy(this.labels.keys(), (series) =>
      labelValue(this.labels[series] as Labels, "instance"),
    );
  }

  /** Returns the points that a stream has under an `instance`, by ascending end. Its labels may differ in the `ignored` ones. */
  of(stream: Labels, instance: string, ignored: readonly string[] = []): StoredPoint[] {
    const keyOf = (labels: Labels): string =>
      JSON.stringify(
        labels.filter(({ name }) => !FORM_LABELS.includes(name) && !ignored.includes(name)),
      );
    const streams = this.#byStream.getOrInsertComputed(JSON.stringify([instance, ignored]), () =>
      Map.groupBy(this.#byInstance.get(instance) ?? [], (one) => keyOf(this.labels[one] as Labels)),
    );
    const forms = streams.get(keyOf(stream)) ?? [];
    const starts = new Map<number, number>();
    const withdrawn = new Set<number>();
    const withValues: number[] = [];
    for (const series of forms) {
      const labels = this.labels[series] as Labels;
      if (labelValue(labels, REVISION_LABEL) !== "") {
        for (const timeMs of this.#decode(series).times) withdrawn.add(timeMs);
      } else if (labelValue(labels, OTLP_LABEL) === OTLP_PART.sharedStarts) {
        const { times, values } = this.#decode(series);
        for (const [at, timeMs] of times.entries()) starts.set(timeMs, values[at] as number);
      } else withValues.push(series);
    }
    return withValues
      .flatMap((series) => this.#points(series, starts, withdrawn))
      .sort((a, b) => a.endMs - b.endMs);
  }

  #points(
    series: number,
    starts: ReadonlyMap<number, number>,
    withdrawn: ReadonlySet<number>,
  ): StoredPoint[] {
    const labels = this.labels[series] as Labels;
    const isShared = labelValue(labels, OTLP_LABEL) !== "";
    const labelledMs = Number(labelValue(labels, START_LABEL)) || undefined;
    const samples = this.#decode(series);
    return Array.from(samples.times, (storedMs, at) => {
      const packed = isShared ? starts.get(storedMs) : undefined;
      const { startMs, endMs } =
        packed === undefined
          ? { startMs: labelledMs, endMs: storedMs }
          : unpackTimes(OTLP_PART.sharedStarts, storedMs, packed);
      return {
        labels,
        storedMs,
        endMs,
        startMs,
        value: valueAt(samples, at),
        isWithdrawn: withdrawn.has(storedMs),
      };
    });
  }

  #decode(series: number): Samples {
    const span = { minTimeMs: this.#fromMs, maxTimeMs: Infinity };
    return (codec ??= new SampleCodec()).decode(chunksOf(this.#set, series, span));
  }
}

function valueAt(samples: Samples, at: number): StoredPoint["value"] {
  if (rankAt(samples, at) === 0) return "stale";
  const message = histogramAt(samples, at);
  return message === undefined
    ? (samples.values[at] as number)
    : decodeHistogram(message).histogram;
}
