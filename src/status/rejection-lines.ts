/** Logs rejected pushes: the first of a tenant and reason at once, then one line a minute that counts the rest. */
import { type Clock, every, type Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";

const PERIOD_MS = 60_000;
/** Tenants and reasons that are followed at a time; the others share one line. */
export const FOLLOWED_MAX = 200;

/** One reason of one push, or the sum of several with the texts of the last. */
export interface RejectionLine {
  readonly tenant: string;
  readonly reason: string;
  readonly pushes: number;
  readonly samples: number;
  readonly status: number;
  readonly path: string;
  readonly caller: string | undefined;
  readonly series: string;
  readonly detail: string;
}

export class RejectionLines {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** What came since the last line; undefined: nothing. */
  readonly #followed = new Map<string, RejectionLine | undefined>();
  #others = { rejections: 0, samples: 0 };
  #timer: Timer | undefined;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  stop(): void {
    this.#timer?.cancel();
    this.#flush();
  }

  add(line: RejectionLine): void {
    // Pushes are also rejected while the process starts, which can take long.
    this.#timer ??= every(this.#clock, PERIOD_MS, () => this.#flush());
    const key = `${line.tenant} ${line.reason}`;
    if (this.#followed.has(key)) {
      const { pushes = 0, samples = 0 } = this.#followed.get(key) ?? {};
      const sums = { pushes: pushes + line.pushes, samples: samples + line.samples };
      this.#followed.set(key, { ...line, ...sums });
    } else if (this.#followed.size < FOLLOWED_MAX) {
      this.#followed.set(key, undefined);
      this.#write(line);
    } else {
      this.#others.rejections += line.pushes;
      this.#others.samples += line.samples;
    }
  }

  #flush(): void {
    for (const [key, line] of this.#followed) {
      if (line === undefined) {
        this.#followed.delete(key);
      } else {
        this.#write(line);
        this.#followed.set(key, undefined);
      }
    }
    if (this.#others.rejections === 0) return;
    this.#logger.warn(this.#others, "pushes of more tenants rejected; see /ingester/tenants");
    this.#others = { rejections: 0, samples: 0 };
  }

  #write(line: RejectionLine): void {
    const known = Object.entries(line).filter(([, value]) => value !== undefined && value !== "");
    this.#logger.warn(Object.fromEntries(known), "push rejected");
  }
}
