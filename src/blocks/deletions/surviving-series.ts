/**
 * Lists series and labels while deletions are pending. Sources tell labels without regard to time, so the series that a deletion selects are
 * asked for apart, and only for the times that it leaves.
 */

import { mapConcurrently } from "../../base/map-concurrently.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { inSteps, perform, type Work } from "../../base/work.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import type { Matcher, MatchType } from "../../model/matchers.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { mergeSeries, mergeTexts } from "../../storage/merge-answers.ts";
import type {
  LabelsRequest,
  MatchRequest,
  Queryable,
  SeriesRequest,
} from "../../storage/queryable.ts";
import { SymbolTexts } from "../../storage/symbol-texts.ts";
import { seriesWhere } from "./cut-series.ts";
import type { DeletedIntervals } from "./deleted-intervals.ts";
import { spansLeft } from "./time-spans.ts";

type Selector = readonly Matcher[];

const READS_AT_ONCE = 4;
const STEP_SERIES = 256;
/** For the series that no deletion selects. Each selector with several matchers multiplies them. */
const COMPLEMENT_SETS_MAX = 16;
const NO_LIMITS = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
const OPPOSITE: Record<MatchType, MatchType> = { "=": "!=", "!=": "=", "=~": "!~", "!~": "=~" };

export class SurvivingSeries {
  readonly #source: Queryable;
  readonly #tenant: string;
  readonly #cuts: DeletedIntervals;
  readonly #inexactSinceMs: number;
  readonly #selectors: readonly Selector[];

  /** From `inexactSinceMs` on, the source may list a series for a time after its last sample. */
  constructor(source: Queryable, tenant: string, cuts: DeletedIntervals, inexactSinceMs: number) {
    this.#source = source;
    this.#tenant = tenant;
    this.#cuts = cuts;
    this.#inexactSinceMs = inexactSinceMs;
    this.#selectors = distinct(cuts.selections.map(({ matchers }) => matchers));
  }

