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

async function fileWith(text: string) {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/file", Buffer.from(text));
  const read = async (): Promise<string> => Buffer.from(await disk.readFile("/file")).toString();
  const listed = async () => JSON.parse((await run(disk, "list --file=/file --json")).out);
  return { disk, read, listed };
}

const COMMENTED = `# The file.
credentials:
  # Team A.
  - &first
    name: a
    hash: sha256:${"a".repeat(64)}
    tenants: &both [a, b]
    scopes: [read]
  # Team B.
  - name: b # Ask Operations.
    hash: sha256:${"b".repeat(64)}
    tenants: *both
    scopes: [write]

  # Team C.
  - <<: *first
    name: c
    hash: sha256:${"c".repeat(64)}
# The end.
`;

test("revoke and expire keep the comments, and change no other entry [slow]", async () => {
  for (const order of ["abc", "cba", "bac"]) {
    const { disk, read, listed } = await fileWith(COMMENTED);
    let left: { name: string }[] = await listed();
    for (const name of order) {
      await run(disk, `expire --file=/file --name=${name} --expires=2999-01-31`);
      const expires = "2999-01-31T00:00:00Z";
      assert.deepEqual(
        await listed(),
        left.map((one) => (one.name === name ? { ...one, expires } : one)),
      );
      await run(disk, `revoke --file=/file --name=${name}`);
      left = left.filter((one) => one.name !== name);
      assert.deepEqual(await listed(), left);
      assert.match(await read(), /# The file.*# Team A.*# Team B.*# Team C.*# The end/s);
      assert.equal(
        (await read()).includes("# Ask Operations."),
        left.some((one) => one.name === "b"),
      );
    }
  }
});

test("revoke never guesses among the entries of a name", async () => {
  const { disk, read, listed } = await fileWith("");
  const add = () => run(disk, "add --file=/file --name=p --tenants=a --scopes=read");
  const tokens = [await add(), await add(), await add()].map(({ out }) => `Bearer ${out}`);
  const valid = async () => {
    const file = await read();
    return Promise.all(tokens.map(async (token) => (await callerOf(file, token)) !== "wrong"));
  };
  await assert.rejects(run(disk, "revoke --file=/file --name=p"), /3 entries match.*\nID +NAME/);
  await assert.rejects(
    run(disk, "revoke --file=/file --name=q"),
    /no such entry; nothing was changed/,
  );
  await assert.rejects(run(disk, "revoke --file=/none --name=p"), /--file: /);
  await run(disk, `revoke --file=/file --id=${(await listed())[1].id}`);
  assert.deepEqual(await valid(), [true, false, true]);
  await run(disk, "revoke --file=/file --name=p --older");
  await assert.rejects(run(disk, "revoke --file=/file --name=p --older"), /only one entry/);
  assert.deepEqual(await valid(), [false, false, true]);
});

test("--expires and --selector are written only when given, and checked", async () => {
  const { disk, read, listed } = await fileWith("");
  const add = "--file=/file --name=p --tenants=a --scopes=read";
  await run(disk, add);
  assert.doesNotMatch(await read(), /expires|selectors/);
  await run(disk, `${add} --expires=90d --selector={namespace="a",b!="c"} --selector=up`);
  const [, { id, expires, selectors }] = await listed();
  assert.equal(Date.parse(expires), new TestClock().nowMs() + 90 * 86_400_000);
  assert.deepEqual(selectors, ['{namespace="a",b!="c"}', "up"]);
  assert.match(
    (await run(disk, "list --file=/file")).out,
    /p +token +a +read +\S+Z +\{.*\} or up$/,
  );
  await run(disk, `expire --file=/file --id=${id} --expires=never`);
  assert.doesNotMatch(await read(), /expires/);
  await assert.rejects(run(disk, `${add} --selector={a`), /^CommandError: --selector: /);
  await assert.rejects(run(disk, `${add} --expires=2999-02-30`), /write it like 90d/);
  await assert.rejects(run(disk, `${add} --expires=2001-01-01`), /not in the future/);
});

test("a second token of a restricted name does not lose the restriction", async () => {
  const { disk, listed } = await fileWith("");
  const add = "--file=/file --tenants=a --scopes=read";
  await run(disk, `${add} --name=p --selector=up`);
  await assert.rejects(run(disk, `${add} --name=p`), /"p" has selectors.*--selector[^]* up$/);
  await run(disk, `${add} --name=p --selector=down`);
  await run(disk, `${add} --name=q`);
  assert.equal((await listed()).length, 3);
});

test("a flag that is given twice is refused, and a name may be help", async () => {
  const disk = new MemoryFileSystem();
  for (const name of ["a", "help"])
    await run(disk, `--file=/file --name ${name} --tenants=t --scopes=read`);
  await assert.rejects(
    run(disk, "revoke --file=/file --name=a --name=help"),
    /--name is given twice/,
  );
  await run(disk, "revoke --file=/file --name help");
  const left = parseCredentials(Buffer.from(await disk.readFile("/file")).toString());
  assert.deepEqual(
    left.map(({ name }) => name),
    ["a"],
  );
});

test("of commands that run at once, each succeeds only if its change is in the file [slow]", async () => {
  for (let lag = 0; lag < 30; lag++) {
    const disk = new MemoryFileSystem();
    const add = async (name: string, turns: number): Promise<string> => {
      for (let turn = 0; turn < turns; turn++) await Promise.resolve();
      await run(disk, `--file=/file --name=${name} --tenants=t --scopes=read`);
      return name;
    };
    await add("a", 0);
    const results = await Promise.allSettled([add("b", 0), add("c", lag)]);
    const added = results.flatMap((one) => (one.status === "fulfilled" ? one.value : []));
    const stored = parseCredentials(Buffer.from(await disk.readFile("/file")).toString());
    assert.deepEqual(stored.map(({ name }) => name).sort(), ["a", ...added]);
    assert.deepEqual(await disk.list("/"), ["file"]);
  }
});
