/**
 * Runs once before `npm run test:e2e`. The tests start hundreds of processes, and the bundle that the binary contains starts
 * with a third less CPU than the sources. A test file that is run by itself uses the sources.
 */
import { execFileSync } from "node:child_process";
import { cpSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { bundle } from "../tools/bundle.ts";

const FOLDER = resolve("tmp/bundle");

export async function globalSetup(): Promise<void> {
  execFileSync(process.execPath, ["tools/build-dist.ts"], { stdio: "inherit" });
  rmSync(FOLDER, { recursive: true, force: true });
  await bundle(`${FOLDER}/bin`);
  // The modules look for these relative to themselves.
  cpSync("dist/kernel/kernel.wasm", `${FOLDER}/kernel.wasm`);
  cpSync("dist/ui/explore/bundle", `${FOLDER}/bin/bundle`, { recursive: true });
  process.env["MUNINN_LAUNCHER"] = `${FOLDER}/bin/muninn.js`;
}
