import { inSteps, type Work } from "./work.ts";

const STEP_ITEMS = 4096;

/** The first `count` items in the order of `compare`, without sorting the others: one pass, for few out of very many. */
export function firstOf<Item>(
  items: Iterable<Item>,
  count: number,
  compare: (left: Item, right: Item) => number,
): Item[] {
  const first: Item[] = [];
  for (const item of items) {
    if (first.length >= count) {
      if (count === 0 || compare(item, first[count - 1] as Item) >= 0) continue;
      first.pop();
    }
    first.splice(placeIn(first, item, compare), 0, item);
  }
  return first;
}

/** Behind all that are not greater: equal ones stay as they came. */
function placeIn<Item>(
  sorted: readonly Item[],
  item: Item,
  compare: (left: Item, right: Item) => number,
): number {
  let [from, to] = [0, sorted.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (compare(sorted[middle] as Item, item) <= 0) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** As `firstOf`, of the items with the indices [0, length). */
export function* firstOfInSteps<Item>(
  { length, at }: { readonly length: number; readonly at: (index: number) => Item },
  count: number,
  compare: (left: Item, right: Item) => number,
): Work<Item[]> {
  let first: Item[] = [];
  yield* inSteps(length, STEP_ITEMS, (from, to) => {
    for (let index = from; index < to; index++) first.push(at(index));
    first = firstOf(first, count, compare);
  });
  return first;
}
