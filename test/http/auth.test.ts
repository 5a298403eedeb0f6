import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { OPERATOR } from "../../src/http/access.ts";
import { Authenticator } from "../../src/http/auth/authenticator.ts";
import { parseCredentials } from "../../src/http/auth/credentials-file.ts";
import { exposureWarning } from "../../src/http/exposure.ts";
import { HTTP_DEFAULTS, type HttpOptions } from "../../src/http/options.ts";
import {
  basic,
  bearer,
  credentialsFile,
  passwordHash,
  type TestCredential,
} from "../testkit/credentials.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { newHttpFixture } from "./http-fixture.ts";

const FILE = "/credentials.yaml";
const WRITER = { name: "writer", tenants: ["a"], scopes: ["write"] };
const ROOT = { name: "root", tenants: ["*"], scopes: ["admin", "write"] };
const PERSON = { ...WRITER, name: "person", hash: passwordHash("pass:wörd") };
/** Two polls. */
const RELOAD_MS = 4_000;

async function start(t: TestContext, options: Partial<HttpOptions> = {}) {
  const fixture = newHttpFixture({ credentialsFile: FILE, ...options });
  const { server, fileSystem } = fixture;
  const write = (credentials: readonly TestCredential[]): Promise<void> =>
    fileSystem.writeFileAtomic(FILE, credentialsFile(credentials));
  await write([WRITER, ROOT, PERSON]);
  const reached: string[] = [];
  server.routes((app) => {
    const config = { access: "write" } as const;
    app.post("/push", { config, onRequest: app.requireTenant }, ({ tenant }) => tenant);
    app.route({ ...OPERATOR, method: ["GET", "POST"], url: "/ring", handler: () => "done" });
    const onRequest = async (): Promise<void> => void reached.push("hook");
    app.post("/reserving", { config, onRequest }, () => "done");
    app.get("/undeclared", () => "secret");
  });
  const { port } = await server.listen();
  t.after(() => server.shutdown());
  const push = async (headers: Record<string, string>): Promise<string> => {
    const { statusCode, body } = await server.app.inject({ method: "POST", url: "/push", headers });
    return `${statusCode} ${body.trim()}`;
  };
  return { ...fixture, write, push, port, reached };
}

test("a route that declares no scope is denied to everybody", async (t) => {
  const { server } = await start(t);
  const answer = await server.app.inject({ url: "/undeclared", headers: bearer("root") });
  assert.deepEqual([answer.statusCode, answer.body], [403, "this route declares no scope\n"]);
});

test("a stranger gets a challenge and learns no paths", async (t) => {
  const { server } = await start(t);
  const answer = await server.app.inject({ url: "/rang" });
  assert.equal(answer.statusCode, 401);
  assert.match(String(answer.headers["www-authenticate"]), /^Basic realm="Muninn"/);
  const known = await server.app.inject({ url: "/rang", headers: bearer("writer") });
  assert.equal(known.statusCode, 404);
});

test("a credential for one tenant need not name it; one for several must", async (t) => {
  const { push } = await start(t);
  assert.equal(await push(bearer("writer")), "200 a");
  assert.equal(await push(basic("person", "pass:wörd")), "200 a");
  assert.equal(
    await push(bearer("root")),
    "401 no org id: name the tenant in the header X-Scope-OrgID, or start the server with -auth.multitenancy-enabled=false",
  );
  assert.equal(
    await push({ ...bearer("writer"), "x-scope-orgid": "*" }),
    '403 the credential "writer" is not for the tenant "*"',
  );
});

test("an expired credential gets a 401 that says so, and only with its secret", async (t) => {
  const { push, write, clock, registry } = await start(t);
  const expires = new Date(clock.nowMs() + 60_000).toISOString().replace(/\.\d+/, "");
  await write([WRITER, ROOT, PERSON].map((one) => ({ ...one, expires })));
  await clock.advance(RELOAD_MS);
  const person = basic("person", "pass:wörd");
  assert.deepEqual([await push(bearer("writer")), await push(person)], ["200 a", "200 a"]);
  const metric = await registry
    .getSingleMetric("muninn_credential_expiry_timestamp_seconds")
    ?.get();
  assert.deepEqual(
    metric?.values.map(({ labels, value }) => [labels["name"], value * 1000]),
    ["writer", "person"].map((name) => [name, Date.parse(expires)]),
  );
  await clock.advance(60_000);
  assert.equal(await push(bearer("writer")), `401 the credential "writer" expired at ${expires}`);
  assert.equal(await push(person), `401 the credential "person" expired at ${expires}`);
  assert.match(await push(basic("person", "guess")), /^401 the token, .* is wrong/);
  await write([{ ...PERSON, expires }, PERSON]);
  await clock.advance(RELOAD_MS);
  assert.equal(await push(person), "200 a");
});

