/** A task takes the memory that the process can spare, and fails when pushes, queries or a cut need it. */
import { OpError } from "../../base/errors.ts";
import type { SpareMemory } from "../../base/spare-memory.ts";
import type { VerifyTask } from "../upload/verify-upload.ts";
import type { Task } from "./task.ts";

const MIB = 2 ** 20;
/** A task that holds less has too little to give back, and goes on until the process is exhausted. */
const SMALL_BYTES = 24 * MIB;
/** Of what is spare: for the label texts of all blocks that a task has open. */
const TEXTS_SHARE = 1 / 4;
const CURE =
  "Give the process more memory, or split the tenant's blocks with -compactor.split-and-merge-shards";

export class TaskMemory {
  readonly #spare: SpareMemory;

  constructor(spare: SpareMemory) {
    this.#spare = spare;
  }

  symbolBytesMax(task: Task | VerifyTask): number {
    const blocks = "verify" in task ? 1 : task.inputs.length + task.outputs.length;
    return Math.max(MIB / 4, (TEXTS_SHARE * this.#spare.bytes()) / blocks);
  }

  /** Throws OpError "memory-full". `untouchedBytes`: the part of `heldBytes` that the system has not given yet. */
  check(heldBytes: number, untouchedBytes: number): void {
    if (this.#spare.bytes(untouchedBytes) >= untouchedBytes) return;
    if (heldBytes < SMALL_BYTES) return this.#spare.mustAllow("work on these blocks", CURE);
    throw new OpError(
      "memory-full",
      `not enough memory to work on these blocks: the job has taken ${Math.round(heldBytes / MIB)} MiB, and the rest of the process's ${Math.round(this.#spare.limitBytes / MIB)} MiB is needed for other work. Nothing is lost. ${CURE}`,
    );
  }
}
