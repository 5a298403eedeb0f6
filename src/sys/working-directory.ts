import { realpathSync } from "node:fs";

/** Nothing can be created there, so that a relative path fails as it does in a deleted directory. */
const NOWHERE = "/proc/self/fdinfo";

/** Node cannot start a thread while the working directory is deleted, as a deployment does with the previous release's. */
export function leaveDeletedDirectory(): void {
  try {
    // `process.cwd()` would answer from its cache.
    realpathSync.native(".");
  } catch (error) {
    const isDeleted = (error as NodeJS.ErrnoException).code === "ENOENT";
    if (isDeleted && process.platform === "linux") process.chdir(NOWHERE);
  }
}
