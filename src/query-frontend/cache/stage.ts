/** Serves the splits of a range query from the results cache, runs the gaps, and stores their results. */
import type { Clock } from "../../base/clock.ts";
import type { RequestBudget } from "../../base/work.ts";
import { AnnotationPositions } from "../../promql/engine/annotation-positions.ts";
import { hasFigures } from "../../promql/engine/monotonicity-info.ts";
import { JobSizes } from "../split/job-sizes.ts";
import { evenWindows } from "../split/join-windows.ts";
import type { MatrixText } from "../split/matrix-text.ts";
import { mergeSplits, type SplitResult, SplitRunner, stepsOf } from "../split/split-runner.ts";
import type { Stage } from "../stage.ts";
import { CachedExtents } from "./cached-extents.ts";
import type { Extent, Found, Gap } from "./extents.ts";
import type { FrontendCache } from "./frontend-cache.ts";
import { clippedExtent, type KnownExtent, newExtent } from "./results-cache.ts";

interface CachedResult extends Omit<SplitResult, "matrix"> {
  /** undefined: corrupt. */
  readonly matrix: MatrixText | undefined;
  /** The steps that its annotations may be about. */
  readonly infosOf: Extent;
}

/** Without a cache every split is a gap. */
export function cacheStage(cache: FrontendCache | undefined, clock: Clock): Stage {
  const sizes = new JobSizes();
  return async (query, next) => {
    const { splits, stats, budget, memory, signal } = query;
    if (splits === undefined) return await next(query);
    const { planned } = splits;
    const runner = new SplitRunner({ ...query, splits }, { next, sizes, clock });
    const entries = new CachedExtents({ ...query, planned }, cache);
    // Cached infos name a node of the query, since another text of it has other positions.
    const positions = new AnnotationPositions(planned.request.query, planned.plan.expr);

    const lookups = await entries.lookUp(splits.windows, splits.intervalMs);
    const gaps = lookups.flatMap((lookup) => lookup.gaps);
    const windows = gaps.map(({ window }) => window);
    // Only cache entries need splits to be aligned.
    const isUncached = lookups.every(({ key }) => key === undefined);
    const hits = lookups.flatMap((lookup) => lookup.found);
    const textBytes = hits.reduce((sum, hit) => sum + (hit.extent.stored?.body.textBytes ?? 0), 0);
    stats.cachedBytes += textBytes;
    runner.count(textBytes);
    await memory.reserve(textBytes);
    const isWanted = (result: SplitResult): boolean =>
      isUncached || (isDivisible(result) && entries.hasDigests(result.views));
    const [cached, fresh] = await Promise.all([
      Promise.all(hits.map((hit) => readHit(hit, positions, budget))),
      runner.runJoined(
        isUncached && windows.length === 2 ? evenWindows(windows) : windows,
        isWanted,
      ),
    ]);
    for (const { window } of cached) stats.cachedSteps += stepsOf(window);

    const isUsable = usableTest(planned.window, cached, fresh);
    const redone = await runner.runJoined(
      cached.flatMap((hit) => (isUsable(hit) ? [] : [hit.window])),
    );
    const storable = fresh.filter(({ views }) => entries.hasDigests(views));
    const added = new Map(gaps.flatMap((gap) => extentFor(gap, storable, positions)));
    const stored = entries.store(lookups, added);
    const joined = memory.join(
      mergeSplits([...fresh, ...cached.filter(isUsable), ...redone]),
      signal,
    );
    memory.freeAfter(Promise.all([stored, Promise.allSettled([joined])]), runner.bodies);
    return await joined;
  };
}

async function readHit(
  { extent, window }: Found<KnownExtent>,
  positions: AnnotationPositions,
  budget: RequestBudget | undefined,
): Promise<CachedResult> {
  const { infos, infosOf, matrix } = clippedExtent(extent, window);
  const annotations = infos.map((info) => positions.toPosition(info));
  return {
    window,
    infos: annotations.filter((text) => !isQueryWarning(text)),
    infosOf,
    warnings: annotations.filter(isQueryWarning),
    views: [],
    matrix: await matrix(budget).catch(() => undefined),
  };
}

/** A hit is run again if it is corrupt, or has an annotation that may be about steps outside the query and that no other split confirms. */
function usableTest(
  window: Extent,
  cached: readonly CachedResult[],
  fresh: readonly SplitResult[],
): (hit: CachedResult) => hit is CachedResult & SplitResult {
  const exact = cached.filter(({ infosOf }) => isWithin(infosOf, window));
  const confirmed = new Set([...fresh, ...exact].flatMap(annotationsOf));
  return (hit): hit is CachedResult & SplitResult =>
    hit.matrix !== undefined &&
    annotationsOf(hit).every((text) => confirmed.has(text)) &&
    hasOwnFigures(hit.infos, hit.infosOf, hit.window);
}

function annotationsOf({ warnings, infos }: Omit<SplitResult, "matrix">): string[] {
  return [...warnings, ...infos];
}

/** It follows from the query and the samples, as an info does. Any other warning says that the result may be incomplete. */
function isQueryWarning(text: string): boolean {
  return text.startsWith("PromQL warning: ");
}

/** Figures in an info that count the steps of `source` are wrong for a part of them. */
function hasOwnFigures(infos: readonly string[], source: Extent, part: Extent): boolean {
  return isWithin(source, part) || !infos.some(hasFigures);
}

/** Otherwise one day's annotation keeps all days of a joined result out of the cache. */
function isDivisible({ warnings, infos }: SplitResult): boolean {
  return warnings.every(isQueryWarning) && !infos.some(hasFigures);
}

function extentFor(
  gap: Gap,
  fresh: readonly SplitResult[],
  positions: AnnotationPositions,
): [Gap, KnownExtent][] {
  const result = fresh.find(({ window }) => isWithin(gap.window, window));
  if (result === undefined || !result.warnings.every(isQueryWarning)) return [];
  if (!hasOwnFigures(result.infos, result.window, gap.window)) return [];
  const annotations = annotationsOf(result);
  const infos = annotations.flatMap((text) => positions.toNode(text) ?? []);
  if (infos.length < annotations.length) return [];
  return [[gap, clippedExtent(newExtent(result.window, result.matrix, infos), gap.window)]];
}

function isWithin(inner: Extent, outer: Extent): boolean {
  return inner.startMs >= outer.startMs && inner.endMs <= outer.endMs;
}
