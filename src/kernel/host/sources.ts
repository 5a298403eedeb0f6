/**
 * Whether kernel.wasm belongs to the assembly beside it: a `git pull` brings other sources and leaves the old kernel, which would
 * misread what the host writes for it. The build writes the hash of the sources into the kernel, as a section of its own.
 */
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { OpError } from "../../base/errors.ts";

const SECTION = "sources";
const SOURCES = join(import.meta.dirname, "../assembly");
const LAYOUTS = join(import.meta.dirname, "../layout");

/** Throws OpError "kernel-outdated". A hash takes milliseconds, so it is made only if a source is newer than the kernel. */
export function checkSources(kernel: WebAssembly.Module, builtMs: number): void {
  if (!existsSync(SOURCES)) return;
  if (sourceFiles().every((source) => statSync(source).mtimeMs <= builtMs)) return;
  const [known = new ArrayBuffer(0)] = WebAssembly.Module.customSections(kernel, SECTION);
  if (sourcesHash().equals(Buffer.from(known))) return;
  throw new OpError(
    "kernel-outdated",
    "src/kernel/kernel.wasm is out of date with its sources: run `npm ci` (or `node tools/build-kernel.ts`)",
  );
}

/** What the build appends to the kernel. */
export function sourcesSection(): Buffer {
  const name = Buffer.from(SECTION);
  const content = Buffer.concat([Buffer.from([name.length]), name, sourcesHash()]);
  return Buffer.concat([Buffer.from([0, content.length]), content]);
}

function sourcesHash(): Buffer {
  const hash = createHash("sha256");
  for (const source of sourceFiles()) hash.update(readFileSync(source));
  return hash.digest();
}

function sourceFiles(): string[] {
  return [SOURCES, LAYOUTS].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".ts"))
      .sort()
      .map((name) => join(folder, name)),
  );
}
