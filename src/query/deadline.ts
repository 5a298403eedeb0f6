import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { untilAborted } from "../base/until-aborted.ts";

const OVER = new OpError("canceled", "the query has finished");

export type QueryStage = "query queue" | "query execution" | "expression evaluation";

/**
 * One AbortSignal for a query's timeout (503) and cancellation (499). Its reason is the OpError to
 * respond with. `close` aborts any work that is still in flight.
 */
export class QueryDeadline {
  /** Named in the error message. */
  stage: QueryStage = "query queue";
  readonly #controller = new AbortController();
  /** Like `close`, but does not abort the signal. */
  readonly release: () => void;

  constructor(timeoutMs: number, signal: AbortSignal, clock: Clock) {
    const gone = (): void => {
      const reason: unknown = signal.reason;
      const hasReason = reason instanceof OpError && reason.code !== "canceled";
      const message = `query was canceled in ${this.stage}`;
      this.#controller.abort(hasReason ? reason : new OpError("canceled", message));
    };
    const late = (): void => {
      const message = `query timed out in ${this.stage}`;
      this.#controller.abort(new OpError("timeout", message, { timeoutMs }));
    };
    signal.addEventListener("abort", gone, { once: true });
    const timer = timeoutMs > 0 ? clock.after(timeoutMs, late) : undefined;
    this.release = () => {
      signal.removeEventListener("abort", gone);
      timer?.cancel();
    };
    if (signal.aborted) gone();
    else if (timeoutMs <= 0) late();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  readonly fail = (reason: OpError): void => this.#controller.abort(reason);

  /** Resolves with `work`, or rejects as soon as the signal aborts. */
  race<Result>(work: Promise<Result>): Promise<Result> {
    return untilAborted(work, this.signal);
  }

  close(): void {
    this.release();
    this.#controller.abort(OVER);
  }
}
