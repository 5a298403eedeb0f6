/** The process in an ordinary Unix: signals, a log that cannot be written, and an inhospitable environment. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdir, readdir, readFile, rmdir, stat, utimes, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { assertSum, push, USER_PATH } from "./harness/installed.ts";
import { LAUNCHER } from "./harness/launcher.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";

const WAIT_MS = 120_000;
const CLEAN = { code: 0, signal: null };
const LOST = "muninn_log_lines_lost_total";

/** For `within`: the script runs the program as "$@". */
function inShell(script: string): string[] {
  return ["bash", "-c", script, "bash"];
}

function printed(program: Program, pattern: RegExp): Promise<RegExpExecArray> {
  return pollUntil(String(pattern), WAIT_MS, () => pattern.exec(program.output) ?? undefined);
}

/** Uses the WAL, a query thread and the thread that writes blocks. */
async function assertServes(muninn: Muninn): Promise<void> {
  const nowMs = Math.floor(Date.now() / 1000) * 1000;
  await push(muninn.url, [nowMs]);
  await muninn.flush();
  await assertSum(muninn.url, nowMs, 21);
}

test("SIGHUP reloads limits, rule files and credentials, and survives a broken file", async () => {
  await using folder = await temporaryFolder("hup");
  const [runtime, rules, credentials] = ["runtime.yaml", "rules", "credentials.yaml"].map((name) =>
    join(folder.path, name),
  ) as [string, string, string];
  await mkdir(join(rules, "team-a"), { recursive: true });
  const write = async (version: number): Promise<void> => {
    await writeFile(runtime, `overrides:\n  team-a:\n    ingestion_rate: 77${version}\n`);
    await writeFile(
      join(rules, "team-a/file"),
      `groups: [{name: g${version}, rules: [{record: r, expr: "1"}]}]\n`,
    );
    // With the same size and time, polls would overlook the change for a minute.
    await utimes(join(rules, "team-a/file"), 0, 0);
    const hash = `sha256:${createHash("sha256").update(`token-${version}`).digest("hex")}`;
    const all = [{ name: "admin", hash, tenants: ["*"], scopes: ["admin", "read", "rules"] }];
    await writeFile(credentials, JSON.stringify({ credentials: all }));
  };
  await write(1);
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [
      `-runtime-config.file=${runtime}`,
      "-runtime-config.reload-period=1h",
      `-auth.credentials-file=${credentials}`,
      "-ruler-storage.backend=local",
      `-ruler-storage.local.directory=${rules}`,
    ],
  });
  const shows = (path: string, token: string, text: string): Promise<true> =>
    pollUntil(`${path} to show ${text}`, 30_000, async () => {
      const headers = { authorization: `Bearer ${token}` };
      const { body } = await muninn.request(path, { tenant: "team-a", headers });
      return body.includes(text) || assert.fail(body);
    });
  await shows("/prometheus/api/v1/rules", "token-1", '"g1"');
  await write(2);
  muninn.program.signal("SIGHUP");
  await shows("/runtime_config", "token-2", "ingestion_rate: 772");
  await shows("/prometheus/api/v1/rules", "token-2", '"g2"');

  await writeFile(runtime, "overrides: [");
  muninn.program.signal("SIGHUP");
  await printed(muninn.program, /failed to reload the runtime configuration/);
  await shows("/runtime_config", "token-2", "ingestion_rate: 772");
  assert.deepEqual(await muninn.stop(), CLEAN);
});

