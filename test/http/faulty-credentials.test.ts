/** What each credential may do while the credentials file has a fault. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { digestOf } from "../../src/http/auth/secret-hash.ts";
import { basic, bearer, passwordHash, tokenOf } from "../testkit/credentials.ts";
import { newHttpFixture } from "./http-fixture.ts";

const FILE = "/credentials.yaml";

function entry(name: string, scopes: string, tenants = "a, b", more = ""): string {
  const hash = name === "person" ? passwordHash("word") : `sha256:${digestOf(tokenOf(name))}`;
  return `  - name: ${name}\n    hash: ${hash}\n    tenants: [${tenants}]\n    scopes: [${scopes}]\n${more}`;
}

const OPS = entry("ops", "admin", '"*"');
const LEAVER = entry("leaver", "read, write");
const READER = entry("reader", "read");
const SENDER = entry("sender", "write");
const PERSON = entry("person", "read, write");
const HEAD = `credentials:\n${OPS}`;
const GOOD = HEAD + LEAVER + READER + SENDER + PERSON;

async function start(t: TestContext) {
  const { server, fileSystem, clock, registry } = newHttpFixture({ credentialsFile: FILE });
  await fileSystem.writeFileAtomic(FILE, Buffer.from(GOOD));
  server.routes((app) => {
    const onRequest = app.requireTenant;
    app.post("/write", { config: { access: "write" }, onRequest }, () => "stored");
    app.post("/read", { config: { access: "read", policy: "filters" }, onRequest }, ({ policy }) =>
      (policy ?? [])
        .flat(2)
        .map(({ value }) => value)
        .join(),
    );
    app.post("/status", { config: { access: "operator", showsHealth: true } }, () => "status");
    app.post("/flush", { config: { access: "operator" } }, () => "flushed");
  });
  await server.listen();
  t.after(() => server.shutdown());
  const ask = (name: string, path: string, tenant = "a") => {
    const headers = {
      ...(name === "person" ? basic(name, "word") : bearer(name)),
      ...(name !== "ops" && tenant !== "" && { "x-scope-orgid": tenant }),
    };
    return server.app.inject({ method: "POST", url: `/${path}`, headers });
  };
  /** Each key is a name and a path, and perhaps a tenant. */
  const expect = async (text: string | undefined, statuses: Record<string, number>) => {
    if (text === undefined) await fileSystem.remove(FILE);
    else await fileSystem.writeFileAtomic(FILE, Buffer.from(text));
    await clock.advance(4_000);
    const found: Record<string, number> = {};
    for (const key of Object.keys(statuses)) {
      const [name = "", path = "", tenant] = key.split(" ");
      found[key] = (await ask(name, path, tenant)).statusCode;
    }
    assert.deepEqual(found, statuses, text);
  };
  return { server, registry, ask, expect };
}

test("a removed token is refused whatever the typo elsewhere, and senders go on [slow]", async (t) => {
  const { server, registry, expect } = await start(t);
  for (const [right, typo] of [
    ["[write]", "[wirte]"],
    ["scopes", "scope"],
    ["[a, b]", "[a, b"],
    ["name: sender", 'name: "sender'],
    ["    tenants", "\ttenants"],
    ["    tenants", "   tenants"],
    ["    scopes", "  - scopes"],
    ["hash:", "hsah:"],
    ["name: sender", "name: sender\n    name: again"],
    ["[write]", "[write]\n    expires: soon"],
  ] as const) {
    for (const removed of ["", LEAVER.replaceAll(/^ /gm, "#")]) {
      await expect(HEAD + removed + READER + SENDER.replace(right, typo) + PERSON, {
        "leaver read": 401,
        "leaver write": 503,
        "sender write": 200,
        "sender write c": 503,
        "reader read": 200,
        "person read": 200,
        "person write": 200,
        "ops flush": 200,
      });
      assert.match(server.files.failures.join(), /^auth.credentials_file .* line \d+/);
    }
  }
  assert.match(await registry.metrics(), /muninn_file_last_reload_successful\{.*\} 0/);
  await expect(HEAD + READER + SENDER, { "leaver write": 401, "sender write c": 403 });
  assert.deepEqual(server.files.failures, []);
});

test("a faulty file narrows at once, and widens only when it is repaired", async (t) => {
  const { ask, expect } = await start(t);
  const team = "    selectors: ['{ns=\"team\"}']\n";
  const narrowed = entry("leaver", "read", "a") + entry("reader", "read", "a, b, c", team);
  const edited = HEAD + narrowed + entry("new", "read, write");
  await expect(`${edited + SENDER}    oops: [\n`, {
    "leaver read": 200,
    "leaver read b": 403,
    "leaver write": 503,
    "reader read c": 403,
    "new read": 401,
    "new write": 503,
  });
  assert.equal((await ask("reader", "read")).body, "team");
  await expect(edited, { "reader read c": 200, "new read": 200, "new write": 200 });
  await expect(`${edited.replace("team", "other")}oops`, { "reader read": 503 });
  await expect(HEAD + entry("sender", "write", "a"), { "sender write ": 200 });
  await expect(`${HEAD + entry("sender", "write", "b")}  - name: oops`, { "sender write ": 503 });
});

test("an entry with a typo reads nothing, since the typo may be in a new restriction", async (t) => {
  const { expect } = await start(t);
  for (const line of [
    "    selector: ['{ns=\"a\"}']",
    "    selectors: ['{ns=a}']",
    '    selectors: [\'{ns="a"}]',
    "  - selectors: ['{ns=\"a\"}']",
    "selectors: ['{ns=\"a\"}']",
    "    expires: 2020-13-01",
  ]) {
    await expect(`${HEAD + READER + line}\n${SENDER}`, { "reader read": 503, "sender write": 200 });
  }
  await expect(HEAD + entry("sender", "read", "a", "    oops: 1\n"), { "sender write": 503 });
});

test("a half-written, empty or missing file costs no samples, and the operator sees it", async (t) => {
  const { expect } = await start(t);
  const half = HEAD + READER.slice(0, 40);
  await expect(half, { "leaver read": 401, "sender write": 503, "ops status": 200 });
  await expect(GOOD, { "sender write": 200 });
  for (const text of ["", "\n", undefined]) {
    await expect(text, {
      "leaver read": 503,
      "sender write": 200,
      "ops flush": 503,
      "ops status": 200,
      "reader status": 403,
    });
  }
  await expect("credentials:\n", { "leaver read": 401, "leaver write": 503 });
  await expect(`credentials:\n${SENDER}oops`, { "ops status": 401 });
  await expect(GOOD, { "leaver read": 200, "ops flush": 200 });
});

test("a token that a faulty file removed stays refused when the file is then emptied or moved away", async (t) => {
  const { expect } = await start(t);
  const refused = { "ops status": 401, "leaver write": 503, "sender write": 200 };
  for (const text of [`credentials:\n${SENDER}oops`, "", undefined]) await expect(text, refused);
});
