/**
 * Relabelling needs regular expressions, so the host does it (kernel/host/relabel.ts): it is called for a series that the table
 * of known series does not have, and the table then remembers the outcome.
 */
import { guardIntact, newBuffer, reserve } from "../base/guarded-buffer";

/** `slots`: as in canonical.ts. */
// @ts-ignore: decorator
@external("host", "relabelSeries")
export declare function relabelSeries(slots: usize, count: u32): i32;

export let relabels: bool = false;
export let relabelled: usize = 0;

/** For the next request. */
export function setRelabels(on: bool): void {
  relabels = on;
}

export function relabelOutput(length: u32): usize {
  if (relabelled == 0) relabelled = newBuffer();
  return reserve(relabelled, 0, length);
}

export function relabelledIntact(): bool {
  return relabelled == 0 || guardIntact(relabelled);
}
