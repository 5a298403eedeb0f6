/** A query is evaluated again, with other settings, in two rare cases that are only known midway. */
import { OpError } from "../../base/errors.ts";
import type { QueryKernel } from "../../kernel/host/query-kernel.ts";
import { toleratedWarning } from "./annotations.ts";

export class Attempt {
  /**
   * Series that get equal labels are held and merged. The first attempt streams them, which needs
   * far less memory, and sets this if it finds any.
   */
  mergesSeries = false;
  /** The error that a corrected rule led to. */
  #refusal: string | undefined;
  #isCorrected = false;

  /**
   * Ask where Prometheus 3.14 gives other labels than 3.5, because they can collide and fail a query
   * that release 0.2.0 answers. False once that has happened.
   */
  mayCorrect(): boolean {
    this.#isCorrected = this.#refusal === undefined;
    return this.#isCorrected;
  }

  /** The result of the first attempt that succeeds. */
  static run<Result extends { readonly warnings: readonly string[] }>(
    kernel: QueryKernel,
    evaluate: (attempt: Attempt) => Result,
  ): Result {
    const attempt = new Attempt();
    for (;;) {
      const { mergesSeries } = attempt;
      const refusal = attempt.#refusal;
      try {
        const result = evaluate(attempt);
        if (refusal === undefined) return result;
        const warning = `PromQL warning: ${toleratedWarning(refusal)} (1:1)`;
        return { ...result, warnings: [...result.warnings, warning] };
      } catch (error) {
        if (!(error instanceof OpError) || error.code !== "execution") throw error;
        kernel.histograms.release();
        if (attempt.mergesSeries !== mergesSeries) continue;
        if (refusal !== undefined || !attempt.#isCorrected) throw error;
        attempt.#refusal = error.message;
      }
    }
  }
}
