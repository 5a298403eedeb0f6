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
