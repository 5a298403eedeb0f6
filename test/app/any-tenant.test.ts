/** `X-Scope-OrgID: *`, with the real handlers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { InjectOptions } from "fastify";
import { defaultConfig } from "../../src/config/defaults.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { type AppFixture, during, newApp, push, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

const ANY = { "x-scope-orgid": "*" };
const QUERY = "/prometheus/api/v1/query?query=up";

function ask({ server, clock }: AppFixture, request: InjectOptions) {
  return during(clock, server.app.inject(request));
}

/** The tenants in the result, or the error. */
async function tenantsIn(fixture: AppFixture, url = QUERY, headers = {}): Promise<unknown> {
  const response = await ask(fixture, { url, headers: { ...ANY, ...headers } });
  const { data, error } = response.json();
  if (response.statusCode !== 200) return `${response.statusCode} ${error}`;
  const series: { metric: Record<string, string> }[] = data.result;
  return series.map(({ metric }) => metric["__tenant_id__"] ?? "").sort();
}

test("* reads every tenant from its first sample, past the caches and up to the limit [slow]", async () => {
  const fixture = newApp({ config: { tenantFederation: { enabled: true, maxTenants: 3 } } });
  const { app, server, clock } = fixture;
  await during(clock, app.start());
  assert.match(String(await tenantsIn(fixture)), /^400 .* no tenant has data yet/);
  const atMs = clock.nowMs() - 1_800_000;
  const range = `/prometheus/api/v1/query_range?query=up&step=60&start=${atMs / 1000}&end=${atMs / 1000 + 240}`;
  const tenants: string[] = [];
  for (const [header, tenant] of [
    ["\\*", "*"],
    ["a", "a"],
    ["b", "b"],
  ] as const) {
    assert.equal((await during(clock, push(server, header, atMs))).status, 200);
    tenants.push(tenant);
    for (const _again of [1, 2]) assert.deepEqual(await tenantsIn(fixture, range), tenants);
    const url = "/prometheus/api/v1/label/__tenant_id__/values";
    assert.deepEqual((await ask(fixture, { url, headers: ANY })).json().data, tenants);
  }
  assert.deepEqual(await tenantsIn(fixture, range, { "x-scope-orgid": "\\*|b" }), ["*", "b"]);
  await during(clock, push(server, "c", atMs));
  assert.match(String(await tenantsIn(fixture)), /^400 .*max: 3, actual: 4.*max-tenants/);
  const deletion = { method: "POST", url: "/compactor/delete_tenant" } as const;
  await ask(fixture, { ...deletion, headers: { "x-scope-orgid": "\\*" } });
  assert.deepEqual(await tenantsIn(fixture, range), ["a", "b", "c"]);
  await during(clock, app.stop());
});

test("no route takes * for the name of a tenant [slow]", async () => {
  const fixture = newApp({
    config: { ruler: { ...defaultConfig().ruler, federationEnabled: true } },
  });
  const { app, server, clock } = fixture;
  const routes: InjectOptions[] = [];
  server.app.addHook("onRoute", ({ method, url, config }) => {
    if (config?.access === "public") return;
    for (const one of [method].flat()) {
      if (one !== "HEAD") routes.push({ method: one as "GET", url: url.replace(/:\w+/g, "job") });
    }
  });
  const succeededAs = new Set<string>();
  server.app.addHook("onSend", async ({ tenant, url }, { statusCode }) => {
    if (statusCode < 400) succeededAs.add(tenant || url);
  });
  await during(clock, app.start());
  await during(clock, push(server, "a", clock.nowMs()));
  await during(clock, push(server, "b", clock.nowMs()));
  succeededAs.clear();
  for (const header of ["*", "a|*"]) {
    for (const { url, ...route } of routes) {
      const headers = { "x-scope-orgid": header };
      await ask(fixture, { ...route, url: `${url as string}?query=up&match[]=up`, headers });
    }
  }
  assert.deepEqual([...succeededAs], ["a|b"]);
  const refused = await during(clock, push(server, "*", clock.nowMs()));
  assert.match(`${refused.status} ${refused.body}`, /^400 name the tenant/);
  assert.match(String(await tenantsIn(fixture, "/prometheus/api/v1/alerts")), /^400 .*name/);
  const group = await ask(fixture, {
    method: "POST",
    url: "/prometheus/config/v1/rules/all",
    headers: { "x-scope-orgid": "a" },
    body: '{name: g, source_tenants: ["*"], rules: [{record: r, expr: up}]}',
  });
  assert.match(`${group.statusCode} ${group.body}`, /^400 .*source_tenants: name each tenant/);
  await during(clock, app.stop());
});

