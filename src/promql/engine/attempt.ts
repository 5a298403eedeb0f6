/** A query is evaluated again, with another setting, in a rare case that is only known midway. */
import { OpError } from "../../base/errors.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";

export class Attempt {
  /**
   * Series that get equal labels are held and merged. The first attempt streams them, which needs
   * far less memory, and sets this if it finds any.
   */
  mergesSeries = false;

  /** The result of the first attempt that succeeds. */
  static run<Result>(kernel: QueryKernel, evaluate: (attempt: Attempt) => Result): Result {
    const attempt = new Attempt();
    for (;;) {
      const { mergesSeries } = attempt;
      try {
        return evaluate(attempt);
      } catch (error) {
        if (!(error instanceof OpError) || error.code !== "execution") throw error;
        kernel.histograms.release();
        if (attempt.mergesSeries === mergesSeries) throw error;
      }
    }
  }
}
