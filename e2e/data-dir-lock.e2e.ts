/** Two containers on one volume: each process has PID, network and mount namespaces of its own, and is process 1 in them. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";
import { unlessInstalled, unlessNamespaces } from "./harness/requirements.ts";

const LAUNCHER = join(import.meta.dirname, "../bin/muninn.js");
const skip = unlessInstalled("unshare") || unlessNamespaces();

/** Resolves when Muninn is ready or has ended. A kill of `unshare` is a kill -9 of Muninn. */
async function container(volume: string): Promise<Program> {
  const program = new Program({
    name: "muninn in namespaces",
    command: "unshare",
    arguments: [
      "--pid",
      "--net",
      "--mount-proc",
      "--kill-child",
      process.execPath,
      LAUNCHER,
      `-data-dir=${volume}`,
    ],
  });
  await pollUntil(
    "a start or a refusal",
    120_000,
    () => program.exit ?? (/msg=ready/.exec(program.output) || undefined),
  );
  return program;
}

test("a second container on the volume is refused, and starts after the first is killed", {
  skip,
}, async (t) => {
  await using volume = await temporaryFolder("lock");
  const started: Program[] = [];
  t.after(() => Promise.all(started.map((program) => program.stop("SIGKILL"))));
  const start = async (): Promise<Program> => {
    started.push(await container(volume.path));
    return started.at(-1) as Program;
  };

  const first = await start();
  assert.match(first.output, /pid=1\b.*msg=ready/s);
  const second = await start();
  assert.equal(second.exit?.code, 1, second.output);
  assert.match(second.output, /data-dir-locked.*is in use by process 1 on host /);

  await first.stop("SIGKILL");
  const third = await start();
  assert.equal(third.exit, undefined, third.output);
  const fourth = await start();
  assert.equal(fourth.exit?.code, 1, "the lock that was taken over holds too");
  await third.stop("SIGKILL");
});
