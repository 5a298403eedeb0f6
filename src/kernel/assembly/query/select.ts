/** Finds the values of a rank without sorting. The order is that of quantiles: NaN first, and -0 before 0. */

/** Copies `count` values to `out`, which may be the same place, and where those of `rank` and `rank + 1` are then in their sorted places. The others are undefined. */
export function selectRank(values: usize, count: u32, rank: u32, out: usize): void {
  const end = out + (<usize>count << 3);
  for (let at = out; at < end; at += 8, values += 8) {
    const value = load<f64>(values);
    store<i64>(at, value != value ? i64.MIN_VALUE : flipped(reinterpret<i64>(value)));
  }
  const wanted = out + (<usize>rank << 3);
  let low = out;
  let high = end;
  // The least key from `high` on.
  let next = i64.MAX_VALUE;
  let state: u32 = count;
  while (high - low > 8) {
    // A random pivot, so that no pattern in a series makes this quadratic.
    state = state * 1664525 + 1013904223;
    const pivot = load<i64>(low + (<usize>((<u64>state * <u64>((high - low) >> 3)) >> 32) << 3));
    const below = partition(low, high, pivot);
    if (wanted < below) {
      high = below;
      next = pivot;
    } else if (below > low) {
      low = below;
    } else {
      low = partition(low, high, pivot + 1);
      if (wanted < low) break;
    }
  }
  for (let at = wanted + 8; at < high; at += 8) next = min(next, load<i64>(at));
  store<i64>(wanted, flipped(load<i64>(wanted)));
  if (wanted + 8 < end) store<i64>(wanted, flipped(next), 8);
}

/** Between the bits of a float and a key that sorts as the float does. The least key becomes a NaN. */
// @ts-ignore: decorator
@inline
function flipped(bits: i64): i64 {
  return bits ^ ((bits >> 63) >>> 1);
}

/** Moves the keys below `pivot` to the front, without a branch to guess, and returns their end. */
// @ts-ignore: decorator
@inline
function partition(low: usize, high: usize, pivot: i64): usize {
  for (let at = low; at < high; at += 8) {
    const key = load<i64>(at);
    store<i64>(at, load<i64>(low));
    store<i64>(low, key);
    low += <usize>(key < pivot) << 3;
  }
  return low;
}
