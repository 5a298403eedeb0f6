/** As many are sorted by plain insertion in Go. */
const INSERTION_MAX = 12;

/**
 * Sorts in place as Go's sort does. Some of Prometheus' orders contradict themselves (NaN comes before NaN), and then the way of sorting shows
 * in the result; for longer lists such pairs stay in their order.
 */
export function sortGo<Item>(items: Item[], isLess: (a: Item, b: Item) => boolean): Item[] {
  if (items.length > INSERTION_MAX) {
    return items.sort((a, b) => Number(isLess(b, a)) - Number(isLess(a, b)));
  }
  for (let i = 1; i < items.length; i++) {
    for (let j = i; j > 0 && isLess(items[j]!, items[j - 1]!); j--) {
      [items[j - 1], items[j]] = [items[j]!, items[j - 1]!];
    }
  }
  return items;
}
