/** Prints how far a phase of the import is, and how long it will take. */
import { formatDuration } from "../../../base/duration.ts";
import type { CommandMachine } from "../../command.ts";

const PERIOD_MS = 5_000;

export class Progress {
  readonly #title: string;
  readonly #totalBytes: number;
  readonly #machine: Pick<CommandMachine, "clock" | "err">;
  readonly #beganMs: number;
  #printedMs: number;
  #doneBytes = 0;

  /** With `sizeText`, the total may be an estimate, and in another unit. */
  constructor(
    title: string,
    totalBytes: number,
    machine: Pick<CommandMachine, "clock" | "err">,
    sizeText = `${(totalBytes / 2 ** 20).toFixed(1)} MiB`,
  ) {
    this.#title = title;
    this.#totalBytes = totalBytes;
    this.#machine = machine;
    this.#beganMs = machine.clock.monotonicMs();
    this.#printedMs = this.#beganMs;
    machine.err(`${title} ${sizeText}.`);
  }

  /** Begins the next piece of work. The result takes the share of it that is done. */
  next(sizeBytes: number): (share: number) => void {
    const beforeBytes = this.#doneBytes;
    this.#doneBytes += sizeBytes;
    return (share) => {
      const nowMs = this.#machine.clock.monotonicMs();
      const done = Math.min(0.99, (beforeBytes + share * sizeBytes) / this.#totalBytes);
      if (nowMs - this.#printedMs < PERIOD_MS || !(done > 0)) return;
      this.#printedMs = nowMs;
      const leftMs = ((nowMs - this.#beganMs) * (1 - done)) / done;
      const left = formatDuration(Math.max(1, Math.ceil(leftMs / 1000)) * 1000);
      this.#machine.err(`${this.#title}: ${Math.floor(100 * done)}%, about ${left} left`);
    };
  }
}
