/** What the threads run that merge and downsample blocks. */
import { NodeFileSystem } from "../../sys/node-file-system.ts";
import { moveThreadToBackground } from "../../sys/thread-priority.ts";
import type { VerifyTask } from "../upload/verify-upload.ts";
import { runTask, type Task, type TaskAnswer } from "./task.ts";

// Pushes and queries go first.
moveThreadToBackground();

const files = new NodeFileSystem();

export default async function run(task: Task | VerifyTask): Promise<TaskAnswer> {
  return await runTask(files, task);
}
