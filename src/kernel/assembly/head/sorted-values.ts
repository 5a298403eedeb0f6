/** The values of a few label pairs in byte order, in one step. Longer lists are sorted in slices by the host. */
import { PAIR_VALUE, PAIR_VALUE_LENGTH, pairRecord } from "./label-index";

/**
 * `area` has `count` ids (u32) of live pairs of one name, and is `valuesAt(count)` + the bytes of their values long:
 *
 *     before    ids u32[count]
 *     after     offsets u32[count + 1] | working memory | values
 */
export function sortValues(area: usize, count: u32): void {
  const size = <usize>count << 3;
  let texts = area + (<usize>count << 2) + 4;
  let spare = texts + size;
  // Ids are listed newest first, and values often arrive in order.
  for (let i: usize = 0; i < <usize>count; i++) {
    const pair = pairRecord(load<u32>(area + (i << 2)));
    const text = texts + size - 8 - (i << 3);
    store<u32>(text, load<u32>(pair, PAIR_VALUE));
    store<u32>(text, load<u32>(pair, PAIR_VALUE_LENGTH), 4);
  }
  for (let run: usize = 8; run < size; run <<= 1) {
    for (let at: usize = 0; at < size; at += 2 * run) {
      merge(texts + at, texts + min(at + run, size), texts + min(at + 2 * run, size), spare + at);
    }
    const merged = spare;
    spare = texts;
    texts = merged;
  }
  const values = area + valuesAt(count);
  let offset: u32 = 0;
  for (let i: usize = 0; i < <usize>count; i++) {
    const length = load<u32>(texts + (i << 3), 4);
    store<u32>(area + (i << 2), offset);
    memory.copy(values + offset, load<u32>(texts + (i << 3)), length);
    offset += length;
  }
  store<u32>(area + (<usize>count << 2), offset);
}

export function valuesAt(count: u32): usize {
  return <usize>count * 20 + 4;
}

/** Entries are an address and a length (u32 each). */
function merge(left: usize, middle: usize, end: usize, out: usize): void {
  let right = middle;
  if (right < end && isBefore(right, middle - 8)) {
    for (; left < middle && right < end; out += 8) {
      const takesRight = isBefore(right, left);
      store<u64>(out, load<u64>(takesRight ? right : left));
      if (takesRight) right += 8;
      else left += 8;
    }
  }
  for (; left < middle; left += 8, out += 8) store<u64>(out, load<u64>(left));
  for (; right < end; right += 8, out += 8) store<u64>(out, load<u64>(right));
}

function isBefore(one: usize, other: usize): bool {
  const a = <usize>load<u32>(one);
  const b = <usize>load<u32>(other);
  const common = <usize>min(load<u32>(one, 4), load<u32>(other, 4));
  let i: usize = 0;
  for (; i + 8 <= common; i += 8) {
    const x = load<u64>(a + i);
    const y = load<u64>(b + i);
    if (x == y) continue;
    const shift = ctz(x ^ y) & 56;
    return <u8>(x >> shift) < <u8>(y >> shift);
  }
  for (; i < common; i++) {
    if (load<u8>(a + i) != load<u8>(b + i)) return load<u8>(a + i) < load<u8>(b + i);
  }
  return load<u32>(one, 4) < load<u32>(other, 4);
}
