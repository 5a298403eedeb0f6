/** Bundles dist/, the launcher, the workers and all dependencies into one flat set of modules. The entry is muninn.js. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { createRequire, isBuiltin } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Metafile, type Plugin } from "esbuild";

/** What bundled CommonJS packages expect to find. */
const COMMONJS_GLOBALS = `import { createRequire as createBundleRequire } from "node:module";
const require = createBundleRequire(import.meta.url);`;

const require = createRequire(import.meta.url);

/** esbuild follows `require("x")` only where `require` is the global one. */
const bundleRequires: Plugin = {
  name: "bundle-requires",
  setup(plugin) {
    plugin.onLoad({ filter: /\/dist\/.*\.js$/ }, ({ path }) => {
      if (!path.startsWith(join(process.cwd(), "dist/"))) return undefined;
      const text = readFileSync(path, "utf8");
      // The compile to dist/ may have renamed it.
      const [declaration = "", name = "require"] =
        /^const (\w+) = createRequire\(import\.meta\.url\);$/m.exec(text) ?? [];
      const contents = text.replace(declaration, "").replaceAll(`${name}("`, 'require("');
      assert.ok(
        !contents.includes("createRequire("),
        `${path}: write const require = createRequire(import.meta.url)`,
      );
      return { contents };
    });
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
  const files = globSync("dist/**/*.js").flatMap((path) =>
    [...readFileSync(path, "utf8").matchAll(/new URL\("(\.[^"]+\.js)", import\.meta\.url\)/g)].map(
      ([, name = ""]) => {
        assert.equal(dirname(name), ".", `${path}: keep the worker ${name} beside this module`);
        return join(dirname(path), name);
      },
    ),
  );
  return [...new Set(files), join(dirname(require.resolve("piscina")), "worker.js")];
}

export async function bundle(outdir: string): Promise<Metafile> {
  const { metafile } = await build({
    entryPoints: ["bin/muninn.js", ...workerFiles()],
    entryNames: "[name]",
    outdir,
    bundle: true,
    splitting: true,
    format: "esm",
    platform: "node",
    target: "node24",
    // Keeps the names that logs and stack traces show.
    keepNames: true,
    banner: { js: COMMONJS_GLOBALS },
    // Not in the banner, where they would collide with an ES module that declares them itself.
    define: { __dirname: "import.meta.dirname", __filename: "import.meta.filename" },
    // The launcher's branch for a checkout, and a native addon for an option of piscina that we do not set.
    external: ["../src/cli/main.ts", "@napi-rs/nice"],
    plugins: [bundleRequires, keepNamedExports],
    metafile: true,
    logLevel: "warning",
  });
  return metafile;
}
