/** The limits of a template, which a tenant wrote and which runs once per alert and evaluation. */

/** A failure of a template's author, as opposed to a bug. */
export class TemplateError extends Error {}

export const SOURCE_LENGTH_MAX = 256 << 10;
/** Characters of the output, and of every intermediate string. */
export const TEXT_LENGTH_MAX = 256 << 10;
/** Nested actions, parentheses and template calls. Each `else if` is a level. */
export const DEPTH_MAX = 400;
export const QUERIES_MAX = 100;
const STEPS_MAX = 500_000;
const CHARACTERS_PER_STEP = 16;

export class Budget {
  #steps = 0;

  get steps(): number {
    return Math.min(this.#steps, STEPS_MAX);
  }

  spend(steps: number): void {
    this.#steps += steps;
    if (this.#steps > STEPS_MAX) {
      throw new TemplateError(`the template takes more than ${STEPS_MAX} steps`);
    }
  }

  /** Pays for reading or making a text. */
  spendOn(text: string): void {
    this.spend(text.length / CHARACTERS_PER_STEP);
  }
}

export function checkLength(length: number): void {
  if (length > TEXT_LENGTH_MAX) {
    throw new TemplateError(`the text is longer than ${TEXT_LENGTH_MAX} characters`);
  }
}