for (const [name, path] of [
  ["directly", process.env["PATH"] ?? ""],
  ["by the machine's Node", USER_PATH],
] as const) {
  test(`started ${name}, it survives SIGHUP, SIGUSR1 and SIGUSR2 from the start to the stop`, async () => {
    await using folder = await temporaryFolder("signals");
    const config = join(folder.path, "config");
    spawnSync("mkfifo", [config]);
    const program = new Program({
      name: "muninn",
      command: LAUNCHER,
      arguments: [`-config.file=${config}`, `-data-dir=${folder.path}/data`],
      environment: { PATH: path },
    });
    const signal = (): void => {
      for (const each of ["SIGHUP", "SIGUSR1", "SIGUSR2"] as const) program.signal(each);
    };
    // The pipe opens when the program begins to read its configuration.
    await writeFile(
      config,
      (async function* () {
        signal();
        yield `server: {http_listen_address: 127.0.0.1, http_listen_port: ${await freePort()}}`;
      })(),
    );
    using _storm = setInterval(signal, 5);
    await printed(program, /msg=ready.*msg="reloading/s);
    assert.deepEqual(await program.stop(), CLEAN, program.output);
    assert.doesNotMatch(program.output, /Debugger|inspector/);
  });
}

test("a tool under nohup survives SIGHUP", async () => {
  const server = createServer((_request, response) => {
    program.signal("SIGHUP");
    response.writeHead(500).end("still there");
  });
  await once(server.listen(await freePort(), "127.0.0.1"), "listening");
  const url = `--url=http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const program = new Program({
    name: "tool",
    command: "nohup",
    arguments: [process.execPath, LAUNCHER, "tool", "ring", "status", url],
  });
  const exit = await program.exited;
  server.close();
  assert.deepEqual(exit, { code: 2, signal: null }, program.output);
  assert.match(program.output, /still there/);
});

test("dev-cluster passes SIGHUP on, and stops when its terminal closes", async () => {
  await using folder = await temporaryFolder("hup-cluster");
  const offset = 20_000 + ((await freePort()) % 20_000);
  const command = `echo "pid $$"; exec "${process.execPath}" "${LAUNCHER}" dev-cluster --all=1 --port-offset=${offset} --data-dir="${folder.path}"`;
  const terminal = new Program({
    name: "script",
    command: "script",
    arguments: ["--quiet", "--command", command, "/dev/null"],
    environment: { SHELL: "/bin/sh" },
    listens: true,
  });
  const [, parent] = await printed(terminal, /pid (\d+)/);
  const [, node] = await printed(terminal, /http:\S+ +\d+ +\d+ +(\d+).*logs so far/s);
  process.kill(Number(parent), "SIGHUP");
  await printed(terminal, /\| .*msg="reloading/);
  await terminal.stop("SIGKILL");
  for (const pid of [node, parent]) {
    await pollUntil(`process ${pid} to end`, WAIT_MS, async () => {
      const status = await readFile(`/proc/${pid}/status`, "utf8").catch(() => "");
      return /^State:\s+[^Z\s]/m.test(status) ? undefined : true;
    });
  }
});

for (const [name, script] of [
  ["a full disk", 'exec "$@" >/dev/full 2>&1'],
  ["a pipe without a reader", 'exec > >(:) 2>&1; wait $!; exec "$@"'],
] as const) {
  test(`with its log on ${name}, it serves and counts the lost lines`, async () => {
    await using folder = await temporaryFolder("log");
    await using muninn = await Muninn.start({
      dataDirectory: folder.path,
      within: inShell(script),
    });
    await assertServes(muninn);
    assert.ok((await muninn.metric(LOST)) > 0);
    assert.deepEqual(await muninn.stop(), CLEAN);
  });
}

test("with its log on a pipe that nobody reads, it serves, counts the lost lines and stops", async () => {
  await using folder = await temporaryFolder("log");
  const pipe = join(folder.path, "pipe");
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: ["-log.level=debug"],
    within: inShell(`mkfifo "${pipe}"; exec "$@" 2<>"${pipe}"`),
  });
  await pollUntil("a lost line", WAIT_MS, async () => {
    await Promise.all(Array.from({ length: 100 }, () => muninn.request(`/${"x".repeat(8000)}`)));
    return (await muninn.metric(LOST)) > 0 || undefined;
  });
  await assertServes(muninn);
  assert.deepEqual(await muninn.stop(), CLEAN);
});

test("it reads its configuration from a shell's process substitution", async () => {
  await using folder = await temporaryFolder("pipe");
  await using muninn = await Muninn.start({
    dataDirectory: folder.path,
    within: inShell(`exec "$@" -config.file=<(echo 'limits: {ingestion_rate: 771}')`),
  });
  assert.match((await muninn.request("/config")).body, /ingestion_rate: 771/);
});

test("a command whose output is lost says so and fails", () => {
  for (const words of [["-print.config"], ["tool", "--help"]]) {
    const [shell = "", ...script] = inShell('exec "$@" >/dev/full');
    const { status, stderr } = spawnSync(shell, [...script, process.execPath, LAUNCHER, ...words], {
      encoding: "utf8",
    });
    assert.match(stderr, /^cannot write to standard output: ENOSPC[^\n]*\n$/);
    assert.equal(status, 1);
  }
});

test("it serves with closed standard streams, no environment, a strict umask and a deleted working directory", async () => {
  await using folder = await temporaryFolder("bare");
  const directory = join(folder.path, "release");
  await mkdir(directory, { mode: 0o500 });
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    within: inShell(`cd "${directory}"; umask 077; exec env -i TMPDIR=/dev/null "$@" <&- >&- 2>&-`),
  });
  await rmdir(directory);
  await assertServes(muninn);
  assert.deepEqual(await muninn.stop(), CLEAN);
});

test("with umask 022, other users can read nothing new, and nothing that an earlier release left", async () => {
  await using folder = await temporaryFolder("private");
  const [data, shared] = [join(folder.path, "data"), join(folder.path, "shared")];
  const modeOf = async (...parts: string[]): Promise<number> =>
    (await stat(join(...parts))).mode & 0o777;
  const serve = async (): Promise<void> => {
    await using muninn = await Muninn.start({
      dataDirectory: data,
      flags: [`-blocks-storage.filesystem.dir=${shared}`],
      within: inShell('umask 022; exec "$@"'),
    });
    await push(muninn.url, [Date.now()]);
    await muninn.flush();
    assert.deepEqual(await muninn.stop(), CLEAN);
  };
  await serve();
  const written = await readdir(folder.path, { recursive: true });
  assert.ok(written.some((name) => /^shared.*chunks\/000001$/.test(name)));
  for (const name of written) assert.equal((await modeOf(folder.path, name)) & 0o047, 0o040, name);

  const own = await readdir(shared);
  await mkdir(join(shared, "site"));
  assert.equal(spawnSync("chmod", ["-R", "a+rX", folder.path]).status, 0);
  const before = await Promise.all([modeOf(folder.path), modeOf(shared), modeOf(shared, "site")]);
  await serve();
  assert.equal(await modeOf(data), 0o750);
  for (const name of own) assert.equal((await modeOf(shared, name)) & 0o047, 0o040, name);
  assert.deepEqual(
    await Promise.all([modeOf(folder.path), modeOf(shared), modeOf(shared, "site")]),
    before,
  );
});
