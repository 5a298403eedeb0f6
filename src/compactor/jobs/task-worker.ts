/** What the threads run that merge and downsample blocks. */
import { JobFileSystem, spareMemory } from "../../sys/job-memory.ts";
import { moveThreadToBackground } from "../../sys/thread-priority.ts";
import type { VerifyTask } from "../upload/verify-upload.ts";
import { runTask, type Task, type TaskAnswer } from "./task.ts";
import { TaskMemory } from "./task-memory.ts";

// Pushes and queries go first.
moveThreadToBackground();

const files = new JobFileSystem();
const spare = spareMemory();

export interface ThreadTask {
  readonly task: Task | VerifyTask;
  /** The thread keeps the KiB that it holds here. */
  readonly heldKib: Uint32Array<SharedArrayBuffer>;
}

export default async function run({ task, heldKib }: ThreadTask): Promise<TaskAnswer> {
  const memory = new TaskMemory(spare);
  files.onUse = (heldBytes, untouchedBytes) => {
    heldKib[0] = heldBytes / 1024;
    memory.check(heldBytes, untouchedBytes);
  };
  try {
    return await runTask(files, { ...task, symbolBytesMax: memory.symbolBytesMax(task) });
  } finally {
    files.release();
  }
}
