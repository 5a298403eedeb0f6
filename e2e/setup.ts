/** Runs before each end-to-end file (`node --import`). */
import { enableCompileCache } from "node:module";
import { relative } from "node:path";
import { isMainThread } from "node:worker_threads";

// Otherwise each file strips the types of the harness and compiles its libraries again.
enableCompileCache();

const path = relative(".", process.argv[1] ?? "");
// A test's threads and forked programs inherit this import.
if (isMainThread && /\.(?:e2e|test|smoke)\.ts$/.test(path)) {
  const { timeFile } = await import("../test/testkit/file-times.ts");
  process.on("exit", timeFile(path));
}