test("a tenant header may be repeated, but not with another value [slow]", async (t) => {
  const { port } = await start(t);
  const push = async (name: string, tenants: string[]): Promise<string> => {
    const headers = { ...bearer(name), "x-scope-orgid": tenants };
    const sent = request({ port, host: "127.0.0.1", method: "POST", path: "/push", headers });
    const [answer] = await once(sent.end(), "response");
    return `${answer.statusCode} ${await text(answer)}`;
  };
  for (const name of ["root", "writer"]) {
    for (const count of [2, 39_000])
      assert.equal(await push(name, Array(count).fill("a")), "200 a");
  }
  assert.match(await push("root", [...Array(39_000).fill("a"), "b"]), /^400 /);
  assert.match(await push("root", ["a", "b", "a"]), /^400 tenant ID "a, b" contains unsupported/);
  assert.match(await push("writer", ["a", "b"]), /^403 /);
  assert.match(await push("writer", ["b", "b"]), /^403 .* not for the tenant "b"/);
  // Last, because it closes the connection.
  assert.match(await push("root", Array(40_000).fill("a")), /^431 /);
});

test("without multi-tenancy the credential must be for the one tenant, whatever the header says", async (t) => {
  const { push } = await start(t, { multitenancyEnabled: false });
  assert.match(await push({ ...bearer("writer"), "x-scope-orgid": "a" }), /^403 .*"anonymous"/);
  assert.equal(await push(bearer("root")), "200 anonymous");
});

test("malformed headers are wrong credentials, and a flood of them is one log line", async (t) => {
  const { push, logger } = await start(t);
  for (const authorization of [
    "",
    "Bearer",
    "Basic !!!",
    `Basic ${btoa("writer")}`,
    "Digest token-of-writer",
    `Bearer ${"x".repeat(10_000)}`,
    "Bearer pass:wörd",
  ]) {
    assert.match(await push({ authorization }), /^401 /);
  }
  const warnings = logger.lines.filter(({ level }) => level === "warn");
  assert.deepEqual(
    warnings.map(({ message }) => message),
    ["requests with a wrong credential"],
  );
});

test("credentials are added and revoked while it runs; a broken file costs no push", async (t) => {
  const { push, write, clock, fileSystem, server, registry } = await start(t);
  assert.equal(await push(basic("person", "pass:wörd")), "200 a");
  await write([{ ...WRITER, name: "new" }]);
  await clock.advance(RELOAD_MS);
  assert.equal(await push(bearer("new")), "200 a");
  assert.match(await push(bearer("writer")), /^401 /);
  assert.match(await push(basic("person", "pass:wörd")), /^401 /);

  for (const text of ["", undefined, "credentials: ["]) {
    if (text === undefined) await fileSystem.remove(FILE);
    else await fileSystem.writeFileAtomic(FILE, Buffer.from(text));
    await clock.advance(RELOAD_MS);
    assert.match(await push(bearer("new")), text ? /^503 .*credentials_file/ : /^200 a$/);
    assert.match(server.files.failures.join(), /^auth.credentials_file \(\/credentials.yaml\)/);
    assert.match(await registry.metrics(), /muninn_file_last_reload_successful\{.*\} 0/);
  }
  await write([WRITER]);
  await clock.advance(RELOAD_MS);
  assert.deepEqual(server.files.failures, []);
});

test("a valid file that is seen only once, as in mid-write, locks nobody out", async (t) => {
  const { push, write, clock } = await start(t);
  await write([ROOT]);
  await clock.advance(RELOAD_MS / 2);
  assert.equal(await push(bearer("writer")), "200 a");
});

test("it does not listen without its credentials", async () => {
  const { server } = newHttpFixture({ credentialsFile: FILE });
  await assert.rejects(server.listen(), { code: "file-unusable", message: /ENOENT/ });
  assert.equal(server.app.server.listening, false);
});

test("the audit log names who changed what, and who tried", async (t) => {
  const { server, logger, push } = await start(t);
  for (const who of [bearer("root"), bearer("writer"), {}]) {
    const headers = { ...who, "content-type": "application/x-www-form-urlencoded" };
    const payload = "forget=ingester-1&form_token=x";
    await server.app.inject({ method: "POST", url: "/ring", headers, payload });
  }
  const misled = { ...bearer("root"), "sec-fetch-site": "cross-site" };
  await server.app.inject({ method: "POST", url: "/ring", headers: misled });
  await server.app.inject({ url: "/ring", headers: bearer("root") });
  await push(bearer("writer"));
  const lines = logger.lines.filter(({ message }) => message === "audit");
  assert.deepEqual(
    lines.map(({ fields: { caller, address, path, parameters, status } }) => [
      caller,
      address,
      path,
      parameters,
      status,
    ]),
    [
      ["root", "127.0.0.1", "/ring", "forget=ingester-1", 200],
      ["writer", "127.0.0.1", "/ring", undefined, 403],
      ["root", "127.0.0.1", "/ring", undefined, 403],
    ],
  );
  assert.doesNotMatch(JSON.stringify(logger.lines), /token-of-/);
});

