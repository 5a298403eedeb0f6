import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname } from "node:path";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { parse, stringify } from "yaml";
import type { CommandMachine } from "../../src/cli/command.ts";
import { tool } from "../../src/cli/tool/tool.ts";
import { UndiciClient } from "../../src/sys/http-client.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";

function group(name: string, expr = "up"): { name: string; rules: object[] } {
  return { name, rules: [{ record: "r", expr }] };
}

function file(...groups: object[]): string {
  return stringify({ groups });
}

interface Api {
  readonly url: string;
  /** Namespace to groups. */
  readonly stored: Record<string, { name: string }[]>;
  readonly changes: string[];
  listing?: [status: number, body: string];
}

/** Mimir's configuration API for the tenant "t" with the token "secret". It refuses the group "big". */
async function serve(t: TestContext, stored: Api["stored"]): Promise<Api> {
  const respond = (method: string, path: string, body: string): [number, string] => {
    if (method === "GET") return api.listing ?? [200, stringify(stored)];
    const [namespace = "", deleted] = path
      .replace(/\?.*/, "")
      .split("/")
      .slice(5)
      .map(decodeURIComponent);
    const posted = parse(body) as { name: string } | null;
    if (posted?.name === "big") return [400, "per-user rules per rule group limit exceeded"];
    const name = posted?.name ?? deleted;
    const others = (stored[namespace] ?? []).filter((one) => one.name !== name);
    stored[namespace] = posted === null ? others : [...others, posted];
    api.changes.push(`${method} ${namespace} ${name}`);
    return [202, "{}"];
  };
  const server = createServer(
    (request, response) =>
      void text(request).then((body) => {
        const { method = "", url = "", headers } = request;
        const isAllowed =
          url.startsWith("/prometheus/config/v1/rules") &&
          headers["x-scope-orgid"] === "t" &&
          headers.authorization === "Bearer secret";
        const [status, answer] = isAllowed ? respond(method, url, body) : [401, "no"];
        response.writeHead(status).end(answer);
      }),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const api: Api = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stored,
    changes: [],
  };
  return api;
}

async function run(
  files: Record<string, string>,
  words: string[],
): Promise<{ status: number; text: string }> {
  const fileSystem = new MemoryFileSystem();
  await fileSystem.makeDirectory("/r");
  for (const [name, content] of Object.entries(files)) {
    await fileSystem.makeDirectory(dirname(`/r/${name}`));
    await fileSystem.writeFileAtomic(`/r/${name}`, Buffer.from(content));
  }
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const machine: CommandMachine = {
    clock: new TestClock(),
    http: new UndiciClient(),
    fileSystem,
    env: { MUNINN_TOKEN: "secret" },
    out: print,
    err: print,
  };
  return { status: await tool(["rules", ...words], machine), text: lines.join("\n") };
}

/** Mimir keeps no owners, so only --prune deletes. rules-sync.test.ts syncs to Muninn. */
function sync(api: Api, files: Record<string, string>, ...flags: string[]): ReturnType<typeof run> {
  return run(files, ["sync", "/r", `--url=${api.url}`, "--tenant=t", "--prune", ...flags]);
}

test("check reads folders and names each problem", async () => {
  const files = {
    "a.yaml": file(group("g")),
    "sub/b.YML": file(group("g")),
    "..data/a.yaml": "[",
    "x.md": "",
  };
  assert.deepEqual(await run(files, ["check", "/r"]), {
    status: 0,
    text: "warning: /r/x.md: skipped: not a .yaml, .yml or .rules file\nThe rules are valid. Files: 2, groups: 2, rules: 2.",
  });
  const bad = await run(
    { ...files, "c.yml": file(group("h", "up +")), "a.yml": file(group("g")) },
    ["check", "/r", "/none"],
  );
  assert.equal(bad.status, 1);
  assert.match(
    bad.text,
    /^\/r\/c.yml:5:15: group "h", rule 1 \("r"\): could not parse expression/m,
  );
  assert.match(
    bad.text,
    /^\/r\/a.yaml, \/r\/a.yml: namespace "a", group "g" is defined more than once/m,
  );
  assert.match(bad.text, /^\/none: .*ENOENT/m);
  assert.deepEqual(await run({}, ["check", "/r"]), {
    status: 1,
    text: "/r: no rule files were found",
  });
  assert.equal((await run({ "a.yaml": "" }, ["check", "/r"])).status, 1);
  const barren = await run({ ...files, "docs/x.md": "" }, ["check", "/r/sub", "/r/docs"]);
  assert.equal(barren.status, 1);
  assert.match(barren.text, /^\/r\/docs: no rule files were found$/m);
});

