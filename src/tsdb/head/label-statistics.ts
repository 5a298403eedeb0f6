import { OpError } from "../../base/errors.ts";
import { firstOf } from "../../base/first-of.ts";
import { stringsOf } from "../../base/text-column.ts";
import { inSteps, type Work } from "../../base/work.ts";
import type { HeadKernel } from "../../kernel/host/head-kernel.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { isHiddenLabel } from "../../model/hidden-labels.ts";
import type { Selectors } from "../../model/label-policy.ts";
import type {
  LabelStatistic,
  LabelStatistics,
  LabelStatisticsRequest,
} from "../../storage/label-statistics.ts";
import { deletedRefs } from "./deleted-refs.ts";
import { RefSet } from "./ref-set.ts";
import { selectRefs } from "./select-refs.ts";

const STEP_PAIRS = 2048;
/** For the memory budget: the count, the string and the lists of a value of usual length. */
const VALUE_BYTES = 160;
const STEP_REFS = 65_536;

export interface HeadStatisticsRequest extends Omit<LabelStatisticsRequest, "policy"> {
  /** What the policy means for this tenant. Absent: all series. */
  readonly permitted?: Selectors | undefined;
}

type CompiledSets = readonly (readonly CompiledMatcher[])[];

/**
 * How many series have which label, from the index alone; what changes between steps is counted as it is then.
 * `sets`: the matchers of the request, those of each deletion, and then the permitted selectors.
 * Throws OpError "execution" when the texts of the answer are larger than the request allows.
 */
export function* labelStatistics(
  kernel: Pick<HeadKernel, "reader" | "minTimeMs" | "maxTimeMs">,
  [asked = [], ...sets]: CompiledSets,
  request: Omit<HeadStatisticsRequest, "matchers">,
): Work<LabelStatistics> {
  const { reader } = kernel;
  const { activeSinceMs, deleted = [] } = request;
  const matchers = asked.filter(({ name }) => !isHiddenLabel(name));
  const isPossible = asked.every((one) => !isHiddenLabel(one.name) || one.matches(""));
  const selected = isPossible
    ? yield* selectedSeries(reader, matchers, activeSinceMs)
    : new RefSet(reader.refEnd);
  const permitted = request.permitted && (yield* anyOf(reader, sets.slice(deleted.length)));
  if (permitted === undefined && deleted.length === 0) {
    const totals = yield* totalsOf(kernel, activeSinceMs);
    return { ...totals, labels: yield* countLabels(reader, matchers, selected, request) };
  }
  const totals = permitted
    ? yield* reader.extentOf(yield* permitted.toRefs())
    : yield* totalsOf(kernel);
  let counted = yield* reader.liveRefs(reader.refEnd, activeSinceMs, true);
  if (permitted) counted = yield* permitted.filter(counted, true);
  if (deleted.length > 0) {
    const deletions = deleted.map((one, at) => ({ ...one, matchers: sets[at] ?? [] }));
    const gone = yield* RefSet.of(yield* deletedRefs(reader, deletions, activeSinceMs));
    counted = yield* gone.filter(counted, false);
  }
  const left = yield* RefSet.of(selected ? yield* selected.filter(counted, true) : counted);
  const labels = yield* countLabels(reader, matchers, left, request);
  return { ...totals, seriesCount: counted.length, labels };
}

function* totalsOf(
  { reader, minTimeMs, maxTimeMs }: Pick<HeadKernel, "reader" | "minTimeMs" | "maxTimeMs">,
  activeSinceMs = -Infinity,
): Work<Omit<LabelStatistics, "labels">> {
  const { activeSeries: seriesCount, chunks: chunkCount } = yield* reader.census(activeSinceMs);
  return { seriesCount, chunkCount, minTimeMs: minTimeMs ?? null, maxTimeMs: maxTimeMs ?? null };
}

function* anyOf(reader: HeadReader, selectors: CompiledSets): Work<RefSet> {
  const union = new RefSet(reader.refEnd);
  for (const matchers of selectors) {
    const refs = yield* selectRefs(reader, matchers);
    yield* inSteps(refs.length, STEP_REFS, (from, to) => union.add(refs, from, to));
  }
  return union;
}

