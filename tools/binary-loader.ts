/**
 * The first script of every thread of the binary. A single executable application can run one CommonJS script; this one makes
 * the embedded ES modules importable as if they lay in folders below the executable. Nothing is unpacked, so the binary
 * runs on a read-only file system and no cleaner of temporary files can take a worker's code away.
 */
import { createRequire, registerHooks, syncBuiltinESMExports } from "node:module";
import { basename, dirname, join } from "node:path";
import { getAsset } from "node:sea";
import { pathToFileURL } from "node:url";
import threads, { type WorkerOptions } from "node:worker_threads";

const MODULES = join(process.execPath, "dist/modules");
const ROOT_URL = `${pathToFileURL(process.execPath).href}/`;

/** Set by `EmbeddedWorker` in front of this script. */
declare const WORKER_ENTRY: string | undefined;

const entry = typeof WORKER_ENTRY === "string" ? `dist/modules/${WORKER_ENTRY}` : "bin/muninn.js";

registerHooks({
  resolve(specifier, context, next) {
    const url = /^(?:\.\.?\/|file:)/.test(specifier)
      ? new URL(specifier, context.parentURL).href
      : "";
    return url.startsWith(ROOT_URL) ? { url, shortCircuit: true } : next(specifier, context);
  },
  load(url, context, next) {
    if (!url.startsWith(ROOT_URL)) return next(url, context);
    // The embedded script cannot import() a file itself; a module that it requires can.
    const source = url.endsWith("/start.js")
      ? `import("./${entry}");`
      : getAsset(basename(url), "utf8");
    return { format: "module", source, shortCircuit: true };
  },
});

/** Hooks are per thread, so a worker with an embedded file starts with this script. */
class EmbeddedWorker extends threads.Worker {
  constructor(file: string | URL, options: WorkerOptions = {}) {
    const isEmbedded = typeof file === "string" && dirname(file) === MODULES;
    super(
      isEmbedded
        ? `const WORKER_ENTRY = ${JSON.stringify(basename(file))};${getAsset("loader.cjs", "utf8")}`
        : file,
      isEmbedded ? { ...options, eval: true } : options,
    );
  }
}
Object.assign(threads, { Worker: EmbeddedWorker });
syncBuiltinESMExports();

createRequire(ROOT_URL)("./start.js");
