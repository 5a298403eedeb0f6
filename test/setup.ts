/** Runs before each test file (`node --import`), which is a process of its own, and in each of its worker threads. */
import { enableCompileCache, getCompileCacheDir } from "node:module";
import { dirname } from "node:path";
import { isMainThread } from "node:worker_threads";

if (isMainThread) {
  // Otherwise each of them strips the types of the whole program and compiles it again.
  enableCompileCache();
  const directory = getCompileCacheDir();
  // Worker threads look only here.
  if (directory !== undefined) process.env["NODE_COMPILE_CACHE"] = dirname(directory);

  // Imported dynamically so that they come from the compile cache.
  const fc = await import("fast-check");
  const { SEED } = await import("./testkit/seed.ts");
  fc.configureGlobal({ seed: SEED });

  // For tests that call the PromQL engine without its worker.
  await (await import("../src/promql/engine/xxhash64.ts")).xxhashLoaded;
  // The ruler loads it on first use, which a test on virtual time would not wait for.
  await import("../src/ruler/template/template.ts");
}
