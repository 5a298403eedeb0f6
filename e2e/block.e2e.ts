/** Blocks between Prometheus and Muninn: each reads what the other wrote, to the last sample. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { temporaryFolder } from "./harness/folder.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const ROOT = join(import.meta.dirname, "..");
const START_S = 1_765_994_400;

/** Standard output; fails with the program. Dumps are longer than what the harness keeps of a program's output. */
async function run(command: string, ...words: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(command, words, { maxBuffer: 1 << 28 });
  return stdout;
}

async function muninn(...words: readonly string[]): Promise<string> {
  return await run(process.execPath, join(ROOT, "bin/muninn.js"), "tool", "block", ...words);
}

/** Series of several chunks, with empty, quoted and non-ASCII values. */
function openMetrics(): string {
  const lines = ["# TYPE requests gauge"];
  for (let series = 0; series < 40; series++) {
    const labels = `id="${series}",path="/a\\"b\\\\c${series % 3}",place="${["", "Zürich", "東京", "🦅"][series % 4]}"`;
    for (let i = 0; i < 300; i++) {
      const value = series % 5 === 0 ? series : (i * series) / 7;
      lines.push(`requests{${labels}} ${i % 50 === 7 ? "NaN" : value} ${START_S + i * 15}`);
    }
  }
  return `${[...lines, "# EOF"].join("\n")}\n`;
}

test("blocks of promtool are read, and blocks of ours are read by promtool", {
  skip: unlessInstalled("promtool"),
}, async () => {
  await using folder = await temporaryFolder("block");
  const [theirs, ours] = ["theirs", "ours"].map((name) => join(folder.path, name)) as [
    string,
    string,
  ];
  const input = join(folder.path, "samples.txt");
  await writeFile(input, openMetrics());
  await run("promtool", "tsdb", "create-blocks-from", "openmetrics", input, theirs);
  // promtool looks for a log even where it only reads blocks.
  for (const database of [theirs, ours]) await mkdir(join(database, "wal"), { recursive: true });

  const blocks = (await readdir(theirs)).filter((name) => name !== "wal");
  assert.ok(blocks.length > 0);
  const expected = (await run("promtool", "tsdb", "dump", theirs)).trim().split("\n").sort();
  assert.equal(expected.length, 40 * 300);
  const dumps: string[] = [];
  for (const block of blocks) {
    dumps.push((await muninn("dump", join(theirs, block))).trim());
    assert.match(await muninn("inspect", join(theirs, block)), /^made by +Prometheus$/m);
    await muninn("rewrite", join(theirs, block), ours);
  }
  assert.deepEqual(dumps.join("\n").split("\n").sort(), expected);

  const dumped = (await run("promtool", "tsdb", "dump", ours)).trim().split("\n").sort();
  assert.deepEqual(dumped, expected);
  const list = await run("promtool", "tsdb", "list", ours);
  for (const block of blocks) {
    assert.match(list, new RegExp(`^${block} `, "m"));
    assert.match(await run("promtool", "tsdb", "analyze", ours, block), /^Total Series: 40$/m);
  }
});
