import type { TimeRange } from "../../base/time-range.ts";
import { inSteps, type Work } from "../../base/work.ts";
import type { HeadReader } from "../../kernel/host/head-reader.ts";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import { joinedRanges, remainingRanges } from "../block/tombstones.ts";
import { RefSet } from "./ref-set.ts";
import { selectRefs } from "./select-refs.ts";

const STEP_SERIES = 1024;

export interface HeadDeletion extends TimeRange {
  readonly matchers: readonly CompiledMatcher[];
}

/** The series that the deletions select and leave no sample from `sinceMs` on. */
export function* deletedRefs(
  reader: HeadReader,
  deletions: readonly HeadDeletion[],
  sinceMs = Number.MIN_SAFE_INTEGER,
): Work<Uint32Array> {
  // Series that the same deletions select have the same times left.
  let groups: { refs: Uint32Array; ranges: TimeRange[] }[] = [];
  const selected = new RefSet(reader.refEnd);
  for (const deletion of deletions) {
    const refs = yield* selectRefs(reader, deletion.matchers);
    if (refs.length === 0) continue;
    const own = yield* RefSet.of(refs);
    const next = [{ refs: yield* selected.filter(refs, false), ranges: [deletion as TimeRange] }];
    for (const { refs: earlier, ranges } of groups) {
      next.push({ refs: yield* own.filter(earlier, true), ranges: [...ranges, deletion] });
      next.push({ refs: yield* own.filter(earlier, false), ranges });
    }
    groups = next.filter((group) => group.refs.length > 0);
    yield* inSteps(refs.length, 64 * STEP_SERIES, (from, to) => selected.add(refs, from, to));
  }
  const surviving = new RefSet(reader.refEnd);
  const whole = { minTimeMs: sinceMs, maxTimeMs: Number.MAX_SAFE_INTEGER };
  for (const { refs, ranges } of groups) {
    for (const range of remainingRanges(whole, joinedRanges(ranges))) {
      for (let from = 0; from < refs.length;) {
        const found = reader.sortKeys(refs.subarray(from, from + STEP_SERIES), range);
        from += found.done;
        surviving.add(found.refs);
        yield;
      }
    }
  }
  return yield* surviving.filter(yield* selected.toRefs(), false);
}
