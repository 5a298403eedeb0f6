/**
 * Bundles src/ui/explore/client for browsers, into src/ui/explore/bundle (half a second). Each file is written beside and
 * renamed, so that a running test never reads half a file.
 */
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { build } from "esbuild";
import { licenses } from "./licenses.ts";

const folder = "src/ui/explore/bundle";
const { outputFiles, metafile } = await build({
  entryPoints: [
    { in: "src/ui/explore/client/main.ts", out: "explore" },
    { in: "src/ui/explore/client/explore.css", out: "explore" },
  ],
  outdir: folder,
  write: false,
  metafile: true,
  bundle: true,
  minify: true,
  format: "iife",
  target: "es2023",
  tsconfig: "src/ui/explore/client/tsconfig.json",
  logLevel: "warning",
});
mkdirSync(folder, { recursive: true });
for (const { path, contents } of outputFiles) put(basename(path), contents);
put("licenses.txt", licenses(Object.keys(metafile.inputs)));

function put(name: string, contents: Uint8Array | string): void {
  const temporary = join(folder, `${process.pid}.${name}`);
  writeFileSync(temporary, contents);
  renameSync(temporary, join(folder, name));
}
