/** Where the HTTP port listens with no address set, also after an upgrade. 127.0.0.2 stands for another machine. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { ROOT, shell } from "./harness/installed.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";

/** Starts and stops it. Resolves to the hosts at which it was ready, or to its log if it refused to start. */
async function run(data: string, ...flags: string[]): Promise<string> {
  const port = await freePort();
  const own = [`-data-dir=${data}`, `-server.http-listen-port=${port}`, ...flags];
  const words = [join(ROOT, "bin/muninn.js"), ...own];
  const program = new Program({ name: "muninn", command: process.execPath, arguments: words });
  try {
    const isSettled = (): boolean => program.exit !== undefined || /msg=ready/.test(program.output);
    await pollUntil("the start", 60_000, async () => isSettled() || undefined);
    if (program.exit !== undefined) return `exit ${program.exit.code}: ${program.output}`;
    const hosts = ["localhost", "127.0.0.1", "127.0.0.2"];
    const answers = await Promise.allSettled(
      hosts.map((at) => fetch(`http://${at}:${port}/ready`)),
    );
    return hosts.filter((_, index) => answers[index]?.status === "fulfilled").join(" ");
  } finally {
    await program.stop();
  }
}

const LOOPBACK = "localhost 127.0.0.1";
const OPEN = `${LOOPBACK} 127.0.0.2`;

test("an upgrade from 0.4.0 is refused with lines that work, and a new installation is not", async () => {
  await using old = await temporaryFolder("listen-old");
  await using fresh = await temporaryFolder("listen-fresh");
  await shell(old.path, "tar", "-xzf", join(import.meta.dirname, "upgrade/875eef48.tar.gz"));
  const files = (): Promise<string> => shell(old.path, "find", "-printf", "%p %s %T@\n");
  const before = await files();
  const refusal = await run(old.path);
  assert.match(refusal, /^exit 1: .*listen-address-needed/s);
  assert.equal(await files(), before);

  const [open = "", closed = ""] = refusal.match(/-server\.http-listen-address=\S+/g) ?? [];
  assert.equal(await run(old.path, open), OPEN);
  assert.equal(await run(old.path, closed), LOOPBACK);

  assert.equal(await run(fresh.path), LOOPBACK);
  assert.equal(await run(fresh.path), LOOPBACK);
});
