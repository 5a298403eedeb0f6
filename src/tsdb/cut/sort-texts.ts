import { finish, inSteps, type Work } from "../../base/work.ts";

/** Byte strings that lie in buffers. A head can have more of them than a Map or the JavaScript heap holds. */
export interface Texts {
  readonly buffers: readonly Uint8Array[];
  readonly bufferOf: Uint32Array;
  readonly starts: Uint32Array;
  readonly lengths: Uint32Array;
}

export interface SortedTexts {
  /** Numbers of the texts in byte order. */
  readonly order: Uint32Array;
  /** By position in `order`: 1 where a text equals the one before it. */
  readonly isRepeat: Uint8Array;
}

/** Positions [from, to) of the order, whose texts agree in their first `depth` bytes. */
type Group = readonly [from: number, to: number, depth: number];

const INSERTION_MAX = 16;
const STEP_TEXTS = 4096;

/** A radix sort from the first byte on, which skips common prefixes. */
export function sortTexts(texts: Texts): SortedTexts {
  return finish(sortTextsInSteps(texts));
}

export function* sortTextsInSteps(texts: Texts): Work<SortedTexts> {
  const count = texts.starts.length;
  const order = new Uint32Array(count);
  yield* inSteps(count, 16 * STEP_TEXTS, (from, to) => {
    for (let text = from; text < to; text++) order[text] = text;
  });
  const sorted = { order, isRepeat: new Uint8Array(count) };
  const scratch = { order: new Uint32Array(count), keys: new Uint16Array(count) };
  const ends = new Uint32Array(257);
  const groups: Group[] = [[0, count, 0]];
  let stepTexts = 0;
  for (let group = groups.pop(); group !== undefined; group = groups.pop()) {
    const [from, to] = group;
    stepTexts += to - from;
    if (stepTexts > STEP_TEXTS) {
      stepTexts = 0;
      yield;
    }
    if (to - from <= INSERTION_MAX) {
      sortSmall(texts, sorted, group);
      continue;
    }
    const depth = yield* commonPrefix(texts, order, group);
    yield* distribute(texts, order, [from, to, depth], scratch, ends);
    // The first bucket has the texts that end here.
    sorted.isRepeat.fill(1, from + 1, ends[0]);
    for (let key = 1; key < ends.length; key++) {
      const begin = ends[key - 1] as number;
      if ((ends[key] as number) - begin > 1) groups.push([begin, ends[key] as number, depth + 1]);
    }
  }
  return sorted;
}

/** Orders a group by one byte, and leaves where each bucket ends in `ends`. */
function* distribute(
  texts: Texts,
  order: Uint32Array,
  [from, to, depth]: Group,
  scratch: { readonly order: Uint32Array; readonly keys: Uint16Array },
  ends: Uint32Array,
): Work<void> {
  ends.fill(0);
  yield* inSteps(to - from, STEP_TEXTS, (begin, end) => {
    for (let i = from + begin; i < from + end; i++) {
      const key = keyAt(texts, order[i] as number, depth);
      scratch.keys[i] = key;
      scratch.order[i] = order[i] as number;
      ends[key] = (ends[key] as number) + 1;
    }
  });
  countsToStarts(ends, from);
  yield* inSteps(to - from, 4 * STEP_TEXTS, (begin, end) => {
    for (let i = from + begin; i < from + end; i++) {
      const key = scratch.keys[i] as number;
      order[ends[key] as number] = scratch.order[i] as number;
      ends[key] = (ends[key] as number) + 1;
    }
  });
}

/** Replaces the size of each bucket with its first position. */
export function countsToStarts(counts: Uint32Array, first: number): void {
  let start = first;
  for (let bucket = 0; bucket < counts.length; bucket++) {
    const count = counts[bucket] as number;
    counts[bucket] = start;
    start += count;
  }
}

function sortSmall(texts: Texts, { order, isRepeat }: SortedTexts, [from, to, depth]: Group): void {
  for (let i = from + 1; i < to; i++) {
    const text = order[i] as number;
    let at = i;
    let difference = 1;
    for (; at > from; at--) {
      const other = order[at - 1] as number;
      const differsAt = mismatch(texts, other, text, depth, texts.lengths[text] as number);
      difference = keyAt(texts, other, differsAt) - keyAt(texts, text, differsAt);
      if (difference <= 0) break;
      order[at] = other;
      isRepeat[at] = isRepeat[at - 1] as number;
    }
    order[at] = text;
    isRepeat[at] = difference === 0 ? 1 : 0;
  }
}

function* commonPrefix(texts: Texts, order: Uint32Array, [from, to, depth]: Group): Work<number> {
  const first = order[from] as number;
  let length = texts.lengths[first] as number;
  for (let i = to - 1; i > from && length > depth; i--) {
    length = mismatch(texts, order[i] as number, first, depth, length);
    if (i % STEP_TEXTS === 0) yield;
  }
  return length;
}

/** The first position in [from, to) where the texts differ or `a` ends, else `to`. `b` has at least `to` bytes. */
function mismatch(texts: Texts, a: number, b: number, from: number, to: number): number {
  const { buffers, bufferOf, starts, lengths } = texts;
  const left = buffers[bufferOf[a] as number] as Uint8Array;
  const right = buffers[bufferOf[b] as number] as Uint8Array;
  const leftAt = starts[a] as number;
  const rightAt = starts[b] as number;
  const end = Math.min(to, lengths[a] as number);
  let at = from;
  while (at < end && left[leftAt + at] === right[rightAt + at]) at++;
  return at;
}

/** The byte + 1, or 0 past the end. */
function keyAt({ buffers, bufferOf, starts, lengths }: Texts, text: number, at: number): number {
  if (at >= (lengths[text] as number)) return 0;
  const buffer = buffers[bufferOf[text] as number] as Uint8Array;
  return (buffer[(starts[text] as number) + at] as number) + 1;
}
