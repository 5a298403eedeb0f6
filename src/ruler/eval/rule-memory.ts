/** The memory that one evaluation of a rule needs beyond what the rule holds already. */
import { OpError } from "../../base/errors.ts";
import type { Claim } from "../memory.ts";

const CURE = "aggregate or narrow the rule's query, or shorten its labels and annotations";

export class RuleMemory {
  readonly #claim: Claim;
  readonly #heldBytes: number;

  constructor(claim: Claim, heldBytes: number) {
    this.#claim = claim;
    this.#heldBytes = heldBytes;
  }

  /** Call before the rule's total grows to `bytes`. Throws an error of the rule's own, so that its group goes on. */
  need(bytes: number, count: number, what: "alerts" | "series"): void {
    const moreBytes = bytes - this.#heldBytes - this.#claim.bytes;
    if (moreBytes <= 0 || this.#claim.tryAdd(moreBytes, bytes)) return;
    const { message } = this.#claim.refusal(`${count} ${what}`, CURE);
    throw new OpError("execution", message, { lacksMemory: true });
  }

  close(): void {
    this.#claim.set(0);
  }
}

export function lacksMemory(error: unknown): boolean {
  return error instanceof OpError && error.data["lacksMemory"] === true;
}
