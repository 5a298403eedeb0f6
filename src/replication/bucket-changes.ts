/** Counts the changes of `bucketChangesOf`, whose text may return to an earlier one between two queries. */
import type { Clock } from "../base/clock.ts";
import { type BucketChangesView, bucketChangesOf } from "./losses.ts";

interface Ring {
  readonly view: BucketChangesView;
  onChange(listener: () => void): unknown;
}

/** The result never repeats an earlier value, and is "" until the first change. It watches for as long as the ring does. */
export function watchBucketChanges(ring: Ring, clock: Clock): () => string {
  let last = "";
  let count = 0;
  let seen: { readonly view: BucketChangesView; readonly second: number } | undefined;
  const current = (): string => {
    const { view } = ring;
    const nowMs = clock.nowMs();
    // Every read asks. With the same view, the text changes only as its parts expire after a day.
    const second = Math.floor(nowMs / 1000);
    if (view !== seen?.view || second !== seen.second) {
      seen = { view, second };
      const text = bucketChangesOf(view, nowMs);
      if (text !== last) count++;
      last = text;
    }
    return count === 0 ? "" : String(count);
  };
  ring.onChange(current);
  return current;
}