  async series(request: SeriesRequest): Promise<EncodedSeriesSet> {
    // The first series may be deleted ones.
    const found = await this.#source.series(this.#tenant, { ...request, limit: 0 });
    const unselected = await this.#unselected(found, request);
    if (unselected.seriesCount === found.seriesCount) return found;
    return await mergeSeries([unselected, ...(await this.#selectedSurvivors(request))], request);
  }

  async labelValues(name: string, request: LabelsRequest): Promise<string[]> {
    const valuesOf = (sets: readonly Selector[], limit: number): Promise<string[]> =>
      this.#source.labelValues(this.#tenant, name, { ...narrowed(request, sets), limit });
    const suspects = await valuesOf(this.#selectors, 0);
    if (suspects.length === 0) return await this.#source.labelValues(this.#tenant, name, request);
    const { sets, rest } = complementOf(this.#selectors);
    const certain = await valuesOf(sets, request.limit);
    const known = new Set(certain);
    if (rest.length === 0 && suspects.every((value) => known.has(value))) return certain;
    const named = narrowed(request, [[{ type: "!=", name, value: "" }]]);
    const surviving = await this.#textsOfOthers(named, rest, name);
    const candidates = rest.length === 0 ? suspects : await valuesOf(rest, 0);
    const kept = (await mergeTexts([suspects, candidates], { ...request, limit: 0 })).filter(
      (value) => surviving.has(value),
    );
    return await mergeTexts([certain, kept], request);
  }

  /** Names with matchers would read every series of every block, but one value of a name needs only postings. */
  async labelNames(request: LabelsRequest): Promise<string[]> {
    const [source, tenant] = [this.#source, this.#tenant];
    const unlimited = { ...request, limit: 0 };
    const all = await source.labelNames(tenant, unlimited);
    const suspects = await source.labelNames(tenant, narrowed(unlimited, this.#selectors));
    const { sets, rest } = complementOf(this.#selectors);
    const one = { ...narrowed(request, sets), limit: 1 };
    const doubtful = await mapConcurrently(suspects, READS_AT_ONCE, async (name) =>
      (await source.labelValues(tenant, name, one)).length > 0 ? [] : [name],
    );
    const gone = new Set(doubtful.flat());
    if (gone.size > 0)
      for (const name of await this.#textsOfOthers(request, rest)) gone.delete(name);
    return await mergeTexts([all.filter((name) => !gone.has(name))], request);
  }

  /** The label names, or the values of `name`, of the surviving series that are selected by a deletion or by `rest`. */
  async #textsOfOthers(
    request: MatchRequest,
    rest: readonly Selector[],
    name?: string,
  ): Promise<Set<string>> {
    const sets = await this.#selectedSurvivors(request);
    if (rest.length > 0) {
      const found = await this.#source.series(this.#tenant, listing(narrowed(request, rest)));
      sets.push(await this.#unselected(found, request));
    }
    const texts = new Set<string>();
    for (const set of sets) await perform(addTexts(texts, set, name), request.budget);
    return texts;
  }

  async #unselected(set: EncodedSeriesSet, { budget }: MatchRequest): Promise<EncodedSeriesSet> {
    const isUnselected = (series: number): boolean => this.#cuts.of(set, series).length === 0;
    return await perform(seriesWhere(set, isUnselected), budget);
  }

  /** The series that a deletion selects, and that have a sample which none reaches. A series may be in several sets. */
  async #selectedSurvivors(request: MatchRequest): Promise<EncodedSeriesSet[]> {
    const asked = new Set<string>();
    const due = new Map<string, { span: TimeRange; selectors: Selector[] }>();
    const ask = ({ minTimeMs, maxTimeMs }: TimeRange, selector: Selector): void => {
      const key = `${minTimeMs} ${maxTimeMs}`;
      const probe = due.get(key) ?? { span: { minTimeMs, maxTimeMs }, selectors: [] };
      if (asked.size === asked.add(key + JSON.stringify(selector)).size) return;
      probe.selectors.push(selector);
      due.set(key, probe);
    };
    const bySelector = Map.groupBy(this.#cuts.selections, (one) => JSON.stringify(one.matchers));
    for (const same of bySelector.values())
      for (const span of spansLeft(request, same)) ask(span, same[0]?.matchers ?? []);
    const survivors: EncodedSeriesSet[] = [];
    while (due.size > 0) {
      const probes = [...due.values()];
      due.clear();
      await mapConcurrently(probes, READS_AT_ONCE, async ({ span, selectors }) => {
        for (const set of await this.#seriesIn({ ...narrowed(request, selectors), ...span })) {
          // Where another deletion reaches a series too, the next round asks for what both leave.
          const parts = new Map<string, TimeRange>();
          const isUntouched = (series: number): boolean => {
            const left = spansLeft(span, this.#cuts.of(set, series));
            if (left[0] === span) return true;
            for (const part of left) parts.set(`${part.minTimeMs} ${part.maxTimeMs}`, part);
            return false;
          };
          survivors.push(await perform(seriesWhere(set, isUntouched), request.budget));
          for (const part of parts.values()) for (const one of selectors) ask(part, one);
        }
      });
    }
    return survivors;
  }

  async #seriesIn(request: MatchRequest): Promise<EncodedSeriesSet[]> {
    const listed = await this.#source.series(this.#tenant, listing(request));
    if (listed.seriesCount === 0 || request.minTimeMs < this.#inexactSinceMs) return [listed];
    const hints = { resolutionMaxMs: 0, aggregates: [], newestOnly: true } as const;
    return await mapConcurrently(request.matcherSets, READS_AT_ONCE, async (matchers) => {
      const wanted = { ...request, matchers, hints, limits: NO_LIMITS };
      const set = await this.#source.select(this.#tenant, wanted);
      for (const warning of set.warnings ?? []) request.warn?.(warning);
      const hasSample = (series: number): boolean =>
        set.chunkMaxTimesMs
          .subarray(set.chunkOffsets[series], set.chunkOffsets[series + 1])
          .some((timeMs) => timeMs >= request.minTimeMs);
      return await perform(seriesWhere(set, hasSample), request.budget);
    });
  }
}

/** The request for those of its series that also satisfy one of `sets`. */
function narrowed<Request extends MatchRequest>(
  request: Request,
  sets: readonly Selector[],
): Request {
  const own = request.matcherSets.length === 0 ? [[]] : request.matcherSets;
  const matcherSets = own.flatMap((one) => sets.map((other) => [...one, ...other]));
  return { ...request, matcherSets };
}

/** The limits of a result do not apply: the memory budget bounds these. */
function listing(request: MatchRequest): SeriesRequest {
  return { ...request, seriesMax: 0, limit: 0 };
}

function distinct(selectors: readonly Selector[]): Selector[] {
  return [...new Map(selectors.map((one) => [JSON.stringify(one), one])).values()];
}

/** `sets` select only series that no selector does. Those that they leave out to stay few are among what `rest` selects. */
function complementOf(selectors: readonly Selector[]): { sets: Selector[]; rest: Selector[] } {
  let sets: Selector[] = [[]];
  const rest: Selector[] = [];
  for (const selector of selectors) {
    const fits = sets.length * selector.length <= COMPLEMENT_SETS_MAX;
    // A metric's name usually selects the most.
    const narrow = selector.filter(({ name }) => name !== METRIC_NAME);
    const chosen = fits ? selector : (narrow.length > 0 ? narrow : selector).slice(-1);
    if (chosen.length < selector.length) rest.push(chosen);
    const negated = chosen.map(({ type, name, value }) => ({ type: OPPOSITE[type], name, value }));
    sets = sets.flatMap((set) => negated.map((matcher) => [...set, matcher]));
  }
  return { sets, rest: distinct(rest) };
}

function* addTexts(
  texts: Set<string>,
  set: EncodedSeriesSet,
  name: string | undefined,
): Work<void> {
  const { labels, labelOffsets } = set;
  const symbols = new SymbolTexts(set);
  const names = new Map<number, string>();
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (
      let at = 2 * (labelOffsets[from] as number);
      at < 2 * (labelOffsets[to] as number);
      at += 2
    ) {
      const symbol = labels[at] as number;
      const own = names.get(symbol) ?? symbols.text(symbol);
      names.set(symbol, own);
      if (name === undefined) texts.add(own);
      else if (own === name) texts.add(symbols.text(labels[at + 1] as number));
    }
  });
}