/** `selected` undefined: all series. */
function* countLabels(
  reader: HeadReader,
  matchers: readonly CompiledMatcher[],
  selected: RefSet | undefined,
  request: Omit<HeadStatisticsRequest, "matchers">,
): Work<LabelStatistic[]> {
  const names = new Set(request.names);
  const all: LabelStatistic[] = [];
  let sizeLeftBytes = request.sizeMaxBytes > 0 ? request.sizeMaxBytes : Infinity;
  for (let id = 0, end = reader.nameEnd; id < end; id++) {
    yield;
    const name = reader.name(id);
    if (isHiddenLabel(name) || (names.size > 0 && !names.has(name))) continue;
    const batches = pairsOf(reader, { id, name }, matchers);
    const { told, ...counts } = yield* countPairs(reader, batches, selected, request.valuesMax);
    if (told.length === 0) continue;
    const textBytes = told.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    sizeLeftBytes -= textBytes;
    if (sizeLeftBytes < 0) throw tooLarge(request.sizeMaxBytes);
    // The texts are copied, and then become strings.
    yield 2 * textBytes;
    all.push({ name, ...counts, ...(yield* textsOf(reader, told)) });
  }
  return all;
}

/** Of a label; where a matcher names its values, of no others. */
function pairsOf(
  reader: HeadReader,
  { id, name }: { readonly id: number; readonly name: string },
  matchers: readonly CompiledMatcher[],
): Iterable<Uint32Array> {
  const values = matchers.find((matcher) => matcher.name === name && matcher.literals)?.literals;
  return values === undefined ? reader.pairBatches(id) : [reader.pairIdsOf(id, values)];
}

interface PairCount {
  readonly id: number;
  readonly seriesCount: number;
  readonly sizeBytes: number;
}

/** `told`: the `valuesMax` (0: all) most frequent pairs. */
function* countPairs(
  reader: HeadReader,
  batches: Iterable<Uint32Array>,
  selected: RefSet | undefined,
  valuesMax: number,
): Work<Pick<LabelStatistic, "seriesCount" | "valueCount" | "valueBytes"> & { told: PairCount[] }> {
  let told: PairCount[] = [];
  let [seriesCount, valueCount, valueBytes] = [0, 0, 0];
  for (const ids of batches) {
    let pairs = reader.pairs(ids);
    let stepRefs = 0;
    for (let i = 0; i < ids.length; i++) {
      if (stepRefs >= STEP_REFS) {
        yield;
        pairs = reader.pairs(ids);
        stepRefs = 0;
      }
      if (selected !== undefined) stepRefs += pairs.refCount(i);
      const count = selected === undefined ? pairs.refCount(i) : selected.countOf(pairs, i);
      if (count === 0) continue;
      told.push({ id: ids[i] as number, seriesCount: count, sizeBytes: pairs.valueBytes(i) });
      seriesCount += count;
      valueCount++;
      valueBytes += count * pairs.valueBytes(i);
    }
    if (told.length >= 2 * valuesMax) told = mostFrequent(told, valuesMax);
    yield valuesMax === 0 ? ids.length * VALUE_BYTES : undefined;
  }
  return { seriesCount, valueCount, valueBytes, told: mostFrequent(told, valuesMax) };
}

function mostFrequent(pairs: PairCount[], valuesMax: number): PairCount[] {
  if (valuesMax === 0 || pairs.length <= valuesMax) return pairs;
  return firstOf(pairs, valuesMax, (left, right) => right.seriesCount - left.seriesCount);
}

function* textsOf(
  reader: HeadReader,
  told: readonly PairCount[],
): Work<Pick<LabelStatistic, "values" | "valueSeriesCounts">> {
  const values: string[] = [];
  const valueSeriesCounts: number[] = [];
  yield* inSteps(told.length, STEP_PAIRS, (from, to) => {
    const part = told.slice(from, to);
    const pairs = reader.pairs(Uint32Array.from(part, ({ id }) => id));
    for (const [i, value] of stringsOf(pairs.values(), 0, part.length).entries()) {
      // Its last series may have gone during a pause.
      if (pairs.refCount(i) === 0) continue;
      values.push(value);
      valueSeriesCounts.push((part[i] as PairCount).seriesCount);
    }
  });
  return { values, valueSeriesCounts };
}

/** Undefined: all series. */
function* selectedSeries(
  reader: HeadReader,
  matchers: readonly CompiledMatcher[],
  activeSinceMs: number | undefined,
): Work<RefSet | undefined> {
  const isAll = matchers.every((matcher) => matcher.matchesAll);
  if (activeSinceMs === undefined && reader.uncountedSeries === 0) {
    return isAll ? undefined : yield* RefSet.of(yield* selectRefs(reader, matchers));
  }
  const active = yield* RefSet.of(yield* reader.liveRefs(reader.refEnd, activeSinceMs, true));
  if (isAll) return active;
  return yield* RefSet.of(yield* active.filter(yield* selectRefs(reader, matchers), true));
}

function tooLarge(sizeMaxBytes: number): OpError {
  return new OpError(
    "execution",
    `the label values in the response have more than ${sizeMaxBytes} bytes: narrow it with a selector, or raise -querier.label-names-and-values-results-max-size-bytes`,
  );
}
