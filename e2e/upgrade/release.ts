/** Release 06bb0de, built from the git history with this checkout's packages. */
import { execFile, spawnSync } from "node:child_process";
import { symlink } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { type TemporaryFolder, temporaryFolder } from "../harness/folder.ts";
import { skipUnless } from "../harness/requirements.ts";

const RELEASE = "06bb0de";
const CHECKOUT = join(import.meta.dirname, "../..");
const run = promisify(execFile);

/** For the `skip` option of a test. */
export function unlessHistory(): string | false {
  const { status } = spawnSync("git", ["cat-file", "-e", `${RELEASE}^{commit}`], { cwd: CHECKOUT });
  return skipUnless(status === 0, `commit ${RELEASE} is not in the git history`);
}

export async function buildRelease(): Promise<TemporaryFolder> {
  const folder = await temporaryFolder("release");
  const cwd = folder.path;
  const archive = join(cwd, "release.tar");
  await run("git", ["archive", "--output", archive, RELEASE], { cwd: CHECKOUT });
  await run("tar", ["-xf", archive], { cwd });
  await symlink(join(CHECKOUT, "node_modules"), join(cwd, "node_modules"));
  for (const tool of ["tools/build-kernel.ts", "tools/build-explore.ts"]) {
    await run(process.execPath, [tool], { cwd });
  }
  return folder;
}
