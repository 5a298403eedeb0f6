/**
 * Whether kernel.wasm belongs to the assembly beside it: a `git pull` brings other sources and leaves the old kernel, which would
 * misread what the host writes for it. The build writes the hash of the sources into the kernel, as a section of its own.
 */
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { OpError } from "../../base/errors.ts";
import { customSection, readCustomSection } from "./custom-section.ts";

const SECTION = "sources";
const SOURCES = join(import.meta.dirname, "../assembly");
const LAYOUTS = join(import.meta.dirname, "../layout");

/** Throws OpError "kernel-outdated". A hash takes milliseconds, so it is made only if a source is newer than the kernel. */
export function checkSources(kernel: WebAssembly.Module, builtMs: number): void {
  if (!existsSync(SOURCES)) return;
  if (sourceFiles().every((source) => statSync(source).mtimeMs <= builtMs)) return;
  if (sourcesHash().equals(readCustomSection(kernel, SECTION))) return;
  throw new OpError(
    "kernel-outdated",
    "src/kernel/kernel.wasm is out of date with its sources: run `npm ci` (or `node tools/build-kernel.ts`)",
  );
}

/** What the build appends to the kernel. */
export function sourcesSection(): Buffer {
  return customSection(SECTION, sourcesHash());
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
