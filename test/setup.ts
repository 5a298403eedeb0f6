/** Runs before each test file (`node --import`), which is a process of its own. */
import { enableCompileCache } from "node:module";

// Otherwise each of them strips the types of the whole program and compiles it again.
enableCompileCache();

// Imported dynamically so that they come from the compile cache.
const { default: fc } = await import("fast-check");
const { SEED } = await import("./testkit/seed.ts");
fc.configureGlobal({ seed: SEED });

// For tests that call the PromQL engine without its worker.
await (await import("../src/promql/engine/xxhash64.ts")).xxhashLoaded;
