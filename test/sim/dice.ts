import { SeededRandom } from "../../src/base/random.ts";

export class Dice {
  readonly #random: SeededRandom;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  /** Both ends included. */
  between(least: number, most: number): number {
    return least + Math.floor(this.#random.float() * (most - least + 1));
  }

  chance(part: number): boolean {
    return this.#random.float() < part;
  }

  oneOf<T>(choices: readonly T[]): T {
    return choices[this.between(0, choices.length - 1)] as T;
  }

  /** At least one, not all. */
  some(count: number): number[] {
    const order = Array.from({ length: count }, (_, index) => index);
    for (let at = count - 1; at > 0; at--) {
      const other = this.between(0, at);
      [order[at], order[other]] = [order[other] as number, order[at] as number];
    }
    return order.slice(0, this.between(1, count - 1)).sort((left, right) => left - right);
  }
}
