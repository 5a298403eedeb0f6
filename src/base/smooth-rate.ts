/** Two periods of the slowest usual sender. */
const WINDOW_TICKS = 120;

/** By length. A page reads the rates of thousands of tenants at once. */
const windows = new Map<number, Float64Array>();

function hannWindow(length: number): Float64Array {
  const window =
    windows.get(length) ??
    Float64Array.from({ length }, (_, age) => Math.sin((Math.PI * (age + 0.5)) / length) ** 2);
  windows.set(length, window);
  return window;
}

/**
 * A rate for people to read, with one `tick` a second. Counts come in batches, so a plain window jumps whenever one enters or
 * leaves. This one weighs them by a Hann window, which cancels any period up to half its length.
 */
export class SmoothRate {
  readonly #counts = new Float32Array(WINDOW_TICKS);
  #pending = 0;
  /** Since the first count after an empty window. */
  #ticks = 0;
  #idleTicks = WINDOW_TICKS;

  add(count: number): void {
    this.#pending += count;
  }

  tick(): void {
    this.#idleTicks = this.#pending > 0 ? 0 : this.#idleTicks + 1;
    if (this.#idleTicks >= WINDOW_TICKS) this.#ticks = 0;
    else this.#counts[this.#ticks++ % WINDOW_TICKS] = this.#pending;
    this.#pending = 0;
  }

  get perSecond(): number {
    const length = Math.min(this.#ticks, WINDOW_TICKS);
    const window = hannWindow(length);
    let [sum, weights] = [0, 0];
    for (let age = 0; age < length; age++) {
      const weight = window[age] as number;
      sum += weight * (this.#counts[(this.#ticks - 1 - age) % WINDOW_TICKS] as number);
      weights += weight;
    }
    // Rounding errors of the weights would show as changing digits.
    return length === 0 ? 0 : Number((sum / weights).toPrecision(6));
  }
}
