/**
 * Standard error for a process that must go on whatever becomes of its log. A line is written at once if possible, so that
 * a crash loses none. Lines wait while a pipe is full, up to a limit. Others are dropped and counted.
 */
import { writeSync } from "node:fs";
import type { Clock, Timer } from "../base/clock.ts";

export const WAITING_BYTES_MAX: number = 4 << 20;
const RETRY_MS = 20;
const EXIT_WAIT_MS = 2_000;

/** Returns how many bytes were written, or throws the system's error. */
type Write = (bytes: Uint8Array) => number;

export class LogOutput {
  readonly #clock: Clock;
  readonly #write: Write;
  readonly #waiting: Buffer[] = [];
  #waitingBytes = 0;
  /** Of the first waiting line. */
  #writtenBytes = 0;
  /** The output ends with a part of a lost line. */
  #isTorn = false;
  #lostLines = 0;
  #retry: Timer | undefined;

  constructor(clock: Clock, write: Write) {
    this.#clock = clock;
    this.#write = write;
  }

  get lostLines(): number {
    return this.#lostLines;
  }

  write(line: string): void {
    if (this.#waitingBytes >= WAITING_BYTES_MAX && !this.flush()) {
      this.#lostLines++;
      return;
    }
    const bytes = Buffer.from(line);
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    this.flush();
  }

  /** Writes what it can without waiting. Returns whether nothing is left. */
  flush(): boolean {
    for (let line = this.#waiting[0]; line !== undefined; line = this.#waiting[0]) {
      try {
        this.#writeRest(line);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === "EAGAIN") {
          this.#retryLater();
          return false;
        }
        this.#lostLines++;
        this.#isTorn ||= this.#writtenBytes > 0;
      }
      this.#waiting.shift();
      this.#waitingBytes -= line.length;
      this.#writtenBytes = 0;
    }
    return true;
  }

  #writeRest(line: Buffer): void {
    if (this.#isTorn) this.#write(Buffer.from("\n"));
    this.#isTorn = false;
    while (this.#writtenBytes < line.length) {
      this.#writtenBytes += this.#write(line.subarray(this.#writtenBytes));
    }
  }

  #retryLater(): void {
    if (this.#retry !== undefined) return;
    this.#retry = this.#clock.after(RETRY_MS, () => {
      this.#retry = undefined;
      this.flush();
    });
  }
}

export function standardErrorLog(clock: Clock): LogOutput {
  // Opening Node's stream makes a pipe or socket non-blocking.
  const { fd } = process.stderr;
  const output = new LogOutput(clock, (bytes) => writeSync(fd, bytes));
  process.once("exit", () => {
    const deadlineMs = clock.monotonicMs() + EXIT_WAIT_MS;
    const never = new Int32Array(new SharedArrayBuffer(4));
    while (!output.flush() && clock.monotonicMs() < deadlineMs) Atomics.wait(never, 0, 0, RETRY_MS);
  });
  return output;
}
