#!/usr/bin/env node
// Starts Muninn from the bundle in dist/, or from src/ if that has changed since the build. An old Node must get as far as its refusal.
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

// An import of fs would also load its streams and promises, which `--version` does not need.
const load = createRequire(import.meta.url);
const { closeSync, existsSync, openSync, readdirSync, readFileSync, statSync } = load("fs");

const NODE_MAJOR_MIN = 26;
const root = dirname(dirname(fileURLToPath(import.meta.url)));
const MODULES = join(root, "dist", "modules");
const KEEP_OPEN_AFTER_MS = 1000;
const SMALL_MEMORY_BYTES = 2 ** 30;
/** Below this, V8's own limit of the young generation is small enough. */
const LARGE_MEMORY_BYTES = 2 ** 32;
/** Just below the most that glibc adapts to. */
const REUSED_BUFFER_BYTES_MAX = 31 * 2 ** 20;
/** Once a V8 flag has changed, Node cannot use the code cache of its own modules. So a server loads these first. */
const SERVER_BUILTINS =
  "assert child_process crypto dgram dns fs/promises http http2 https perf_hooks stream tls worker_threads zlib".split(
    " ",
  );
const OWN_MODULES = [
  { folder: pathToFileURL(join(root, "src/")).href, extension: ".ts", format: "module-typescript" },
  { folder: pathToFileURL(join(root, "dist/")).href, extension: ".js", format: "module" },
];

const ignore = () => undefined;
/**
 * For a server SIGHUP means "reload", also before it can. A tool ends with its terminal. Node undoes what `nohup` does to the
 * signal, but its redirection of the output shows.
 */
const survivesHangUp = process.argv[2] !== "tool" || ![1, 2].some(load("tty").isatty);
if (survivesHangUp) process.on("SIGHUP", ignore);
// Node would open its debugger's port for the first, and end for the second.
if (process.platform !== "win32") process.on("SIGUSR1", ignore).on("SIGUSR2", ignore);

if (Number(process.versions.node.split(".")[0]) >= NODE_MAJOR_MIN) {
  start().catch(fail);
} else {
  fail(new Error(`muninn needs Node ${NODE_MAJOR_MIN} or newer, and this is ${process.version}`));
}

/**
 * With the compile cache (in the temporary folder) a restart spends no time on types and parsing. Worker threads use it only
 * if the environment names its folder.
 * The heap grows in larger steps: what the program holds is in kernel memories, the JavaScript heap is small, and V8
 * would mark it anew for every query that brings some megabytes of chunks (a fifth of a large query's CPU).
 */
async function start() {
  const settings = memorySettings();
  if (settings !== undefined && !needsDescriptors()) restartWith(settings);
  const { enableCompileCache, getCompileCacheDir, registerHooks } = await import("module");
  const { setFlagsFromString } = await import("v8");
  enableCompileCache();
  const directory = getCompileCacheDir();
  if (directory !== undefined) process.env.NODE_COMPILE_CACHE = dirname(directory);
  if (memoryBytes() >= SMALL_MEMORY_BYTES) {
    if (isServer()) await Promise.all(SERVER_BUILTINS.map((name) => import(`node:${name}`)));
    setFlagsFromString("--heap-growing-percent=400");
    reuseLargeBuffers();
  }
  registerHooks({ resolve: resolveOwnModule });
  if (hasNewerSources()) return await import("../src/cli/main.ts");
  // The binary has no such folder.
  if (existsSync(MODULES)) registerHooks({ load: keepModulesOpen() });
  await import("../dist/modules/main.js");
}

function isServer() {
  return !/^(tool|--?version)$/.test(process.argv[2]);
}

function memoryBytes() {
  const limitBytes = process.constrainedMemory() || Infinity;
  return Math.min(limitBytes, load("os").totalmem());
}

/**
 * glibc maps a large buffer anew each time, until it has seen one of that size freed; it then keeps twice as much for reuse.
 * Page faults were 40 % of the CPU of a query that reads megabytes of chunks. This buffer is never touched.
 */
