/**
 * A compensated sum or mean of histogram records:
 *
 *     register of the sum | register of its rounding errors | f64 weight so far, -1 after an incompatible one | f64 scale
 */
import { clearRegister, indexesOf, makeRoom, recordIn, REGISTER_BYTES, setRegister } from "./float-histogram";
import { accumulate, addCompensated, multiply } from "./float-histogram-math";
import { finite } from "./window-state";
import { COUNT, SUM } from "../../layout/float-histogram";

export const TOTAL_BYTES: u32 = 32;
const WEIGHT: usize = 16;
const SCALE: usize = 24;

/** The sum for a mean is scaled down by 2^-128, which is exact, once a number exceeds 2^900. So it cannot overflow. */
const HUGE = reinterpret<f64>(<u64>(1023 + 900) << 52);
const SCALED = reinterpret<f64>(<u64>(1023 - 128) << 52);

/** After `finishTotal`: the sum of observations is that of the record times the weight of a mean, plus these two. */
export let sumRemainder: f64 = 0;
export let sumRest: f64 = 0;

export function weightOf(total: usize): f64 {
  return load<f64>(total, WEIGHT);
}

export function restartTotal(total: usize): void {
  store<f64>(total, 0, WEIGHT);
}

export function releaseTotal(total: usize): void {
  clearRegister(total);
  clearRegister(total + REGISTER_BYTES);
}

function isHuge(h: usize): bool {
  for (let at = h + COUNT, end = indexesOf(h); at < end; at += 8) if (abs(load<f64>(at)) > HUGE) return true;
  return false;
}

/** `h` may be a finished total itself, with its `weight` (of a mean; otherwise 1), `sumRemainder` and `sumRest`. Gives 0 or a conflict. */
export function addToTotal(total: usize, h: usize, isMean: bool, weight: f64, remainder: f64, rest: f64): u32 {
  const before = weightOf(total);
  if (before < 0) return 0;
  const rests = total + REGISTER_BYTES;
  const mustScale = isMean && isHuge(h);
  // The remainder must join its own sum first, or it would swamp the rounding errors of the others.
  const sum = load<f64>(h, SUM);
  if (remainder != 0) store<f64>(h, 0, SUM);
  if (before == 0) {
    const size = indexesOf(h) - h;
    memory.fill(makeRoom(rests, size), 0, size);
    setRegister(total, h);
    store<f64>(total, 1, SCALE);
  }
  if (mustScale && load<f64>(total, SCALE) == 1) scaleDown(total);
  const scale = load<f64>(total, SCALE);
  let conflict: u32 = 0;
  if (before != 0) conflict = addCompensated(total, rests, h, weight * scale);
  else if (weight != 1) multiply(recordIn(total), weight);
  if (remainder != 0) {
    store<f64>(h, sum, SUM);
    accumulate(recordIn(total) + SUM, sum * (weight * scale) + remainder * scale, recordIn(rests) - recordIn(total));
  }
  store<f64>(recordIn(rests), load<f64>(recordIn(rests), SUM) + rest * scale, SUM);
  store<f64>(total, conflict == 0 ? before + weight : -1, WEIGHT);
  return conflict;
}

function scaleDown(total: usize): void {
  const h = recordIn(total);
  const rests = recordIn(total + REGISTER_BYTES);
  multiply(h, SCALED);
  for (let at = rests + COUNT, end = rests + indexesOf(h) - h; at < end; at += 8) store<f64>(at, load<f64>(at) * SCALED);
  store<f64>(total, SCALED, SCALE);
}

/** Gives the record of a total with a positive weight. Nothing can be added afterwards. */
export function finishTotal(total: usize, isMean: bool): usize {
  const h = recordIn(total);
  const rests = recordIn(total + REGISTER_BYTES);
  const scale = load<f64>(total, SCALE);
  const divisor = isMean ? weightOf(total) * scale : 1;
  const sum = load<f64>(h, SUM);
  for (let at = COUNT, end = indexesOf(h) - h; at < end; at += 8) {
    const value = load<f64>(h + at) / divisor;
    const rest = load<f64>(rests + at);
    // The error of an infinite sum is NaN.
    store<f64>(h + at, rest != 0 && finite(rest) ? value + rest / divisor : value);
  }
  sumRemainder = (sum - load<f64>(h, SUM) * divisor) / scale;
  sumRest = load<f64>(rests, SUM) / scale;
  // A sum needs no remainder.
  if (!isMean) {
    sumRest += sumRemainder;
    sumRemainder = 0;
  }
  if (!finite(sumRemainder + sumRest)) sumRemainder = sumRest = 0;
  return h;
}
