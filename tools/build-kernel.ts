/** Writes src/kernel/kernel.wasm. Compiling takes most of a build's time, so the last result is reused while its inputs are the same. */
import { createHash } from "node:crypto";
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { sourcesSection } from "../src/kernel/host/sources.ts";

/** The file holds the hash of the inputs, and then the kernel. */
const CACHE = "node_modules/.cache/muninn/kernel";
const INPUTS = [
  "src/kernel/**/*.ts",
  "tools/{compile-kernel,join-exports,unsigned-results}.ts",
  "node_modules/{assemblyscript,binaryen}/package.json",
];

function hashInputs(): Buffer {
  const hash = createHash("sha256");
  for (const path of globSync(INPUTS).sort()) hash.update(`${path}\0`).update(readFileSync(path));
  return hash.digest();
}

/** A running test or another build must never read half a file. */
function replaceFile(path: string, bytes: Buffer): void {
  const temporary = `${path}.${process.pid}.wasm`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(temporary, bytes);
  renameSync(temporary, path);
}

const sources = sourcesSection();
const key = hashInputs();
let entry = existsSync(CACHE) ? readFileSync(CACHE) : Buffer.alloc(0);
if (!key.equals(entry.subarray(0, key.length))) {
  const { compileKernel } = await import("./compile-kernel.ts");
  entry = Buffer.concat([key, await compileKernel()]);
  replaceFile(CACHE, entry);
}
replaceFile("src/kernel/kernel.wasm", Buffer.concat([entry.subarray(key.length), sources]));