test("a rule file in JSON is read, and not skipped", async () => {
  const files = {
    "a.yaml": file(group("g")),
    "b.json": JSON.stringify({ groups: [group("g", "up +")] }),
  };
  assert.match((await run(files, ["check", "/r"])).text, /b.json:1:\d+: .*could not parse/);
});

test("without --prune, a sync deletes nothing on a server that keeps no owners", async (t) => {
  const api = await serve(t, { a: [group("g"), group("old")] });
  const words = ["sync", "/r", `--url=${api.url}`, "--tenant=t"];
  const { status, text } = await run({ "a.yaml": file(group("g")) }, words);
  assert.equal(status, 0);
  assert.match(text, /^left alone namespace "a", group "old"\nThis server does not record/);
  assert.deepEqual(api.changes, []);
});

test("check warns of alerting rules with the same name and labels", async () => {
  const alert = (expr: string, labels = {}) => ({ alert: "A", expr, labels });
  const files = {
    "a.yaml": file({
      name: "g",
      rules: [alert("a", { team: "x" }), alert("b", { team: "y" }), alert("d", { team: "y" })],
    }),
    "b.yaml": file({ name: "h", labels: { team: "x" }, rules: [alert("c")] }),
  };
  const result = await run(files, ["check", "/r"]);
  assert.equal(result.status, 0);
  assert.deepEqual(result.text.split("\n").slice(0, -1), [
    'warning: /r/b.yaml: group "h", rule 1 ("A") has the name and labels of /r/a.yaml: group "g", rule 1 ("A"); if both return a series, the end of either alert resolves the other in Alertmanager',
  ]);
});

test("check knows the tenant's settings from flags", async () => {
  const files = { "a.yaml": file(group("g", "limitk(1, up)")) };
  assert.equal((await run(files, ["check", "/r"])).status, 1);
  assert.equal((await run(files, ["check", "/r", "--experimental-functions=all"])).status, 0);
});

test("sync writes what differs, deletes last, and then has nothing to do", async (t) => {
  const api = await serve(t, {
    a: [group("same"), group("changed"), group("x/y?")],
    old: [group("g")],
  });
  const files = {
    "a.yaml": file(group("same"), group("changed", "up > 1\n")),
    "b.yaml": `namespace: team/b\n${file(group("new"))}`,
  };
  const dry = await sync(api, files, "--dry-run");
  assert.match(dry.text, /makes no dry runs.*\nwould update namespace "a", group "changed"\n/);
  assert.match(dry.text, /Groups: 1 to create, 1 to update, 2 to delete, 1 unchanged.$/);
  assert.equal(api.changes.length, 0);
  assert.equal((await sync(api, files)).status, 0);
  assert.deepEqual(api.changes, [
    "POST a changed",
    "POST team/b new",
    "DELETE a x/y?",
    "DELETE old g",
  ]);
  assert.deepEqual(api.stored["a"], [group("same"), group("changed", "up > 1\n")]);
  assert.equal(
    (await sync(api, files)).text,
    "Groups: 0 created, 0 updated, 0 deleted, 3 unchanged.",
  );
});

test("an offset of zero differs from the default one", async (t) => {
  const api = await serve(t, { a: [group("g")] });
  await sync(api, { "a.yaml": file({ ...group("g"), query_offset: "0s" }) });
  await sync(api, { "a.yaml": file({ ...group("g"), query_offset: "0s" }) });
  await sync(api, { "a.yaml": file(group("g")) });
  assert.deepEqual(api.changes, ["POST a g", "POST a g"]);
});

