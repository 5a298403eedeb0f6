/**
 * Chooses the k rows with the greatest rank, for topk and bottomk. The heap decides which of equal rows stay, so it is Go's, step by step,
 * and the choice is Prometheus'. Its top is the worst of the chosen. NaN is worse than everything, itself included.
 */
import { RANKED_BYTES, RANKED_ROW } from "../../layout/rows";

/** Go sorts this many by insertion, which shows in the order of NaNs. */
const INSERTION_MAX: usize = 12;

let heap: usize = 0;
let size: usize = 0;
let sizeMax: usize = 0;

/** `area` has room for twice `k` entries, and `k` is at least 1. */
export function beginBest(area: usize, k: usize): void {
  heap = area;
  size = 0;
  sizeMax = k;
}

// @ts-ignore: decorator
@inline
export function offerRow(row: u32, rank: f64): void {
  if (size < sizeMax || isBetter(rank, load<f64>(heap))) keep(row, rank);
}

export function offerRows(entries: usize, count: usize): void {
  for (let at = entries; at < entries + count * RANKED_BYTES; at += RANKED_BYTES) offerRow(load<u32>(at, RANKED_ROW), load<f64>(at));
}

export function bestCount(): usize {
  return size;
}

function keep(row: u32, rank: f64): void {
  let at: usize = size < sizeMax ? size++ : 0;
  store<f64>(entry(at), rank);
  store<u32>(entry(at), row, RANKED_ROW);
  if (at > 0) {
    for (; at > 0 && isWorse(at, (at - 1) >> 1); at = (at - 1) >> 1) swap(at, (at - 1) >> 1);
    return;
  }
  for (let child: usize = 1; child < size; child = 2 * at + 1) {
    if (child + 1 < size && isWorse(child + 1, child)) child++;
    if (!isWorse(child, at)) return;
    swap(at, child);
    at = child;
  }
}

/** Puts the best first. */
export function sortBest(): void {
  if (size <= INSERTION_MAX) {
    for (let i: usize = 1; i < size; i++) {
      for (let j = i; j > 0 && isWorse(j - 1, j); j--) swap(j - 1, j);
    }
    return;
  }
  for (let width: usize = 1; width < size; width <<= 1) {
    for (let from: usize = 0; from < size; from += 2 * width) merge(from, min(from + width, size), min(from + 2 * width, size));
    memory.copy(heap, entry(size), size * RANKED_BYTES);
  }
}

/** Writes behind the heap. Equal entries keep their order. */
function merge(from: usize, middle: usize, end: usize): void {
  let left = from;
  let right = middle;
  for (let to = from; to < end; to++) {
    const takesRight = left == middle || (right < end && isBetter(load<f64>(entry(right)), load<f64>(entry(left))));
    v128.store(entry(size + to), v128.load(entry(takesRight ? right++ : left++)));
  }
}

// @ts-ignore: decorator
@inline
function entry(index: usize): usize {
  return heap + index * RANKED_BYTES;
}

// @ts-ignore: decorator
@inline
function isBetter(rank: f64, other: f64): bool {
  return isNaN(other) ? !isNaN(rank) : rank > other;
}

function isWorse(a: usize, b: usize): bool {
  const rank = load<f64>(entry(a));
  return isNaN(rank) || rank < load<f64>(entry(b));
}

function swap(a: usize, b: usize): void {
  const kept = v128.load(entry(a));
  v128.store(entry(a), v128.load(entry(b)));
  v128.store(entry(b), kept);
}
