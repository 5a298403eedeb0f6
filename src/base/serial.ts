/** Runs tasks one at a time, in the order of the calls. A failure does not affect later tasks. */
export class Serial {
  #last: Promise<void> = Promise.resolve();

  run<Result>(task: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(task);
    this.#last = done.then(
      () => undefined,
      () => undefined,
    );
    return done;
  }

  /** Resolves when the tasks so far have ended. */
  get idle(): Promise<void> {
    return this.#last;
  }
}
