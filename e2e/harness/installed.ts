/** For tests of what users install: a copy of the checkout to build in, and the steps that every form of Muninn must pass. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cp, readdir, readFile, symlink } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { request } from "undici";
import manifest from "../../package.json" with { type: "json" };
import { temporaryFolder } from "./folder.ts";
import { freePort } from "./free-port.ts";
import { pollUntil } from "./poll.ts";
import { Program } from "./program.ts";
import { Api } from "./query.ts";
import { encodeBody, WRITE_HEADERS } from "./remote-write.ts";

export const ROOT = join(import.meta.dirname, "../..");
const WAIT_MS = 120_000;
const HOUR_MS = 3_600_000;

export type Environment = Readonly<Record<string, string>>;

/** The PATH of a user's shell: the machine's own Node, not the one that npm scripts put first. */
export const USER_PATH = (process.env["PATH"] ?? "")
  .split(delimiter)
  .filter((folder) => !folder.includes("node_modules"))
  .join(delimiter);

/** Runs a command as from a user's shell and returns its standard output. */
export async function shell(
  cwd: string,
  command: string,
  ...words: readonly string[]
): Promise<string> {
  // What `npm run` exports would point an inner npm at the checkout.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(?:npm_|INIT_CWD$|NODE$)/.test(name),
  );
  const env = { ...Object.fromEntries(inherited), PATH: USER_PATH };
  return (await promisify(execFile)(command, words, { cwd, env, maxBuffer: 1 << 26 })).stdout;
}

/** What a clone has, with changes that are not committed yet, and with the checkout's packages linked in. Returns its revision. */
export async function copyCheckout(target: string): Promise<string> {
  const names = [
    "bin",
    "config",
    "deploy",
    "docs",
    "src",
    "tools",
    ".dockerignore",
    ".git-revision",
    ".gitattributes",
    ".gitignore",
    "CHANGELOG.md",
    "LICENSE",
    "README.md",
  ];
  for (const name of [...names, "package.json", "package-lock.json", "tsconfig.json"]) {
    await copySources(name, join(target, name));
  }
  const settings = ["user.name=test", "user.email=test@example.invalid", "commit.gpgsign=false"];
  const git = (...words: string[]): Promise<string> =>
    shell(target, "git", ...settings.flatMap((one) => ["-c", one]), ...words);
  await git("init");
  await git("add", ".");
  await git("commit", "--message=test");
  await symlink(join(ROOT, "node_modules"), join(target, "node_modules"));
  return (await git("rev-parse", "HEAD")).slice(0, 8);
}

/** Leaves out what the checkout's own build has made. */
async function copySources(name: string, target: string): Promise<void> {
  await cp(join(ROOT, name), target, {
    recursive: true,
    filter: (path) => !/\.wasm$|\/explore\/bundle$/.test(path),
  });
}

/** Sends again after a 5xx, as Prometheus does. */
export async function push(url: string, times: readonly number[]): Promise<void> {
  const samples = times.map((timestampMs) => ({ timestampMs, value: 21 }));
  const answer = await pollUntil(
    "a push to be answered",
    WAIT_MS,
    async () => {
      const { statusCode, body } = await request(`${url}/api/v1/push`, {
        method: "POST",
        headers: { ...WRITE_HEADERS, "x-scope-orgid": "team-a" },
        body: encodeBody([{ labels: { __name__: "installed" }, samples }]),
      });
      const text = await body.text();
      assert.ok(statusCode < 500, text);
      return { statusCode, text };
    },
    500,
  );
  assert.equal(answer.statusCode, 200, answer.text);
}

/** A subquery needs a query thread, however small it is. */
export async function assertSum(url: string, timeMs: number, sum: number): Promise<void> {
  const answer = await new Api(`${url}/prometheus`, "team-a").instant(
    "last_over_time(sum_over_time(installed[7d])[1ms:1ms])",
    timeMs,
  );
  assert.deepEqual(answer.result, [{ metric: {}, value: [timeMs / 1000, String(sum)] }]);
}

/**
 * Push, query, flush, compaction and the Explore page: together they load the kernel, the UI bundle and all three kinds
 * of worker. Returns what the process wrote.
 */
export async function assertWorks(
  command: readonly string[],
  environment: Environment,
  revision: string,
): Promise<string> {
  await using folder = await temporaryFolder("installed");
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const [file = "", ...words] = command;
  const program = new Program({
    name: file,
    command: file,
    arguments: [
      ...words,
      `-data-dir=${folder.path}`,
      "-server.http-listen-address=127.0.0.1",
      `-server.http-listen-port=${port}`,
      "-compactor.compaction-interval=1s",
      "-compactor.cleanup-interval=1s",
      "-compactor.first-level-compaction-wait-period=0s",
    ],
    environment,
  });
  try {
    await pollUntil(
      "a start",
      WAIT_MS,
      () => program.exit ?? (/msg=ready/.exec(program.output) || undefined),
    );
    assert.equal(program.exit, undefined, program.output);

    assert.ok(program.output.includes(`msg=ready url=${url} dataDir=${folder.path} `));
    const { version } = manifest;
    const printed = await promisify(execFile)(file, [...words, "-version"], { env: environment });
    assert.ok(printed.stdout.startsWith(`muninn, version ${version} (revision ${revision},`));
    for (const [path, text] of [
      ["/api/v1/status/buildinfo", `"version":"${version}","revision":"${revision}"`],
      ["/metrics", `cortex_build_info{version="${version}",revision="${revision}"`],
      ["/ingester/ring", `${version} (${revision})`],
    ] as const) {
      const answer = await fetch(url + path, { headers: { accept: "text/html" } });
      assert.ok((await answer.text()).includes(text), `${path} lacks ${text}`);
    }

    // Two blocks of a day that is over, for the compactor to merge.
    const dayMs = Math.floor(Date.now() / (24 * HOUR_MS) - 2) * 24 * HOUR_MS;
    await push(url, [dayMs + HOUR_MS, dayMs + 3 * HOUR_MS]);
    const nowMs = Math.floor(Date.now() / 1000) * 1000;
    await push(url, [nowMs]);
    await assertSum(url, nowMs, 63);
    assert.equal((await fetch(`${url}/ingester/flush?wait=true`, { method: "POST" })).status, 204);
    await pollUntil(
      "a merged block",
      WAIT_MS,
      async () => (await hasMergedBlock(folder.path)) || undefined,
      250,
    );
    await assertSum(url, nowMs, 63);

    const page = await (await fetch(`${url}/`)).text();
    const links = [...page.matchAll(/(?:src|href)="([^"]*explore-\w+\.(?:js|css)[^"]*)"/g)];
    assert.equal(links.length, 2, page);
    for (const [, link = ""] of links) {
      const answer = await fetch(new URL(link, url));
      assert.equal(answer.status, 200, link);
      assert.ok((await answer.text()).length > 1000, link);
    }
    assert.equal((await program.stop()).code, 0, program.output);
    assert.doesNotMatch(program.output, /level=error|Warning/);
    return program.output;
  } catch (error) {
    throw new Error(`${file} wrote:\n${program.output.slice(-5000)}`, { cause: error });
  } finally {
    await program.stop("SIGKILL");
  }
}

async function hasMergedBlock(dataDirectory: string): Promise<boolean> {
  const tenant = join(dataDirectory, "blocks/team-a");
  for (const name of await readdir(tenant, { recursive: true })) {
    if (!name.endsWith("/meta.json")) continue;
    const meta = JSON.parse(await readFile(join(tenant, name), "utf8")) as {
      compaction: { level: number };
    };
    if (meta.compaction.level > 1) return true;
  }
  return false;
}
