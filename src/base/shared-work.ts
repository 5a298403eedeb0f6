import { untilAborted } from "./until-aborted.ts";

/** Without a reason, `abort` would make an exception with a stack for every request. */
const UNWANTED = new DOMException("This operation was aborted", "AbortError");

interface Shared<Result> {
  readonly result: Promise<Result>;
  readonly controller: AbortController;
  waiting: number;
}

/** May call `close`, but not before it has waited for something: whoever comes after that does not share it any more. */
type Work<Result> = (signal: AbortSignal, close: () => void) => Promise<Result>;

/** Work that several want at the same time is done once. Who goes away ends it only if nobody else waits for it. */
export class SharedWork<Result> {
  readonly #underWay = new Map<string, Shared<Result>>();

  get count(): number {
    return this.#underWay.size;
  }

  /** `key` names the work, with all that its result depends on. */
  async get(key: string, signal: AbortSignal, work: Work<Result>): Promise<Result> {
    signal.throwIfAborted();
    const shared = this.#underWay.get(key) ?? this.#begin(key, work);
    shared.waiting++;
    try {
      return await untilAborted(shared.result, signal);
    } finally {
      shared.waiting--;
      if (shared.waiting === 0) {
        this.#forget(key, shared);
        shared.controller.abort(signal.aborted ? signal.reason : UNWANTED);
      }
    }
  }

  #begin(key: string, work: Work<Result>): Shared<Result> {
    const controller = new AbortController();
    // Whoever comes after the end asks anew.
    const forget = (): void => this.#forget(key, shared);
    const shared = { result: work(controller.signal, forget), controller, waiting: 0 };
    this.#underWay.set(key, shared);
    shared.result.then(forget, forget);
    return shared;
  }

  #forget(key: string, shared: Shared<Result>): void {
    if (this.#underWay.get(key) === shared) this.#underWay.delete(key);
  }
}
