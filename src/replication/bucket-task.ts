import type { Clock, Timer } from "../base/clock.ts";

/** Work on the bucket that runs one at a time, on request and again after the delay that it returns. It must not reject. */
export class BucketTask {
  readonly #clock: Clock;
  readonly #work: () => Promise<number>;
  #last: Promise<void> = Promise.resolve();
  #pending = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(clock: Clock, work: () => Promise<number>) {
    this.#clock = clock;
    this.#work = work;
  }

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  /** Resolves when it has run, or after `waitMs`. */
  async run(waitMs: number): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#clock.after(waitMs, late.resolve);
    await Promise.race([this.#enqueue(), late.promise]);
    timer.cancel();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #enqueue(): Promise<void> {
    this.#pending++;
    this.#last = this.#last.then(async () => {
      const delayMs = this.#isStopped ? 0 : await this.#work();
      this.#pending--;
      this.#timer?.cancel();
      if (!this.#isStopped) this.#timer = this.#clock.after(delayMs, () => void this.#enqueue());
    });
    return this.#last;
  }
}
