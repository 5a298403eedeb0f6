/** The previous release, built from the git history with this checkout's packages. */
import { execFile, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { skipUnless } from "../harness/requirements.ts";

export const PREVIOUS = { version: "0.5.0", commit: "175eaeaa" } as const;

const CHECKOUT = join(import.meta.dirname, "../..");
const run = promisify(execFile);

/** For the `skip` option of a test. */
export function unlessHistory(): string | false {
  const { commit } = PREVIOUS;
  const { status } = spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: CHECKOUT });
  return skipUnless(status === 0, `commit ${commit} is not in the git history`);
}

/** Returns the release's folder. It is built once and kept in tmp/, from where Node finds this checkout's packages. */
export async function buildRelease(): Promise<string> {
  const { commit } = PREVIOUS;
  const folder = join(CHECKOUT, "tmp/releases", commit);
  if (existsSync(folder)) return folder;
  await mkdir(dirname(folder), { recursive: true });
  const cwd = await mkdtemp(`${folder}-`);
  try {
    const archive = join(cwd, "release.tar");
    await run("git", ["archive", "--output", archive, commit], { cwd: CHECKOUT });
    await run("tar", ["-xf", archive], { cwd });
    await rm(archive);
    for (const part of ["kernel", "explore", "dist"]) {
      await run(process.execPath, [`tools/build-${part}.ts`], { cwd });
    }
    await rename(cwd, folder).catch((error: unknown) => {
      // Another test file may have built it meanwhile.
      if (!existsSync(folder)) throw error;
    });
  } finally {
    await rm(cwd, { recursive: true, force: true });
  }
  return folder;
}
