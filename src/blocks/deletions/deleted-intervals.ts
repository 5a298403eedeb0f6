import { overlaps, type TimeRange } from "../../base/time-range.ts";
import { type CompiledMatcher, compileMatcher } from "../../model/compiled-matcher.ts";
import { type Labels, labelValue } from "../../model/labels.ts";
import type { Matcher } from "../../model/matchers.ts";
import { storedRange } from "../../model/point-times.ts";
import { NO_SERIES, visibleMatchers } from "../../model/visible-matchers.ts";
import { parseSeriesSelector } from "../../promql/syntax/series-selector.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { valueIn } from "../../storage/external-matchers.ts";
import type { DeletedSeries } from "../../storage/label-statistics.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { EdgePoints, eachPartAtEdges } from "./edge-points.ts";
import type { SeriesDeletion } from "./series-deletions.ts";
import { SeriesMatcher } from "./series-matcher.ts";

export type ExternalLabels = Readonly<Record<string, string>>;

/** Series as PromQL selects them, found in sets. A selector takes all parts of a series, or none. */
export class SeriesSelector {
  readonly text: string;
  readonly parsed: readonly Matcher[];
  readonly matchers: readonly CompiledMatcher[];
  readonly #inSets: readonly SeriesMatcher[];
  readonly #external: ExternalLabels;

  /**
   * `external`: labels that queries see on every series that has none of that name.
   * Throws OpError "bad-data" for a text that selects no series.
   */
  constructor(text: string, external: ExternalLabels = {}) {
    this.parsed = visibleMatchers(parseSeriesSelector(text)) ?? NO_SERIES;
    this.text = text;
    this.matchers = this.parsed.map((matcher) => compileMatcher(matcher));
    this.#inSets = this.matchers.map((one) => new SeriesMatcher(one, valueIn(external, one.name)));
    this.#external = external;
  }

  selects(set: EncodedSeriesSet, series: number): boolean {
    return this.#inSets.every((matcher) => matcher.matches(set, series));
  }

  selectsLabels(labels: Labels): boolean {
    return this.matchers.every((one) =>
      one.matches(labelValue(labels, one.name) || (valueIn(this.#external, one.name) ?? "")),
    );
  }
}

interface Cut {
  readonly span: TimeRange;
  readonly selector: SeriesSelector;
}

const NOTHING: readonly TimeRange[] = [];

/** The time intervals that deletion requests remove from each series, like the tombstones of a Prometheus block. */
export class DeletedIntervals {
  readonly #cuts: readonly Cut[];
  #points: EdgePoints | undefined;

  constructor(deletions: readonly SeriesDeletion[], cuts?: readonly Cut[]) {
    this.#cuts =
      cuts ??
      deletions.flatMap(({ selectors, minTimeMs, maxTimeMs }) =>
        selectors.map((text) => ({
          span: { minTimeMs, maxTimeMs },
          selector: new SeriesSelector(text),
        })),
      );
  }

  get areNone(): boolean {
    return this.#cuts.length === 0;
  }

  get selections(): DeletedSeries[] {
    return this.#cuts.map(({ span, selector }) => ({ ...span, matchers: selector.parsed }));
  }

  /** Those that touch a time. */
  within(range: TimeRange): DeletedIntervals {
    const touching = this.#cuts.filter(({ span }) => overlaps(storedRange(span), range));
    return touching.length === this.#cuts.length ? this : new DeletedIntervals([], touching);
  }

  /** For the series as a block stores them, without its external labels. */
  inBlockWith(external: ExternalLabels): DeletedIntervals {
    const cuts = this.#cuts.map(({ span, selector }) => ({
      span,
      selector: new SeriesSelector(selector.text, external),
    }));
    return new DeletedIntervals([], cuts);
  }

  /** The result's `of` goes by the ends of the OTLP points in these blocks, and not by their timestamps. */
  async byPointsOf(blocks: readonly Block[]): Promise<DeletedIntervals> {
    const [exact, points] = [new DeletedIntervals([], this.#cuts), new EdgePoints()];
    const spans = this.#cuts.map(({ span }) => span);
    for (const block of blocks) {
      await eachPartAtEdges(block, [], spans, (set, series) =>
        points.note(set, series, this.#spansOf(set, series)),
      );
    }
    exact.#points = points;
    return exact;
  }

  of(set: EncodedSeriesSet, series: number): readonly TimeRange[] {
    const spans = this.#spansOf(set, series);
    return spans.length > 0 && this.#points ? this.#points.stored(set, series, spans) : spans;
  }

  #spansOf(set: EncodedSeriesSet, series: number): readonly TimeRange[] {
    let found = NOTHING;
    for (const { span, selector } of this.#cuts) {
      if (selector.selects(set, series)) found = [...found, span];
    }
    return found;
  }

  /** Whether this sample is deleted. */
  reaches(labels: Labels, timeMs: number): boolean {
    return this.#cuts.some(
      ({ span, selector }) =>
        span.minTimeMs <= timeMs && timeMs <= span.maxTimeMs && selector.selectsLabels(labels),
    );
  }

  /** The names and those that the deletions look at, sorted. */
  labelsWith(names: readonly string[]): string[] {
    const looked = this.#cuts.flatMap(({ selector }) => selector.matchers.map(({ name }) => name));
    return [...new Set([...names, ...looked])].sort();
  }
}