test("wrong passwords get few slow checks, and delay neither tokens nor known passwords", async () => {
  const clock = new TestClock();
  const authenticator = new Authenticator(clock);
  const other = { ...PERSON, name: "other", hash: passwordHash("other") };
  const load = (): void =>
    authenticator.replace(parseCredentials(credentialsFile([WRITER, PERSON, other]).toString()));
  const identify = ({ authorization }: { authorization: string }) =>
    authenticator.identify(authorization);
  load();
  const known = await identify(basic("other", "other"));

  const guesses = Array.from({ length: 1000 }, (_, n) => identify(basic("person", `guess${n}`)));
  assert.equal(guesses.filter((guess) => guess instanceof Promise).length, 2);
  assert.equal(guesses.filter((guess) => guess === "busy").length, 998);
  // None of these is a promise, also after a reload.
  load();
  assert.equal((identify(bearer("writer")) as { name: string }).name, "writer");
  assert.deepEqual(identify(basic("other", "other")), known);
  assert.equal(identify(basic("other", "guess")), "wrong");

  assert.equal(await guesses[0], "wrong");
  assert.equal(identify(basic("person", "guess0")), "wrong");
  assert.equal(clock.timersWaiting, 1, "the next check waits for a pause");
  const right = identify(basic("person", "pass:wörd"));
  await clock.advance(1_000);
  assert.equal(await guesses[1], "wrong");
  await clock.advance(1_000);
  assert.equal(((await right) as { name: string }).name, "person");
});

test("a client that hangs up while its password waits reserves nothing afterwards", async (t) => {
  const { server, push, port, clock, reached } = await start(t);
  assert.match(await push(basic("person", "wrong")), /^401 /);
  const headers = basic("person", "pass:wörd");
  const arrived = once(server.app.server, "request");
  const client = request({ host: "127.0.0.1", port, method: "POST", path: "/reserving", headers });
  client.on("error", () => undefined).end();
  const [, response] = await arrived;
  client.destroy();
  await once(response, "close");
  await clock.advance(1_000);
  assert.equal(await push(headers), "200 a");
  assert.deepEqual(reached, []);
});

test("a fault in the file is named with its line, and no secret is repeated", () => {
  const check = (lines: string, message: RegExp): void =>
    assert.throws(() => parseCredentials(`credentials:\n  - name: a\n${lines}`), { message });
  const hash = `    hash: sha256:${"0".repeat(64)}\n`;
  const rest = "    tenants: [007]\n    scopes: [read]\n";
  check(`    hash: hunter2\n${rest}`, /^line 3: credentials\[0\].hash: is not a hash(?!.*hunter2)/);
  check(`    hash: ${passwordHash("x").replace("ln=4", "ln=30")}\n${rest}`, /is not a hash/);
  check(`${hash}    tenants: [a|b]\n    scopes: [read]`, /^line 4: .*multiple org IDs/);
  check(
    `${hash}    tenants: [a]\n    scopes: [raed]`,
    /^line 5: .*"write"\|"read"\|"rules"\|"admin"/,
  );
  check(`${hash}    scopes: [read]`, /^line 2: credentials\[0\].tenants/);
  check(`${hash}${rest}    until: never`, /"until"/);
  check(`${hash}${rest}    expires: never`, /^line 6: .*expires: must be like/);
  check(`${hash}${rest}  - name: b\n${hash}${rest}`, /^line 7: .*the same token/);
  const [parsed] = parseCredentials(`credentials:\n  - name: a\n${hash}${rest}`);
  assert.deepEqual(parsed?.tenants, new Set(["007"]));
});

test("listening beyond loopback without protection is warned of", () => {
  for (const address of ["127.0.0.1", "127.0.3.1", "::1", "::ffff:127.0.0.1"]) {
    assert.equal(exposureWarning(HTTP_DEFAULTS, address), undefined);
  }
  for (const address of ["::", "0.0.0.0", "10.127.0.1"]) {
    assert.match(exposureWarning(HTTP_DEFAULTS, address) ?? "", /without authentication/);
  }
  const withFile = { ...HTTP_DEFAULTS, credentialsFile: FILE };
  assert.match(exposureWarning(withFile, "::") ?? "", /without TLS/);
});
