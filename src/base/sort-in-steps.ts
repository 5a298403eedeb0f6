import { inSteps, type Work } from "./work.ts";

const STEP_ITEMS = 256;

/** A stable merge sort. */
export function* sortInSteps<Item>(
  items: readonly Item[],
  compare: (left: Item, right: Item) => number,
): Work<Item[]> {
  if (items.length <= STEP_ITEMS) return items.toSorted(compare);
  const half = items.length >>> 1;
  const left = yield* sortInSteps(items.slice(0, half), compare);
  yield;
  const right = yield* sortInSteps(items.slice(half), compare);
  const merged: Item[] = [];
  let [i, j] = [0, 0];
  yield* inSteps(items.length, 8 * STEP_ITEMS, (_, to) => {
    while (merged.length < to) {
      const isLeft =
        j === right.length || (i < left.length && compare(left[i] as Item, right[j] as Item) <= 0);
      merged.push((isLeft ? left[i++] : right[j++]) as Item);
    }
  });
  return merged;
}
