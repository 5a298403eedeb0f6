/** The program as a shell sees it: streams, status, and the launcher under a Node that is too old. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";

const root = join(import.meta.dirname, "../..");
const launcher = join(root, "bin/muninn.js");

/** Makes this Node say that it is another version: what the launcher looks at. */
const asOldNode = [
  "--import",
  'data:text/javascript,Object.defineProperty(process,"versions",{value:{...process.versions,node:"24.21.0"}})',
];

interface Ended {
  readonly code: number | null;
  readonly signal: string | null;
  readonly out: string;
  readonly err: string;
}

function start(...words: readonly string[]): ChildProcess {
  return spawn(process.execPath, words, { stdio: ["ignore", "pipe", "pipe"] });
}

async function ended(child: ChildProcess): Promise<Ended> {
  assert.ok(child.stdout !== null && child.stderr !== null);
  const [out, err, [code, signal]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "exit"),
  ]);
  return { code, signal, out, err };
}

/** A copy of the launcher beside a program of the test's own. */
function installation(context: TestContext, program: string): string {
  const folder = mkdtempSync(join(tmpdir(), "muninn-launcher-"));
  context.after(() => rmSync(folder, { recursive: true }));
  for (const name of ["bin", "src/cli"]) {
    mkdirSync(join(folder, name), { recursive: true });
  }
  cpSync(launcher, join(folder, "bin/muninn.js"));
  writeFileSync(join(folder, "package.json"), '{"type":"module"}');
  writeFileSync(join(folder, "src/cli/main.ts"), program);
  return join(folder, "bin/muninn.js");
}

test("-version and -help go to standard output, status 0 [slow]", async () => {
  const version = await ended(start(launcher, "-version"));
  assert.equal(version.code, 0, version.err);
  assert.match(version.out, /^muninn, version \d+\.\d+\.\d+/);
  const help = await ended(start(launcher, "-help"));
  assert.equal(help.code, 0, help.err);
  assert.match(help.out, /-server\.http-listen-port int/);
});

test("mistakes go to standard error, status 1, nothing else [slow]", async () => {
  const { code, out, err } = await ended(start(launcher, "-no-such-flag=1", "word"));
  assert.equal(code, 1);
  assert.equal(out, "");
  assert.equal(
    err,
    "command line: -no-such-flag: unknown flag\ncommand line: unexpected argument after -no-such-flag (all options are flags)\n",
  );
});

test("a word before the flags is a command; an unknown one is told the known ones [slow]", async () => {
  const help = await ended(start(launcher, "tool"));
  assert.equal(help.code, 0, help.err);
  assert.match(help.out, /^Usage: muninn tool /);
  const unknown = await ended(start(launcher, "serve", "-target=all"));
  assert.equal(unknown.code, 1);
  assert.match(unknown.err, /^unknown command "serve": commands are .*tool/);
  const silent = await ended(start(launcher, "tool", "ring", "list", "--url=http://127.0.0.1:1"));
  assert.equal(silent.code, 2);
  assert.match(silent.err, /^no member responds:\n .*ECONNREFUSED/);
});

test("-print.config reads the file; its warnings are not in the YAML [slow]", async () => {
  const file = join(root, "config/mimir-blueprint.yaml");
  const { code, out, err } = await ended(
    start(launcher, `-config.file=${file}`, "-config.expand-env", "-print.config=diff"),
  );
  assert.equal(code, 0, err);
  assert.match(out, /^ {2}ingestion_rate: 100000$/m);
  assert.match(err, /MIMIR_AWS_SECRET_KEY is not set/);
  assert.doesNotMatch(out, /expand-env|MIMIR_AWS/);
});

test("worker threads are given the folder of the main thread's compile cache [slow]", async (context) => {
  const path = installation(context, "process.stdout.write(process.env.NODE_COMPILE_CACHE);");
  const temporary = join(path, "../..");
  const given = join(temporary, "given");
  for (const [setting, folder] of [
    ["", join(temporary, "node-compile-cache")],
    [given, given],
  ]) {
    const env = { ...process.env, TMPDIR: temporary, NODE_COMPILE_CACHE: setting };
    assert.equal((await ended(spawn(process.execPath, [path], { env }))).out, folder);
  }
});

test("an old Node says what is missing, in one line", async (context) => {
  const { code, err } = await ended(start(...asOldNode, installation(context, "")));
  assert.equal(code, 1);
  assert.match(err, /^muninn needs Node 26 or newer, and this is v\S+\n$/);
});

test("dist/ runs unless a source has changed since it was built [slow]", async (context) => {
  const path = installation(context, "process.stdout.write('src');");
  const folder = join(path, "../..");
  const source = join(folder, "src/cli/main.ts");
  const runs = async () => (await ended(start(path))).out;
  mkdirSync(join(folder, "dist/modules"), { recursive: true });
  writeFileSync(join(folder, "dist/modules/main.js"), "process.stdout.write('dist');");
  assert.equal(await runs(), "src", "a build that has not finished");

  const { size, mtimeMs } = statSync(source);
  const built = [["src/cli/main.ts", size, mtimeMs]];
  const list = (files: unknown[]) =>
    writeFileSync(join(folder, "dist/sources.json"), JSON.stringify(files));
  list([...built, ["src/removed.ts", 1, 1]]);
  assert.equal(await runs(), "src", "a removed file");
  list(built);
  assert.equal(await runs(), "dist");
  utimesSync(source, 1000, 1000);
  assert.equal(await runs(), "src", "an older file of the same size");
  rmSync(join(folder, "src"), { recursive: true });
  assert.equal(await runs(), "dist", "a package");
});
