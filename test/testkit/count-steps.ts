import type { RequestBudget, Work } from "../../src/base/work.ts";

/** Runs work at once, and counts where it could have been suspended. */
export class CountingBudget implements RequestBudget {
  steps = 0;

  async run<Result>(work: Work<Result>): Promise<Result> {
    for (;;) {
      const step = work.next();
      if (step.done === true) return step.value;
      this.steps++;
    }
  }

  reserve(): undefined {
    return undefined;
  }
}
