/*
 * npm's `prepare` step. `npm pack` and `npm install --global .` run it in a fresh clone without installing anything first,
 * so the build's tools may be missing.
 */
import { execSync } from "node:child_process";
import { existsSync } from "node:fs";

// Standard output belongs to the npm command that runs this: `npm pack` prints the file's name there.
const options = { stdio: ["ignore", 2, 2] };

if (!existsSync("node_modules")) {
  // npm has linked its temporary clone into the global folder by now, and will delete it.
  if (process.env._PACOTE_NO_PREPARE_ && process.env.npm_config_global === "true") {
    console.error(
      "npm cannot build a git URL for a global install: clone it and run `npm install -g .` there",
    );
    process.exit(1);
  }
  // The outer command's settings are inherited, and must not make this one global.
  execSync(
    "npm ci --global=false --location=project --prefix=. --dry-run=false --include=dev --ignore-scripts",
    options,
  );
}
execSync("npm run build", options);
