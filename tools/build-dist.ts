/**
 * Bundles src/ and its dependencies into dist/, which every form of Muninn runs (decision 20). A checkout runs it only while
 * the files listed in dist/sources.json are unchanged (bin/muninn.js).
 */
import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  globSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { isBuiltin } from "node:module";
import { basename, dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { kernelModule } from "../src/kernel/host/module.ts";
import { BUILD } from "../src/sys/build.ts";
import { licenses } from "./licenses.ts";

const MODULES = "dist/modules";
const CHART_FILES = "deploy/helm/muninn/files";
/** How a module names the file of a worker thread. */
const WORKER_URL = /new URL\("(\.[^"]+)\.ts", import\.meta\.url\)/g;

/** What bundled CommonJS packages expect to find. */
const COMMONJS_GLOBALS = `import { createRequire as createBundleRequire } from "node:module";
const require = createBundleRequire(import.meta.url);`;

const ownModules: Plugin = {
  name: "own-modules",
  setup(plugin) {
    plugin.onLoad({ filter: /\.ts$/ }, ({ path }) => ({
      loader: "ts",
      contents: readFileSync(path, "utf8")
        .replaceAll(WORKER_URL, 'new URL("$1.js", import.meta.url)')
        // esbuild follows `require("x")` only where `require` is the global one.
        .replace(/^const require = createRequire\(import\.meta\.url\);$/m, ""),
    }));
  },
};

/** Split off by esbuild, a CommonJS package has only a default export. This gives `import()` the names that Node gives it. */
const keepNamedExports: Plugin = {
  name: "keep-named-exports",
  setup(plugin) {
    plugin.onResolve({ filter: /^[^.]/ }, async ({ kind, path, resolveDir }) => {
      if (kind !== "dynamic-import" || isBuiltin(path)) return undefined;
      const found = await plugin.resolve(path, { kind: "import-statement", resolveDir });
      if (found.external || found.errors.length > 0) return undefined;
      const isModule = /^export[ {]/m.test(readFileSync(found.path, "utf8"));
      return isModule ? undefined : { path: found.path, namespace: "named" };
    });
    plugin.onLoad({ filter: /./, namespace: "named" }, async ({ path }) => {
      const names = Object.keys(await import(pathToFileURL(path).href)).filter((name) =>
        /^\w+$/.test(name),
      );
      return {
        contents: `export { ${names.join()} } from ${JSON.stringify(path)};`,
        resolveDir: ".",
      };
    });
  },
};

/** Files that are started by URL and not imported. In the bundle all of them lie side by side. */
function workerFiles(): string[] {
  const files = globSync("src/**/*.ts").flatMap((path) =>
    [...readFileSync(path, "utf8").matchAll(WORKER_URL)].map(([, name = ""]) => {
      assert.equal(dirname(name), ".", `${path}: keep the worker ${name} beside this module`);
      return join(dirname(path), `${name}.ts`);
    }),
  );
  return [...new Set(files)];
}

// Before the build reads them, so that an edit meanwhile makes it stale.
const sources = globSync(["src/**/*", "package.json", "package-lock.json"]).flatMap((path) => {
  const stats = statSync(path);
  return stats.isFile() ? [[path, stats.size, stats.mtimeMs]] : [];
});
// Throws if the kernel is older than its sources, which the bundle cannot notice.
kernelModule();

rmSync("dist", { recursive: true, force: true });
const { metafile } = await build({
  entryPoints: ["src/cli/main.ts", ...workerFiles()],
  entryNames: "[name]",
  outdir: MODULES,
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  target: "node26",
  sourcemap: true,
  sourcesContent: false,
  legalComments: "none",
  banner: { js: COMMONJS_GLOBALS },
  define: {
    BUILT_REVISION: JSON.stringify(BUILD.revision),
    // Not in the banner, where they would collide with an ES module that declares them itself.
    __dirname: "import.meta.dirname",
    __filename: "import.meta.filename",
  },
  plugins: [ownModules, keepNamedExports],
  metafile: true,
  logLevel: "warning",
});
// The modules look for these relative to themselves.
cpSync("src/kernel/kernel.wasm", "dist/kernel.wasm");
for (const path of globSync("src/ui/explore/bundle/explore.*")) {
  cpSync(path, `${MODULES}/bundle/${basename(path)}`);
}
writeFileSync(
  "dist/licenses.txt",
  [
    licenses(Object.keys(metafile.inputs).filter((path) => !path.startsWith("named:"))),
    readFileSync("src/ui/explore/bundle/licenses.txt", "utf8"),
  ].join("\n\n---\n\n"),
);
// The image is built without deploy/.
if (existsSync(CHART_FILES)) writeFileSync(`${CHART_FILES}/revision`, `${BUILD.revision}\n`);
writeFileSync("dist/sources.json", JSON.stringify(sources));
