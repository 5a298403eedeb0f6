/** `muninn tool rules sync` and `check` against a whole program. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { parse, stringify } from "yaml";
import { tool } from "../../src/cli/tool/tool.ts";
import { UndiciClient } from "../../src/sys/http-client.ts";
import { portOf } from "../app/app-fixture.ts";
import { start } from "../ruler/whole-app.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";

const RULES = "/prometheus/config/v1/rules";

function group(name: string, more: object = {}): object {
  return { name, rules: [{ record: "r", expr: "up" }], ...more };
}

function file(...groups: object[]): string {
  return stringify({ groups });
}

async function serve(t: TestContext, ...flags: string[]) {
  const { server, clock, call, stop } = await start(flags);
  t.after(stop);
  const run = async (files: Record<string, string>, ...words: string[]) => {
    const fileSystem = new MemoryFileSystem();
    for (const [path, text] of Object.entries(files)) {
      await fileSystem.makeDirectory(dirname(path));
      await fileSystem.writeFileAtomic(path, Buffer.from(text));
    }
    const lines: string[] = [];
    const print = (line: string): void => void lines.push(line);
    const env = { MUNINN_URL: `http://127.0.0.1:${portOf(server)}` };
    const machine = { clock, http: new UndiciClient(), fileSystem, env, out: print, err: print };
    return { status: await tool(["rules", ...words], machine), text: lines.join("\n") };
  };
  return {
    call,
    run,
    /** Syncs the folder of the first file. */
    sync: (files: Record<string, string>, ...words: string[]) =>
      run(files, "sync", dirname(Object.keys(files)[0] ?? ""), "--tenant=t", ...words),
    stored: async (): Promise<string[]> =>
      Object.entries<{ name: string }[]>(parse((await call("GET", RULES)).text))
        .flatMap(([namespace, groups]) => groups.map(({ name }) => `${namespace}/${name}`))
        .sort(),
  };
}

test("the manual's sync leaves the README's alerts alone, unless it prunes [slow]", async (t) => {
  const { call, sync, stored } = await serve(t);
  const page = (path: string) => readFileSync(join(import.meta.dirname, "../..", path), "utf8");
  await call("POST", `${RULES}/demo`, /<<'EOF'\n(.*?)^EOF/ms.exec(page("README.md"))?.[1]);
  const [, demo = ""] = /```yaml\n(.*?)```/s.exec(page("docs/rules/rules.md")) ?? [];
  const files = { "/rules/demo.yaml": demo };
  for (const flags of [["--dry-run"], []]) {
    const { status, text } = await sync(files, ...flags);
    assert.equal(status, 0, text);
    assert.match(text, /^left alone namespace "demo", group "first-alerts" \(stored through/m);
  }
  assert.match((await sync(files, "--prune", "--dry-run")).text, /^would delete .*first-alerts/);
  assert.deepEqual(await stored(), ["demo/availability", "demo/first-alerts"]);
  await sync(files, "--prune");
  assert.deepEqual(await stored(), ["demo/availability"]);
});

test("each of two folders deletes only its own groups, also after one has moved [slow]", async (t) => {
  const { sync, stored } = await serve(t);
  await sync({ "/a/rules/n.yaml": file(group("a1"), group("a2"), group("moved")) });
  const second = await sync({ "/b/rules/n.yaml": file(group("b"), group("moved")) });
  assert.match(second.text, /^adopted .*"moved" \(synced by "\/a\/rules"\)$/m);
  await sync({ "/a/rules/n.yaml": file(group("a1")) });
  assert.deepEqual(await stored(), ["n/a1", "n/b", "n/moved"]);
  await sync({ "/checkout/n.yaml": file(group("b")) }, "--owner=/b/rules");
  assert.deepEqual(await stored(), ["n/a1", "n/b"]);
});

test("a group without an owner, as 0.5.0 stores it, is deleted only after a sync has adopted it [slow]", async (t) => {
  const { call, sync, stored } = await serve(t);
  for (const name of ["kept", "dropped", "edited", "old"])
    await call("POST", `${RULES}/n`, group(name));
  const all = { "/r/n.yaml": file(group("kept"), group("dropped"), group("edited")) };
  assert.match(
    (await sync(all)).text,
    /0 created, 0 updated, 0 deleted, 3 unchanged, 1 left alone/,
  );
  assert.doesNotMatch((await sync(all)).text, /adopted/);
  await call("POST", `${RULES}/n`, group("edited", { interval: "5m" }));
  await sync({ "/r/n.yaml": file(group("kept")) });
  assert.deepEqual(await stored(), ["n/edited", "n/kept", "n/old"]);
});

test("a sync of nothing fails", async (t) => {
  const { sync } = await serve(t);
  assert.equal((await sync({ "/r/n.txt": file(group("g")) })).status, 1);
  assert.equal((await sync({ "/r/n.yaml": file(group("g")) }, "--namespace=typo")).status, 1);
});

test("a dry run fails where the sync does, and changes nothing [slow]", async (t) => {
  const { call, sync, stored } = await serve(
    t,
    "-ruler.max-rule-groups-per-tenant=3",
    "-ruler.min-rule-evaluation-interval=10s",
    "-ruler.protected-namespaces=locked",
  );
  const override = { "x-mimir-ruler-override-namespace-protection": "locked" };
  await call("POST", `${RULES}/locked`, group("g"), override);
  for (const [files, flags, expected] of [
    [{ "/r/n.yaml": file(group("g", { interval: "1s" })) }, [], /min-rule-evaluation-interval/],
    [{ "/r/n.yaml": file(group("g", { source_tenants: ["a"] })) }, [], /federation/],
    [{ "/r/n.yaml": file(group("g".repeat(190))) }, [], /at most 189 bytes/],
    [{ "/r/locked.yaml": file(group("h")) }, [], /is protected/],
    [{ "/r/n.yaml": file(group("a")) }, ["--prune"], /cannot delete .* is protected/],
    [{ "/r/n.yaml": file(group("a"), group("b"), group("c")) }, [], /"c": .*groups limit/],
  ] as const) {
    for (const dry of [["--dry-run"], []]) {
      const before = await stored();
      const { status, text } = await sync(files, ...flags, ...dry);
      assert.equal(status, 1, text);
      assert.match(text, expected);
      if (dry.length > 0) assert.deepEqual(await stored(), before);
    }
  }
});

test("check refuses what a server with default settings refuses [slow]", async (t) => {
  const { call, run } = await serve(t);
  const rule = { alert: "A", expr: "up", annotations: { text: "x".repeat(1 << 20) } };
  for (const [one, flag] of [
    [group(".."), undefined],
    [group("g", { rules: [rule] }), undefined],
    [group("g".repeat(190)), "--object-storage"],
    [group("g", { source_tenants: ["a"] }), "--tenant-federation"],
  ] as const) {
    const files = { "/r/n.yaml": file(one) };
    assert.ok((await call("POST", `${RULES}/n`, one)).status >= 400);
    assert.equal((await run(files, "check", "/r")).status, 1);
    if (flag !== undefined) assert.equal((await run(files, "check", "/r", flag)).status, 0);
  }
});
