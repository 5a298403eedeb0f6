import type { RE2JS } from "re2js";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";

/** A pattern that takes longer than this for each value, */
const TEST_MAX_MS = 0.1;
/** after as long as this in all, is given up. */
const PATIENCE_MS = 200;
/** Instructions times characters: the engine may go through all of the one for each of the other. Some tenths of a second. */
const TEST_WORK_MAX = 1 << 22;

/** A longer value could hold up the thread for more than some tenths of a second. */
export function testedCharactersMax(regex: RE2JS): number {
  return Math.floor(TEST_WORK_MAX / regex.programSize());
}

/**
 * A regular expression that is tried on all values of a label while nobody else has the thread. A test takes a microsecond, unless the
 * pattern was made to take long: `(a?){1000}`, or `(a|b)*a(a|b){50}` for values of the letters a and b.
 */
export class TimedPattern {
  readonly #regex: RE2JS;
  readonly #clock: Clock;
  readonly #charactersMax: number;
  #tests = 0;
  #totalMs = 0;

  constructor(regex: RE2JS, clock: Clock) {
    this.#regex = regex;
    this.#clock = clock;
    this.#charactersMax = testedCharactersMax(regex);
  }

  /** Throws OpError "execution" if the pattern takes too long. */
  matches(value: string): boolean {
    const isTooSlow = this.#totalMs > PATIENCE_MS && this.#totalMs > this.#tests * TEST_MAX_MS;
    if (isTooSlow || value.length > this.#charactersMax) throw tooSlow();
    const startMs = this.#clock.monotonicMs();
    const isMatch = this.#regex.testExact(value);
    this.#totalMs += this.#clock.monotonicMs() - startMs;
    this.#tests++;
    return isMatch;
  }
}

function tooSlow(): OpError<"execution"> {
  return new OpError(
    "execution",
    "a regular expression takes too long for the values of its label: simplify it",
  );
}
