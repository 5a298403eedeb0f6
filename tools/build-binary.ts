/**
 * Builds build/muninn, a Node single executable application, from dist/ (docs/start/install.md).
 * tools/binary-loader.ts serves the bundled modules from inside the executable.
 */
import { execFileSync } from "node:child_process";
import {
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { build } from "esbuild";

const WORK = "build/parts";
const TARGET = "build/muninn";

if (process.platform !== "linux") {
  console.error(
    "the binary is built on and for Linux only; elsewhere install the package (docs/start/install.md)",
  );
  process.exit(1);
}

rmSync(WORK, { recursive: true, force: true });
mkdirSync(WORK, { recursive: true });
await build({
  entryPoints: ["tools/binary-loader.ts"],
  outfile: `${WORK}/loader.cjs`,
  format: "cjs",
  platform: "node",
  logLevel: "warning",
});

const assets = [
  `${WORK}/loader.cjs`,
  "bin/muninn.js",
  ...globSync(["dist/kernel.wasm", "dist/modules/*.js", "dist/modules/bundle/*"]),
];
writeFileSync(
  `${WORK}/sea.json`,
  JSON.stringify({
    main: `${WORK}/loader.cjs`,
    output: `${WORK}/muninn`,
    disableExperimentalSEAWarning: true,
    assets: Object.fromEntries(assets.map((path) => [basename(path), path])),
  }),
);
execFileSync(process.execPath, [`--build-sea=${WORK}/sea.json`]);
renameSync(`${WORK}/muninn`, TARGET);
writeFileSync(
  `${TARGET}-licenses.txt`,
  [readFileSync("LICENSE", "utf8"), nodeLicense(), readFileSync("dist/licenses.txt", "utf8")].join(
    "\n\n---\n\n",
  ),
);
rmSync(WORK, { recursive: true });
console.log(`built ${TARGET}`);

/** Node's archives and images have the text beside `bin`; other installations leave it out. */
function nodeLicense(): string {
  const file = join(process.execPath, "../../LICENSE");
  const address = `https://github.com/nodejs/node/blob/${process.version}/LICENSE`;
  if (existsSync(file)) return `Node.js\n\n${readFileSync(file, "utf8")}`;
  console.warn(
    `${file} is missing: before you distribute the binary, add ${address} to its licenses`,
  );
  return `Node.js\n\nsee ${address}`;
}
