import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const MODULE = new URL("../../src/sys/compile-cache.ts", import.meta.url).href;

/** Files that a program leaves in its compile cache if it is killed after this. */
async function filesAfterKill(folder: string, run: string): Promise<number> {
  const program = `
    const { saveCompiledModules } = await import(${JSON.stringify(MODULE)});
    ${run}
    console.log("done");
    setInterval(() => undefined, 1000);`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program], {
    env: { ...process.env, NODE_COMPILE_CACHE: folder },
    stdio: ["ignore", "pipe", "inherit"],
  });
  await once(child.stdout, "data");
  child.kill("SIGKILL");
  await once(child, "close");
  const found = await readdir(folder, { recursive: true, withFileTypes: true });
  return found.filter((one) => one.isFile()).length;
}

test("what was compiled is on disk when the program is killed", async () => {
  const folder = await mkdtemp(join(tmpdir(), "muninn-compile-cache-"));
  try {
    assert.equal(await filesAfterKill(folder, ""), 0);
    assert.ok((await filesAfterKill(folder, "saveCompiledModules();")) > 0);
  } finally {
    await rm(folder, { recursive: true });
  }
});