function reuseLargeBuffers() {
  Buffer.allocUnsafeSlow(REUSED_BUFFER_BYTES_MAX).buffer.transfer(0);
}

/** The environment that keeps a server small after queries. Undefined: it is not needed, or is set. */
function memorySettings() {
  if (process.platform !== "linux" || !isServer()) return undefined;
  if (process.env.MALLOC_ARENA_MAX !== undefined) return undefined;
  // With these glibc returns what queries have freed, for a fifth more of their CPU.
  if (memoryBytes() < SMALL_MEMORY_BYTES) {
    return { MALLOC_ARENA_MAX: "2", MALLOC_MMAP_THRESHOLD_: "131072" };
  }
  // Each arena keeps what its largest query has freed, where the other threads cannot use it.
  if (memoryBytes() < LARGE_MEMORY_BYTES) return { MALLOC_ARENA_MAX: "1" };
  // V8 would let the young generation grow to 128 MB. An operator's own option comes later, and wins.
  const options = "--max-semi-space-size=16 " + (process.env.NODE_OPTIONS || "");
  return { MALLOC_ARENA_MAX: "1", NODE_OPTIONS: options.trim() };
}

/** A restart closes all but the standard streams, and so a parent's channel and the pipe of `-config.file=<(…)`. */
function needsDescriptors() {
  return process.connected || process.argv.some((word) => /\/(dev|proc\/self)\/fd\//.test(word));
}

/** glibc and V8 read them only when a program starts. The process keeps its ID. */
function restartWith(settings) {
  const before = load("node:sea").isSea() ? [] : process.execArgv.concat(process.argv[1]);
  const words = [process.execPath].concat(before, process.argv.slice(2));
  const options = settings.NODE_OPTIONS && { NODE_OPTIONS: settings.NODE_OPTIONS };
  process.execve(process.execPath, words, { ...settings, ...process.env, ...options });
}

/**
 * An upgrade or a build deletes the bundle's files, and a running server may first need one of them days later. So those that
 * its start has not loaded are opened, and stay readable. Returns the hook that reads them.
 */
function keepModulesOpen() {
  const loaded = new Set();
  const opened = new Map();
  const openOthers = () => {
    try {
      for (const name of readdirSync(MODULES)) {
        const url = pathToFileURL(join(MODULES, name)).href;
        if (name.endsWith(".js") && !loaded.has(url))
          opened.set(url, openSync(join(MODULES, name)));
      }
    } catch {
      // Too late, or out of descriptors: the others are read by name.
    }
  };
  setTimeout(openOthers, KEEP_OPEN_AFTER_MS).unref();
  return (url, context, next) => {
    loaded.add(url);
    const descriptor = opened.get(url);
    if (descriptor === undefined) return next(url, context);
    opened.delete(url);
    const source = readFileSync(descriptor);
    closeSync(descriptor);
    return { format: "module", source, shortCircuit: true };
  };
}

/** A package has no src/. A new file needs no check: it counts only once another one imports it. */
function hasNewerSources() {
  if (!existsSync(join(root, "src", "cli", "main.ts"))) return false;
  try {
    const built = JSON.parse(readFileSync(join(root, "dist", "sources.json"), "utf8"));
    return built.some(([path, size, mtimeMs]) => {
      const now = statSync(`${root}/${path}`);
      return now.size !== size || now.mtimeMs !== mtimeMs;
    });
  } catch {
    return true;
  }
}

/** Our modules name each other by their exact paths. Node would look at the disk for each of thousands of imports. */
function resolveOwnModule(specifier, context, next) {
  const parent = context.parentURL || "";
  const own = OWN_MODULES.find(({ folder }) => parent.startsWith(folder));
  if (own === undefined || !specifier.startsWith(".") || !specifier.endsWith(own.extension)) {
    return next(specifier, context);
  }
  return { url: new URL(specifier, parent).href, format: own.format, shortCircuit: true };
}

function fail(error) {
  process.stderr.write((error.message || String(error)) + "\n");
  process.exitCode = 1;
}