test("--namespace leaves the other namespaces alone", async (t) => {
  const api = await serve(t, { a: [group("old")], other: [group("g")] });
  await sync(api, { "a.yaml": file(group("g")), "b.yaml": file(group("g")) }, "--namespace=a");
  assert.deepEqual(api.changes, ["POST a g", "DELETE a old"]);
});

test("nothing is deleted after an empty or failed read, or a failed write [slow]", async (t) => {
  const api = await serve(t, { a: [group("g")], b: [group("g")] });
  const good = { "a.yaml": file(group("g")) };
  for (const [files, flags, expected] of [
    [{}, [], /no rules to sync, and groups would be deleted/],
    [{ ...good, "z.yaml": "" }, [], /z.yaml has no groups/],
    [{ ...good, "b.yaml": "groups:\n" }, [], /b.yaml has no groups/],
    [{ ...good, "b.yaml": file({ name: "g" }) }, [], /has no rules and would be deleted/],
    [good, ["--namespace=a", "--namespace=b"], /no rules for namespace "b"/],
    [{ ...good, "b.yaml": "groups: [" }, ["--allow-empty"], /not valid YAML/],
    [{ ...good, "b.yaml": file(group("big")) }, [], /limit exceeded\nnot deleted, because/],
  ] as const) {
    const { status, text } = await sync(api, files, ...flags);
    assert.match(text, expected);
    assert.equal(status, 1);
  }
  for (const listing of [
    [500, "down"],
    [404, "page not found"],
    [200, "<html>"],
    [200, ""],
  ] as const) {
    api.listing = [...listing];
    await assert.rejects(sync(api, good), /cannot read the rules at .*nothing was changed/);
  }
  api.listing = [200, stringify({ a: [group("g"), group(".")] })];
  await assert.rejects(sync(api, good), /the name "." cannot be part of a URL/);
  await assert.rejects(run(good, ["sync", "/r/a.yaml", `--url=${api.url}`]), /is not a folder/);
  assert.equal(api.changes.length, 0);
  delete api.listing;
  assert.equal((await sync(api, {}, "--allow-empty")).status, 0);
  assert.deepEqual(api.changes, ["DELETE a g", "DELETE b g"]);
});

function manifest(metadata: object, ...groups: object[]): object {
  const apiVersion = "monitoring.coreos.com/v1";
  return { apiVersion, kind: "PrometheusRule", metadata, spec: { groups } };
}

function documents(...objects: object[]): string {
  return objects.map((object) => stringify(object)).join("---\n");
}

test("sync reads PrometheusRule manifests, also in lists, and skips other kinds", async (t) => {
  const api = await serve(t, { old: [group("g")] });
  const service = { kind: "Service", metadata: { name: "s" }, spec: { ports: [] } };
  const thanos = { ...group("g"), partial_response_strategy: "" };
  const files = {
    "several.yaml": documents(
      manifest({ name: "a", namespace: "ns", labels: { role: "rules" } }, group("g")),
      service,
      { ...manifest({ name: "b" }, thanos), status: {} },
    ),
    "list.yaml": documents({
      kind: "List",
      items: [manifest({ name: "a", namespace: "other" }, group("g")), service],
    }),
    "typed.yaml": documents({
      kind: "PrometheusRuleList",
      items: [{ metadata: { name: "c" }, spec: { groups: [group("g")] } }],
    }),
    "service.yaml": documents(service),
  };
  const { status, text } = await sync(api, files);
  assert.equal(status, 0, text);
  assert.match(text, /^warning: \/r\/service.yaml:1:1: skipped: objects of kind "Service"$/m);
  assert.deepEqual(api.changes.toSorted(), [
    "DELETE old g",
    "POST b g",
    "POST c g",
    "POST ns-a g",
    "POST other-a g",
  ]);
  assert.match((await sync(api, files)).text, /0 created, 0 updated, 0 deleted, 4 unchanged.$/);
  assert.match((await run(files, ["check", "/r/service.yaml"])).text, /no rule files were found$/);
  const emptied = await sync(api, { ...files, "list.yaml": "kind: List\nitems: []\n" });
  assert.match(emptied.text, /list.yaml has no groups, and groups would be deleted/);
  assert.equal(api.changes.length, 5);
});

