/**
 * Reads of the storage: selectors of the same series are read in one go where their times meet. `rate(m[5m]) / rate(m[1h])` and
 * `m - m offset 5m` are one read each.
 */
import { maxOf, minOf } from "../../base/arrays.ts";
import { assert, must } from "../../base/assert.ts";
import { compareText } from "../../base/text-order.ts";
import type { Matcher } from "../../model/matchers.ts";
import { AGGREGATES, type Aggregate, type SelectHints } from "../../storage/queryable.ts";
import type { VectorSelector } from "../syntax/ast.ts";

/** What a storage has to select before the query can be evaluated; one set per entry of a plan, in its order. */
export interface SelectorPlan {
  readonly matchers: readonly Matcher[];
  /** Inclusive bounds: no sample outside of them can change the result. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** Present where all other labels can be left out without changing the result. Sorted. */
  readonly labelsWanted?: readonly string[];
  readonly hints: SelectHints;
}

/** What one selector of the query needs. */
export interface SelectorUse extends SelectorPlan {
  readonly selector: VectorSelector;
}

/** The part of a read that a selector looks at. */
export interface ReadPart {
  /** Which entry of `selectors`. */
  readonly index: number;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

export interface Reads {
  readonly selectors: readonly SelectorPlan[];
  readonly parts: ReadonlyMap<VectorSelector, ReadPart>;
}

export function joinedReads(uses: readonly SelectorUse[]): Reads {
  const ofSameSeries = [...Map.groupBy(uses, seriesKey).values()];
  return readsOf(uses, ofSameSeries.flatMap(meetingTimes));
}

/** A read for each selector. */
export function separateReads(uses: readonly SelectorUse[]): Reads {
  return readsOf(
    uses,
    uses.map((use) => [use]),
  );
}

/** Reads stand in the order in which the query needs them first. */
function readsOf(uses: readonly SelectorUse[], groups: readonly (readonly SelectorUse[])[]): Reads {
  const groupOf = new Map(groups.flatMap((group) => group.map((use) => [use, group] as const)));
  const indexes = new Map<readonly SelectorUse[], number>();
  const parts = new Map<VectorSelector, ReadPart>();
  for (const use of uses) {
    const group = must(groupOf.get(use), "each use is in a group");
    const index = indexes.get(group) ?? indexes.size;
    indexes.set(group, index);
    const { minTimeMs, maxTimeMs } = use;
    parts.set(use.selector, { index, minTimeMs, maxTimeMs });
  }
  return { selectors: [...indexes.keys()].map(readFor), parts };
}

function seriesKey({ matchers, hints }: SelectorUse): string {
  const texts = matchers.map(({ name, type, value }) => JSON.stringify([name, type, value]));
  return `${hints.resolutionMaxMs} ${texts.sort(compareText).join()}`;
}

/** Groups whose times overlap or follow each other without a gap. */
function meetingTimes(uses: readonly SelectorUse[]): SelectorUse[][] {
  const groups: SelectorUse[][] = [];
  let endMs = Number.NEGATIVE_INFINITY;
  for (const use of uses.toSorted((left, right) => left.minTimeMs - right.minTimeMs)) {
    if (use.minTimeMs <= endMs + 1) groups.at(-1)?.push(use);
    else groups.push([use]);
    endMs = Math.max(endMs, use.maxTimeMs);
  }
  return groups;
}

/** All that the uses need together. */
function readFor(uses: readonly SelectorUse[]): SelectorPlan {
  const [first] = uses;
  assert(first !== undefined, "a read has a use");
  const hasAggregate = (one: Aggregate): boolean =>
    uses.some(({ hints }) => hints.aggregates.includes(one));
  const labels = uses.flatMap(({ labelsWanted }) => labelsWanted ?? []);
  const needsAll = uses.some(({ labelsWanted }) => labelsWanted === undefined);
  // What is the newest sample for one is not for another that looks at an earlier time.
  const newestOnly = uses.every(
    ({ hints, maxTimeMs }) => hints.newestOnly === true && maxTimeMs === first.maxTimeMs,
  );
  return {
    matchers: first.matchers,
    minTimeMs: minOf(uses.map(({ minTimeMs }) => minTimeMs)),
    maxTimeMs: maxOf(uses.map(({ maxTimeMs }) => maxTimeMs)),
    ...(needsAll ? {} : { labelsWanted: [...new Set(labels)].sort(compareText) }),
    hints: {
      ...first.hints,
      aggregates: AGGREGATES.filter(hasAggregate),
      newestOnly: newestOnly ? true : undefined,
    },
  };
}
