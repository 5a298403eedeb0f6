import assert from "node:assert/strict";
import { test } from "node:test";
import { tool } from "../../../src/cli/tool/tool.ts";
import { Authenticator } from "../../../src/http/auth/authenticator.ts";
import { parseCredentials } from "../../../src/http/auth/credentials-file.ts";
import { UndiciClient } from "../../../src/sys/http-client.ts";
import { basic } from "../../testkit/credentials.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { TestClock } from "../../testkit/test-clock.ts";

async function run(fileSystem: MemoryFileSystem, words: string) {
  const [out, err]: [string[], string[]] = [[], []];
  await tool(["credential", ...words.split(" ")], {
    clock: new TestClock(),
    http: new UndiciClient(),
    fileSystem,
    env: {},
    out: (line) => out.push(line),
    err: (line) => err.push(line),
  });
  return { out: out.join("\n"), err: err.join("\n") };
}

async function callerOf(file: string, authorization: string): Promise<unknown> {
  const authenticator = new Authenticator(new TestClock());
  authenticator.replace(parseCredentials(file));
  const found = await authenticator.identify(authorization);
  return typeof found === "string" ? found : [found.name, [...found.tenants], [...found.scopes]];
}

test("what it prints is a credentials file that accepts the token and does not hold it", async () => {
  const { out, err } = await run(new MemoryFileSystem(), "--name=007 --tenants=* --scopes=admin");
  const token = /muninn_\w{64}/.exec(err)?.[0] ?? "";
  assert.deepEqual(await callerOf(out, `Bearer ${token}`), ["007", ["*"], ["admin"]]);
  assert.ok(!out.includes(token));
});

test("--file adds tokens and passwords, and keeps what is there [slow]", async () => {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/file", Buffer.from("# Ours.\ncredentials: []\n"));
  await disk.writeFileAtomic("/password", Buffer.from("in use\n"));
  const first = await run(disk, "--file=/file --name=p --tenants=a,b --scopes=write,read");
  await run(disk, "--file=/file --name=p --tenants=c --scopes=read --password-file=/password");
  const file = Buffer.from(await disk.readFile("/file")).toString();
  assert.match(file, /^# Ours.\n/);
  assert.deepEqual(await callerOf(file, `Bearer ${first.out}`), [
    "p",
    ["a", "b"],
    ["write", "read"],
  ]);
  assert.deepEqual(await callerOf(file, basic("p", "in use").authorization), [
    "p",
    ["c"],
    ["read"],
  ]);
});

test("a wrong flag is named, and a file of another kind is left alone", async () => {
  const disk = new MemoryFileSystem();
  await assert.rejects(run(disk, "--name=a --tenants=a --scopes=push"), { message: /^--scopes/ });
  await assert.rejects(run(disk, "--name=a:b --tenants=a --scopes=read"), { message: /^--name/ });
  await disk.writeFileAtomic("/file", Buffer.from("target: all\n"));
  await assert.rejects(run(disk, "--file=/file --name=a --tenants=a --scopes=read"), {
    message: /^\/file: line 1/,
  });
  assert.equal(Buffer.from(await disk.readFile("/file")).toString(), "target: all\n");
});
