/** Members whose credentials or runtime file differ. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import { credentialsDigest, parseCredentials } from "../../src/http/auth/credentials-file.ts";
import { filesCheck } from "../../src/ui/files-check.ts";
import { bearer, credentialsFile, passwordHash } from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { during } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

const OPS = { name: "ops", tenants: ["*"], scopes: ["admin"] };
const OLD = { name: "old", tenants: ["a"], scopes: ["read"] };
const LIMITS = "overrides: {a: {ingestion_rate: 5, max_global_series_per_user: 7}}\n";
const SAME_LIMITS =
  "# Mine.\noverrides: {a: {max_global_series_per_user: 7, ingestion_rate: 5}}\ningester_limits: {max_series: 9}\n";

test("the status page and a metric name the member whose file differs, until it has the others' [slow]", async () => {
  const shared = { ...newNetwork(), join: ["10.0.0.1"] };
  const { clock } = shared;
  const defaults = defaultConfig();
  const config = {
    auth: { ...defaults.auth, credentialsFile: "/credentials" },
    runtimeConfig: { ...defaults.runtimeConfig, files: ["/runtime"] },
  };
  const start = async (id: string, limits: string) => {
    const disk = new MemoryFileSystem();
    await disk.writeFileAtomic("/credentials", credentialsFile([OPS, OLD]));
    await disk.writeFileAtomic("/runtime", Buffer.from(limits));
    const fixture = member(id, ["distributor"], { ...shared, disk, config });
    await during(clock, fixture.app.start());
    return { ...fixture, disk };
  };
  const all = [
    await start("10.0.0.1", LIMITS),
    await start("10.0.0.2", SAME_LIMITS),
    await start("10.0.0.3", LIMITS),
  ] as const;
  const withoutFiles = member("10.0.0.4", ["query-frontend"], shared);
  await during(clock, withoutFiles.app.start());
  const seen = async () => {
    await clock.advance(20_000);
    const headers = { ...bearer("ops"), accept: "application/json" };
    const ask = async ({ server }: (typeof all)[number], url: string) =>
      (await during(clock, server.app.inject({ url, headers }))).body;
    const status: { problems: string[]; checks: { note: string }[] } = JSON.parse(
      await ask(all[0], "/status"),
    );
    const metrics = await Promise.all(all.map((one) => ask(one, "/metrics")));
    return {
      notes: status.checks
        .map(({ note }) => note)
        .filter((note) => note.includes("version"))
        .join("\n"),
      problems: status.problems.filter((text) => text.startsWith("Members differ")).length,
      odd: metrics.map(
        (text) => /^muninn_file_differs\{setting="(.*)"\} 1$/m.exec(text)?.[1] ?? "",
      ),
    };
  };
  const agreed = { notes: "", problems: 0, odd: ["", "", ""] };
  assert.deepEqual(await seen(), agreed);

  for (const { disk } of all.slice(0, 2))
    await disk.writeFileAtomic("/credentials", credentialsFile([OPS]));
  await all[1].disk.writeFileAtomic("/runtime", Buffer.from(SAME_LIMITS.replace("5", "6")));
  const { notes, ...rollout } = await seen();
  assert.match(notes, /one version on 10.0.0.1\S*, 10.0.0.2\S*; another on 10.0.0.3.* rollout/);
  assert.match(notes, /one version on 10.0.0.1\S*, 10.0.0.3\S*; another on 10.0.0.2.* rollout/);
  assert.deepEqual(rollout, {
    problems: 0,
    odd: ["", "runtime_config.file", "auth.credentials_file"],
  });
  await all[1].disk.writeFileAtomic("/runtime", Buffer.from(SAME_LIMITS));
  await clock.advance(20_000);
  const [left = assert.fail(), ...more] =
    all[0].app.parts.cluster?.fileVersions.differences() ?? [];
  assert.ok(left.forMs > 30_000 && more.length === 0);
  assert.match(
    filesCheck({ ...left, forMs: 15 * 60_000 }).problem ?? "",
    /^Members differ in auth.*10.0.0.3/,
  );
  await all[2].disk.writeFileAtomic("/credentials", credentialsFile([OPS]));
  assert.deepEqual(await seen(), agreed);
  await during(clock, Promise.all([...all, withoutFiles].map(({ app }) => app.stop())));
});

test("the digest of credentials covers what they allow, and nothing of a password", () => {
  const digest = (...credentials: Parameters<typeof credentialsFile>[0]): string =>
    credentialsDigest(parseCredentials(credentialsFile(credentials).toString()));
  assert.equal(digest(OPS, OLD), digest(OLD, OPS));
  // The test's hashes have the same salt.
  assert.equal(
    digest({ ...OLD, hash: passwordHash("one") }),
    digest({ ...OLD, hash: passwordHash("two") }),
  );
  const changes = [
    {},
    { tenants: ["b"] },
    { scopes: ["write"] },
    { expires: "2999-01-01" },
    { selectors: ["up"] },
    { hash: `sha256:${"a".repeat(64)}` },
  ];
  assert.equal(
    new Set(changes.map((change) => digest({ ...OLD, ...change }))).size,
    changes.length,
  );
});
