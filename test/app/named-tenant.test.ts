/** Behind a gateway that sets X-Scope-OrgID, with default settings and the real handlers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { InjectOptions } from "fastify";
import { defaultConfig } from "../../src/config/defaults.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { during, newApp, push } from "./app-fixture.ts";

type Method = NonNullable<InjectOptions["method"]>;

const AS_A = { "x-scope-orgid": "team-a" };
const GROUP = (name: string): string =>
  `{name: ${name}, rules: [{record: ${name}, expr: ${name}}]}`;

async function startApp(options: Parameters<typeof newApp>[0] = {}) {
  const { app, server, clock } = newApp(options);
  const routes: { method: Method; url: string }[] = [];
  server.app.addHook("onRoute", ({ method, url }) => {
    for (const one of [method].flat()) routes.push({ method: one as Method, url });
  });
  server.routes((scope) => void scope.get("/undeclared", () => "private"));
  await during(clock, app.start());
  const ask = (request: InjectOptions) => during(clock, server.app.inject(request));
  return { app, server, clock, routes, ask };
}

test("no route shows a tenant anything of another, or lets it act on the process [slow]", async () => {
  const { app, server, clock, routes, ask } = await startApp({ warnings: ["about private"] });
  for (const [tenant, name] of [
    ["team-a", "own"],
    ["team-b", "private"],
  ] as const) {
    const series = [namedSeries(name, { job: name }, [[clock.nowMs(), 1]])];
    assert.equal((await during(clock, push(server, tenant, 0, series))).status, 200);
    const headers = { "x-scope-orgid": tenant };
    const url = `/prometheus/config/v1/rules/${name}`;
    assert.equal((await ask({ method: "POST", url, headers, body: GROUP(name) })).statusCode, 202);
    await ask({ url: `/prometheus/api/v1/query?query=${name}`, headers });
  }
  for (const url of ["/ruler/rule_groups", "/queries/statistics", "/ready"]) {
    assert.match((await ask({ url })).body, /private/, url);
  }
  assert.match((await ask({ url: "/ingester/tenants" })).body, /team-b/);

  const all = encodeURIComponent('{job!=""}');
  const question = `query=${all}&match[]=${all}&selector=${all}`;
  // Deleting the tenant itself comes last, so that the others have something to show.
  for (const { method, url: pattern } of routes.toSorted(
    (one, other) => Number(one.method !== "GET") - Number(other.method !== "GET"),
  )) {
    if (pattern.startsWith("/ui/") || method === "HEAD") continue;
    const path = pattern.replace(":tenant", "team-b").replace(/:\w+/g, "job");
    for (const [accept, other] of [
      ["application/json", ""],
      ["text/html", ""],
      ["application/json", "&tenant=team-b"],
      ["text/html", "&tenant=team-b"],
    ] as const) {
      const url = `${path}?${question}${other}`;
      const { body } = await ask({ method, url, headers: { ...AS_A, accept } });
      // A page may repeat the name that it was asked for.
      assert.doesNotMatch(body, other === "" ? /private|team-b/ : /private/, `${method} ${url}`);
    }
  }
  assert.equal(app.readiness().isReady, true);
  assert.equal((await during(clock, push(server, "team-b", clock.nowMs()))).status, 200);
  assert.match((await ask({ url: "/ruler/rule_groups" })).body, /private/);
  await during(clock, app.stop());
});

test("a tenant's pages and the health checks work through the gateway, and a client's own header adds no tenant", async () => {
  const { app, clock, ask } = await startApp();
  const explore = await ask({ url: "/", headers: AS_A });
  assert.match(explore.body, /data-tenants="" data-own-tenants="team-a"/);
  for (const url of ["/ready", "/-/healthy", "/queries", "/ruler/rules", "/cardinality"]) {
    assert.equal((await ask({ url, headers: AS_A })).statusCode, 200, url);
  }
  assert.equal((await ask({ url: "/undeclared", headers: AS_A })).statusCode, 403);
  for (const url of ["/queries", "/ruler/rules?tenant=team-b", "/cardinality?tenant=team-b"]) {
    const statusWith = async (header: string): Promise<number> =>
      (await ask({ url, headers: { "x-scope-orgid": header } })).statusCode;
    assert.equal(await statusWith("x|team-b|, team-a"), 400, url);
    assert.equal(await statusWith(""), 401, url);
  }
  await during(clock, app.stop());
});

test("without multi-tenancy the header means nothing [slow]", async () => {
  const auth = { ...defaultConfig().auth, multitenancyEnabled: false };
  const { app, clock, ask } = await startApp({ config: { auth } });
  for (const url of ["/metrics", "/status", "/config"]) {
    assert.equal((await ask({ url, headers: AS_A })).statusCode, 200, url);
  }
  await during(clock, app.stop());
});
