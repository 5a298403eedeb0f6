/** Replacements for calls with spread arguments, which overflow the stack at about 120,000 elements. */

/** Like `Math.max`: -Infinity for no values, NaN if one is NaN. */
export function maxOf(values: Iterable<number>): number {
  let max = Number.NEGATIVE_INFINITY;
  for (const value of values) max = Math.max(max, value);
  return max;
}

/** Like `Math.min`: Infinity for no values, NaN if one is NaN. */
export function minOf(values: Iterable<number>): number {
  let min = Number.POSITIVE_INFINITY;
  for (const value of values) min = Math.min(min, value);
  return min;
}

export function pushAll<T>(target: T[], values: Iterable<NoInfer<T>>): void {
  for (const value of values) target.push(value);
}

/** The index of the first item for which `isBefore` is false, or the length. */
export function lowerBound<Item>(
  sorted: ArrayLike<Item>,
  isBefore: (item: Item) => boolean,
): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
