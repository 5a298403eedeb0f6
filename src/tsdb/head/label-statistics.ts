import { OpError } from "../../base/errors.ts";
import { firstOf } from "../../base/first-of.ts";
import { Pace } from "../../base/pace.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import type { LabelStatistic, LabelStatisticsRequest } from "../../storage/label-statistics.ts";
import { intersect } from "./postings.ts";
import { selectRefs } from "./select-refs.ts";

/** Label values that are looked at without a pause: some milliseconds. */
const SLICE_PAIRS = 10_000;

/**
 * How many series have which label, from the index alone. `pause` lets other work in between, however many values a label has; what changes
 * meanwhile is counted as it is then. Throws OpError "execution" when the texts of the answer are larger than the request allows.
 */
export async function labelStatistics(
  reader: HeadReader,
  matchers: readonly CompiledMatcher[],
  request: Omit<LabelStatisticsRequest, "matchers">,
  pause: () => Promise<void>,
): Promise<LabelStatistic[]> {
  const selected = selectedSeries(reader, matchers, request.activeSinceMs);
  const pace = new Pace(SLICE_PAIRS, pause);
  const names = new Set(request.names);
  const all: LabelStatistic[] = [];
  let sizeLeftBytes = request.sizeMaxBytes > 0 ? request.sizeMaxBytes : Infinity;
  for (const { id, name } of reader.labelNames()) {
    if (names.size > 0 && !names.has(name)) continue;
    const { pairs, ...counts } = await countPairs(
      reader,
      pairsOf(reader, { id, name }, matchers),
      selected,
      pace,
    );
    if (pairs.length === 0) continue;
    const told = mostFrequent(pairs, request.valuesMax);
    sizeLeftBytes -= told.reduce((sum, { id: pair }) => sum + reader.pairValueBytes(pair), 0);
    if (sizeLeftBytes < 0) throw tooLarge(request.sizeMaxBytes);
    all.push({ name, ...counts, ...(await textsOf(reader, told, pace)) });
  }
  return all;
}

/** Of a label; where a matcher names its values, of no others. */
function pairsOf(
  reader: HeadReader,
  { id, name }: { readonly id: number; readonly name: string },
  matchers: readonly CompiledMatcher[],
): Uint32Array {
  const values = matchers.find((matcher) => matcher.name === name && matcher.literals)?.literals;
  if (values === undefined) return reader.pairIds(id);
  const pairs = values.map((value) => reader.tryPairId(id, value));
  return Uint32Array.from(new Set(pairs.filter((pair) => pair !== undefined)));
}

interface PairCount {
  readonly id: number;
  readonly seriesCount: number;
}

async function countPairs(
  reader: HeadReader,
  ids: Uint32Array,
  selected: Bitmap | undefined,
  pace: Pace,
): Promise<
  Pick<LabelStatistic, "seriesCount" | "valueCount" | "valueBytes"> & { pairs: PairCount[] }
> {
  const pairs: PairCount[] = [];
  let [seriesCount, valueBytes] = [0, 0];
  for await (const [from, to] of pace.ranges(ids.length)) {
    for (const id of ids.subarray(from, to)) {
      const refs = reader.postings(id);
      const count = selected === undefined ? refs.length : selected.count(refs);
      if (count === 0) continue;
      pairs.push({ id, seriesCount: count });
      seriesCount += count;
      valueBytes += count * reader.pairValueBytes(id);
    }
  }
  return { seriesCount, valueCount: pairs.length, valueBytes, pairs };
}

function mostFrequent(pairs: readonly PairCount[], valuesMax: number): readonly PairCount[] {
  if (valuesMax === 0 || pairs.length <= valuesMax) return pairs;
  return firstOf(pairs, valuesMax, (left, right) => right.seriesCount - left.seriesCount);
}

async function textsOf(
  reader: HeadReader,
  pairs: readonly PairCount[],
  pace: Pace,
): Promise<Pick<LabelStatistic, "values" | "valueSeriesCounts">> {
  const values: string[] = [];
  const valueSeriesCounts: number[] = [];
  for await (const [from, to] of pace.ranges(pairs.length)) {
    for (const { id, seriesCount } of pairs.slice(from, to)) {
      const value = reader.pairValue(id);
      // Its last series may have gone during a pause.
      if (value === undefined) continue;
      values.push(value);
      valueSeriesCounts.push(seriesCount);
    }
  }
  return { values, valueSeriesCounts };
}

/** Undefined: all series. */
function selectedSeries(
  reader: HeadReader,
  matchers: readonly CompiledMatcher[],
  activeSinceMs: number | undefined,
): Bitmap | undefined {
  const isAll = matchers.every((matcher) => matcher.matchesAll);
  if (activeSinceMs === undefined) {
    return isAll ? undefined : new Bitmap(selectRefs(reader, matchers));
  }
  const active = reader.activeRefs(activeSinceMs);
  return new Bitmap(isAll ? active : intersect([active, selectRefs(reader, matchers)]));
}

/** A bit for each ref up to the greatest. */
class Bitmap {
  readonly #words: Uint32Array;

  constructor(refs: Uint32Array) {
    this.#words = new Uint32Array(((refs.at(-1) ?? 0) >>> 5) + 1);
    for (const ref of refs) {
      const word = ref >>> 5;
      this.#words[word] = (this.#words[word] as number) | (1 << (ref & 31));
    }
  }

  count(refs: Uint32Array): number {
    const words = this.#words;
    let count = 0;
    for (let i = 0; i < refs.length; i++) {
      const ref = refs[i] as number;
      const word = ref >>> 5;
      if (word < words.length) count += ((words[word] as number) >>> (ref & 31)) & 1;
    }
    return count;
  }
}

function tooLarge(sizeMaxBytes: number): OpError {
  return new OpError(
    "execution",
    `the label values in the response have more than ${sizeMaxBytes} bytes: narrow it with a selector, or raise -querier.label-names-and-values-results-max-size-bytes`,
  );
}