test("* is the tenants of the credential [slow]", async () => {
  const disk = new MemoryFileSystem();
  const scopes = ["read", "write"];
  const credentials = Object.entries({ all: ["*"], two: ["a", "c"], one: ["b"] });
  const file = credentialsFile(credentials.map(([name, tenants]) => ({ name, tenants, scopes })));
  await disk.writeFileAtomic("/credentials.yaml", file);
  const auth = { ...defaultConfig().auth, credentialsFile: "/credentials.yaml" };
  const fixture = newApp({ disk, config: { auth } });
  const { app, clock } = fixture;
  await during(clock, app.start());
  for (const tenant of ["a", "b", "c", "\\*"]) {
    const headers = {
      ...bearer("all"),
      "x-scope-orgid": tenant,
      "content-encoding": "snappy",
      "content-type": "application/x-protobuf",
    };
    const body = Buffer.from(writeBody(namedSeries("up", {}, [[clock.nowMs(), 1]])));
    await ask(fixture, { method: "POST", url: "/api/v1/push", headers, body });
  }
  assert.deepEqual(await tenantsIn(fixture, QUERY, bearer("all")), ["*", "a", "b", "c"]);
  assert.deepEqual(await tenantsIn(fixture, QUERY, bearer("two")), ["a", "c"]);
  assert.deepEqual(await tenantsIn(fixture, QUERY, bearer("one")), ["b"]);
  const own = { ...bearer("one"), accept: "application/json" };
  const recorded = await ask(fixture, { url: "/queries/statistics?tenant=b", headers: own });
  assert.match(recorded.body, /"tenant":"b"/);
  const statistics = {
    url: "/prometheus/api/v1/user_stats",
    headers: { ...ANY, ...bearer("one") },
  };
  assert.equal((await ask(fixture, statistics)).json().numSeries, 1);
  const literal = { ...bearer("two"), "x-scope-orgid": "\\*" };
  assert.match(String(await tenantsIn(fixture, QUERY, literal)), /^403/);
  await during(clock, app.stop());
});

test("a frontend finds tenants in the ingesters and in the bucket, or refuses [slow]", async () => {
  const shared = { ...newNetwork(), replicationFactor: 1, multitenancy: true, join: ["10.0.0.1"] };
  const { clock } = shared;
  const store = member("10.0.0.1", ["ingester", "distributor", "querier"], shared);
  await during(clock, store.app.start());
  const frontend = member("10.0.0.2", ["query-frontend"], shared);
  const readAs: string[] = [];
  frontend.server.app.addHook("onSend", async ({ tenant }) => void readAs.push(tenant));
  await during(clock, frontend.app.start());
  await until(clock, () =>
    [store, frontend].every(
      ({ app }) =>
        app.readiness().isReady &&
        app.parts.rings?.ingester.view.members[0]?.instance.state === "ACTIVE",
    ),
  );
  await during(clock, push(store.server, "new", clock.nowMs()));
  assert.deepEqual(await tenantsIn(frontend), ["new"]);
  const bucket = store.app.parts.bucket?.ungated("test") ?? assert.fail();
  await bucket.put("old/markers/any", Buffer.from("{}"));
  assert.deepEqual(await tenantsIn(frontend), ["new"]);
  assert.deepEqual(readAs, ["new|new", "new|old"]);
  await during(clock, store.app.stop());
  assert.match(String(await tenantsIn(frontend)), /^5\d\d /);
  await during(clock, frontend.app.stop());
});