test("a faulty manifest is named with its line, and never skipped", async () => {
  const first = documents(manifest({ name: "a" }, group("g")));
  const second = documents(manifest({ name: "b" }, group("g")));
  for (const [from, to, expected] of [
    ["expr: up", "expr: up +", '21:17: group "g", rule 1 ("r"): could not parse expression'],
    ["name: b", "name: a", '18:7: group "g": the name is repeated in the same file'],
    ["name: b", "nmae: b", "15:3: a PrometheusRule needs metadata.name"],
    ["groups:", "group:", '17:3: unknown key "group"; did you mean groups?'],
    ["spec:", "sepc:", '16:1: unknown key "sepc"; did you mean spec?'],
    ["PrometheusRule", "PrometeusRule", "13:7: kind must be PrometheusRule or a List with items"],
    ["kind: PrometheusRule\n", "", "12:1: kind must be PrometheusRule"],
  ] as const) {
    const files = { "m.yaml": `${first}---\n${second.replace(from, to)}` };
    const { status, text } = await run(files, ["check", "/r"]);
    assert.ok(text.startsWith(`/r/m.yaml:${expected}`), text);
    assert.equal(status, 1);
  }
});

test("subfolders may reuse the names of files and groups", async (t) => {
  const api = await serve(t, {});
  const same = file(group("g"));
  const files = {
    "rules.yaml": same,
    "a/rules.yaml": same,
    "b/rules.yaml": same,
    "b/c/rules.yml": same,
    "b/named.yaml": `namespace: own\n${same}`,
  };
  assert.equal((await sync(api, files)).status, 0);
  const namespaces = ["a/rules", "b/c/rules", "b/rules", "own", "rules"];
  assert.deepEqual(Object.keys(api.stored).toSorted(), namespaces);
  for (const paths of [
    ["/r/a", "/r/b"],
    ["/r/a/rules.yaml", "/r/b/rules.yaml"],
  ]) {
    assert.equal((await run(files, ["check", ...paths])).status, 0);
  }
  const twice = await sync(api, { ...files, "a/named.yaml": files["b/named.yaml"] });
  assert.match(twice.text, /namespace "own", group "g" is defined more than once/);
});

test("manifests that Kubernetes tells apart get different namespaces", async (t) => {
  const api = await serve(t, {});
  const plain = documents(manifest({ name: "x" }, group("g")));
  const files = {
    "both.yaml": documents(
      manifest({ namespace: "a-b", name: "c" }, group("g")),
      manifest({ namespace: "a", name: "b-c" }, group("g")),
    ),
    "one/m.yaml": plain,
    "two/m.yaml": plain,
    "two/alone.json": JSON.stringify(manifest({ name: "y" }, group("g")), null, "\t"),
    "two/dashboard.json": "{}",
  };
  assert.equal((await sync(api, files)).status, 0);
  assert.deepEqual(Object.keys(api.stored).toSorted(), ["a-b/c", "a/b-c", "one/x", "two/x", "y"]);
  const twice = await sync(api, { ...files, "one/again.yaml": plain });
  assert.match(twice.text, /namespace "one\/x", group "g" is defined more than once/);
});

test("a manifest may have what the Prometheus Operator drops or converts", async (t) => {
  const api = await serve(t, {});
  const rules = [
    { alert: "A", expr: 1, for: "", labels: { page: true, level: 2 } },
    { record: "r", expr: "up", for: "", metadata: { type: "Gauge", help: "h" } },
  ];
  const loose = { name: "g", interval: "", partial_response_strategy: "WARN", rules };
  const { status, text } = await sync(api, { "m.yaml": documents(manifest({ name: "a" }, loose)) });
  assert.equal(status, 0, text);
  assert.match(text, /metadata is ignored/);
  const stored = [
    { alert: "A", expr: "1", labels: { level: "2", page: "true" } },
    { record: "r", expr: "up" },
  ];
  assert.deepEqual(api.stored["a"], [{ name: "g", rules: stored }]);
  // Prometheus refuses these in its own files.
  const plain = await run({ "p.yaml": file(loose) }, ["check", "/r"]);
  assert.match(plain.text, /interval must be a duration.*\n.*for must be a duration/);
});
