import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { lockDataDirectory } from "../../src/sys/data-dir-lock.ts";

const MODULE = new URL("../../src/sys/data-dir-lock.ts", import.meta.url).href;

async function inFolder(run: (folder: string) => Promise<void>): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), "muninn-lock-"));
  try {
    await run(folder);
  } finally {
    await rm(folder, { recursive: true });
  }
}

async function deadPid(): Promise<number> {
  const child = spawn(process.execPath, ["--version"], { stdio: "ignore" });
  await once(child, "exit");
  return child.pid as number;
}

const lockOf = (pid: number, birth: string): string =>
  JSON.stringify({ pid, birth, token: "theirs" });

test("a second lock is refused with the process id, and given after a release", async () => {
  await inFolder(async (folder) => {
    const data = join(folder, "made/here");
    const lock = await lockDataDirectory(data);
    await assert.rejects(lockDataDirectory(data), (error: unknown) => {
      assert.ok(error instanceof OpError);
      assert.equal(error.code, "data-dir-locked");
      assert.match(error.message, new RegExp(`in use by process ${process.pid} `));
      return true;
    });
    assert.deepEqual(await readdir(data), ["~muninn.lock"]);
    await lock.release();
    assert.deepEqual(await readdir(data), []);
    await (await lockDataDirectory(data)).release();
  });
});

test("a lock of a dead process is taken over", async () => {
  await inFolder(async (folder) => {
    await writeFile(join(folder, "~muninn.lock"), lockOf(await deadPid(), ""));
    const lock = await lockDataDirectory(folder);
    const { pid } = JSON.parse(await readFile(join(folder, "~muninn.lock"), "utf8"));
    assert.equal(pid, process.pid);
    assert.deepEqual(await readdir(folder), ["~muninn.lock"]);
    await lock.release();
  });
});

test("a lock of an earlier process with an id that lives again is taken over", async (t) => {
  if (process.platform !== "linux") return t.skip("start times of processes need Linux' /proc");
  await inFolder(async (folder) => {
    await writeFile(join(folder, "~muninn.lock"), lockOf(process.pid, "another-boot 1"));
    await (await lockDataDirectory(folder)).release();
  });
});

test("a lock of a living process of which nothing more is known is respected", async () => {
  await inFolder(async (folder) => {
    await writeFile(join(folder, "~muninn.lock"), lockOf(process.ppid, ""));
    await assert.rejects(lockDataDirectory(folder), { code: "data-dir-locked" });
  });
});

test("a lock file that is none is taken over", async () => {
  for (const text of ["", "{", "12", '{"pid":"1"}', "null"]) {
    await inFolder(async (folder) => {
      await writeFile(join(folder, "~muninn.lock"), text);
      await (await lockDataDirectory(folder)).release();
    });
  }
});

test("a takeover that died half-way does not bar the next one", async () => {
  await inFolder(async (folder) => {
    const dead = await deadPid();
    await writeFile(join(folder, "~muninn.lock"), lockOf(dead, ""));
    await writeFile(join(folder, "~muninn.lock.takeover"), lockOf(dead, ""));
    await (await lockDataDirectory(folder)).release();
    assert.deepEqual(await readdir(folder), []);
  });
});

test("of many that find a stale lock exactly one gets it [slow]", async () => {
  for (let round = 0; round < 20; round++) {
    await inFolder(async (folder) => {
      await writeFile(join(folder, "~muninn.lock"), lockOf(999_999_999, ""));
      const attempts = await Promise.allSettled(
        Array.from({ length: 8 }, async () => await lockDataDirectory(folder)),
      );
      const won = attempts.filter(({ status }) => status === "fulfilled");
      assert.equal(won.length, 1);
      for (const attempt of attempts) {
        if (attempt.status === "rejected") assert.equal(attempt.reason.code, "data-dir-locked");
      }
    });
  }
});

test("a release leaves a lock that is somebody else's", async () => {
  await inFolder(async (folder) => {
    const lock = await lockDataDirectory(folder);
    await writeFile(join(folder, "~muninn.lock"), lockOf(1, ""));
    await lock.release();
    assert.deepEqual(await readdir(folder), ["~muninn.lock"]);
  });
});

/** A process that locks the folder, says how that went, and keeps the lock until it is killed. */
async function otherProcess(folder: string): Promise<{ child: ChildProcess; said: string }> {
  const program = `
    const { lockDataDirectory } = await import(${JSON.stringify(MODULE)});
    globalThis.lock = await lockDataDirectory(process.argv[1]).catch((error) => error);
    process.stdout.write(lock.code ?? "locked");
    if (lock.code === undefined) process.stdin.resume();`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", program, folder]);
  return { child, said: String(await once(child.stdout, "data")) };
}

test("a frozen holder keeps its lock whatever its process id means here, and loses it by kill -9", async () => {
  await inFolder(async (folder) => {
    const { child, said } = await otherProcess(folder);
    try {
      assert.equal(said, "locked");
      child.kill("SIGSTOP");
      const path = join(folder, "~muninn.lock");
      const holder = JSON.parse(await readFile(path, "utf8"));
      await writeFile(path, JSON.stringify({ ...holder, pid: 999_999_999 }));
      await assert.rejects(lockDataDirectory(folder), { code: "data-dir-locked" });
    } finally {
      child.kill("SIGKILL");
      await once(child, "exit");
    }
    await (await lockDataDirectory(folder)).release();
    assert.deepEqual(await readdir(folder), []);
  });
});

test("a second attempt of the holder itself, by another path, does not drop the kernel lock", async () => {
  await inFolder(async (folder) => {
    const lock = await lockDataDirectory(join(folder, "data"));
    await symlink("data", join(folder, "alias"));
    await assert.rejects(lockDataDirectory(join(folder, "alias")), { code: "data-dir-locked" });
    const { child, said } = await otherProcess(join(folder, "data"));
    child.kill("SIGKILL");
    assert.equal(said, "data-dir-locked");
    await lock.release();
  });
});

test("of several processes that find a stale lock exactly one gets it", async () => {
  await inFolder(async (folder) => {
    const stale = { pid: process.pid, birth: "", token: "theirs", hasKernelLock: true };
    await writeFile(join(folder, "~muninn.lock"), JSON.stringify(stale));
    const all = await Promise.all([1, 2, 3].map(() => otherProcess(folder)));
    for (const { child } of all) child.kill("SIGKILL");
    assert.deepEqual(all.map(({ said }) => said).sort(), [
      "data-dir-locked",
      "data-dir-locked",
      "locked",
    ]);
  });
});
