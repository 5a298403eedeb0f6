import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { getRawAsset, isSea } from "node:sea";
import { checkSources } from "./sources.ts";

/**
 * The compiled kernel. One module a process; an instance (with a memory of its own) per tenant head, per
 * distributor and per query worker. `npm run build` makes kernel.wasm.
 */
let compiled: WebAssembly.Module | undefined;

const PATH = join(import.meta.dirname, "../kernel.wasm");

/** Reads and compiles once. The only file access outside `sys`: code is loaded, not data. */
export function kernelModule(): WebAssembly.Module {
  compiled ??= isSea()
    ? new WebAssembly.Module(new Uint8Array(getRawAsset("kernel.wasm")))
    : kernelOnDisk();
  return compiled;
}

function kernelOnDisk(): WebAssembly.Module {
  const kernel = new WebAssembly.Module(readFileSync(PATH));
  checkSources(kernel, statSync(PATH).mtimeMs);
  return kernel;
}

/** What the kernel calls; only the intake does (assembly/intake/relabel.ts). */
interface KernelImports {
  readonly relabelSeries: (slotsAt: number, count: number) => number;
}

/** A new instance with an empty memory. `Exports` is the slice of exports that the wrapper uses. */
export function instantiateKernel<Exports>(
  host: KernelImports = { relabelSeries: () => -1 },
): Exports & { readonly memory: WebAssembly.Memory } {
  const instance = new WebAssembly.Instance(kernelModule(), { host });
  return instance.exports as unknown as Exports & { readonly memory: WebAssembly.Memory };
}
