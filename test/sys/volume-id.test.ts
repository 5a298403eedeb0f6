import assert from "node:assert/strict";
import { mkdtemp, readFile, rename, rm, stat, utimes, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { test } from "node:test";
import type { VolumeFiles } from "../../src/base/file-system.ts";
import { volumeId } from "../../src/sys/volume-id.ts";

/** Repeats the write until the kernel's coarse clock has moved on. */
async function rewrite(path: string): Promise<void> {
  const changedNs = async (): Promise<bigint> => (await stat(path, { bigint: true })).ctimeNs;
  const [beforeNs, bytes] = [await changedNs(), await readFile(path)];
  while ((await changedNs()) === beforeNs) await writeFile(path, bytes);
}

const CHANGES: Record<string, [isSame: boolean, (paths: VolumeFiles) => Promise<void>]> = {
  "the process's own writes": [true, ({ changingFile }) => rewrite(changingFile)],
  "a copy over all files (cp -R)": [false, ({ constantFile }) => rewrite(constantFile)],
  "a replacement of what differs (rsync -a)": [
    false,
    async ({ changingFile }) => {
      await writeFile(`${changingFile}.new`, "1");
      await rename(`${changingFile}.new`, changingFile);
    },
  ],
  "an overwrite of what differs (rsync -a --inplace)": [
    false,
    ({ changingFile }) => utimes(changingFile, 1, 1),
  ],
};

for (const [change, [isSame, apply]] of Object.entries(CHANGES)) {
  const skip = process.platform !== "linux";
  test(`a volume ID ${isSame ? "survives" : "changes with"} ${change}`, { skip }, async (t) => {
    const directory = await mkdtemp(`${tmpdir()}/volume-`);
    t.after(() => rm(directory, { recursive: true }));
    const paths = { directory, constantFile: `${directory}/a`, changingFile: `${directory}/b` };
    await writeFile(paths.constantFile, "1");
    await writeFile(paths.changingFile, "2");
    const before = await volumeId(paths);
    assert.notEqual(before, undefined);
    await apply(paths);
    assert.equal((await volumeId(paths)) === before, isSame);
  });
}
