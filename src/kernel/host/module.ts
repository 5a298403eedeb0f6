import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { getRawAsset, isSea } from "node:sea";
import { readCustomSection } from "./custom-section.ts";
import { checkSources } from "./sources.ts";

/**
 * The compiled kernel. One module a process; an instance (with a memory of its own) per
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

/** What the kernel calls. */
interface KernelImports {
  /** Only the intake does (assembly/intake/relabel.ts). */
  readonly relabelSeries: (slotsAt: number, count: number) => number;
  /** Before the memory grows by so many pages of 64 KiB. An instance in which this has thrown is corrupt. */
  readonly growing: (pages: number) => void;
  /** Only a program does (assembly/query/program.ts). */
  readonly loadBlock: (read: number, index: number) => number;
}

const NO_IMPORTS: KernelImports = {
  relabelSeries: () => -1,
  growing: () => {},
  loadBlock: () => 0,
};

/** A new instance with an empty memory. `Exports` is the slice of exports that the wrapper uses. */
export function instantiateKernel<Exports>(
  imports: Partial<KernelImports> = {},
): Exports & { readonly memory: WebAssembly.Memory } {
  const host = { ...NO_IMPORTS, ...imports };
  const instance = new WebAssembly.Instance(kernelModule(), { host });
  return instance.exports as unknown as Exports & { readonly memory: WebAssembly.Memory };
}

export const HEAD_SECTION = "head";
export const DISPATCH_SECTION = "head-dispatch";

/** By the name of a head's function: the export that reaches it, and its first argument (tools/join-exports.ts). */
export type Dispatch = Record<string, readonly [dispatcher: number, selector: number]>;

type Dispatchers = Record<number, (selector: number, ...args: unknown[]) => unknown>;

/** Has a method for each function of the heads' module. They are on the prototype, so they cost a tenant nothing. */
export class HeadInstance {
  static #module: WebAssembly.Module | undefined;
  readonly memory: WebAssembly.Memory;
  readonly #dispatchers: Dispatchers;

  private constructor(module: WebAssembly.Module) {
    const { exports } = new WebAssembly.Instance(module, {});
    this.memory = exports["memory"] as WebAssembly.Memory;
    this.#dispatchers = exports as Dispatchers;
  }

  /** With an empty memory. `Exports` is the slice of assembly/head/index.ts that the wrapper uses. */
  static create<Exports>(): Exports & HeadInstance {
    HeadInstance.#module ??= HeadInstance.#load();
    return new HeadInstance(HeadInstance.#module) as Exports & HeadInstance;
  }

  static #load(): WebAssembly.Module {
    const kernel = kernelModule();
    const dispatch = JSON.parse(readCustomSection(kernel, DISPATCH_SECTION).toString()) as Dispatch;
    for (const [name, [dispatcher, selector]] of Object.entries(dispatch)) {
      Object.assign(HeadInstance.prototype, {
        [name](this: HeadInstance, ...args: unknown[]): unknown {
          return this.#dispatchers[dispatcher]?.(selector, ...args);
        },
      });
    }
    return new WebAssembly.Module(readCustomSection(kernel, HEAD_SECTION));
  }
}
