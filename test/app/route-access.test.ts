/** Every route of the whole program, with every kind of credential. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import type { InjectOptions } from "fastify";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Access } from "../../src/http/access.ts";
import {
  basic,
  bearer,
  credentialsFile,
  passwordHash,
  type TestCredential,
  tokenOf,
} from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { during, newApp } from "./app-fixture.ts";

/** What each path must ask for; the first match counts, and all other paths are the operator's. */
const EXPECTED: readonly (readonly [RegExp, Access])[] = [
  [/^\/ready$|^\/prometheus\/$|\/-\/(ready|healthy)$|^\/ui\/|\/status\/buildinfo$/, "public"],
  [/^\/(graph)?$/, "page"],
  [/^\/metrics$/, "monitor"],
  [/^\/queries(\/statistics)?$|^\/(ruler\/rules|cardinality|ingester\/tenants|usage)$/, "team"],
  [/\/status\/(config|flags|runtimeinfo)$/, "operator"],
  [/\/api\/(v1|prom)\/(push|write|receive)$|^\/api\/v1\/upload\//, "write"],
  [/\/otlp\/v1\/metrics$/, "write"],
  [/\/admin\/tsdb\/|^\/(compactor|ruler)\/delete_tenant/, "admin"],
  [/^\/prometheus\/config\/v1\/(rules|backfill)/, "rules"],
  [/^(\/prometheus)?\/(api\/v1\/|federate$)/, "read"],
];

const CREDENTIALS: readonly TestCredential[] = [
  ...["write", "read", "rules", "admin"].flatMap((scope) => [
    { name: `${scope}-a`, tenants: ["a"], scopes: [scope] },
    { name: `${scope}-all`, tenants: ["*"], scopes: [scope] },
  ]),
  { name: "owner-ab", tenants: ["a", "b"], scopes: ["write", "read", "rules", "admin"] },
  { name: "person", tenants: ["a"], scopes: ["read"], hash: passwordHash("secret") },
];

/** Who gets in, by the header X-Scope-OrgID. */
function admitted(access: Access, tenant: string): readonly string[] {
  if (["operator", "monitor"].includes(access)) return ["admin-all"];
  if (access === "team") return ["admin-all", ...admitted("read", tenant)];
  if (access === "rules-read") return [...admitted("read", tenant), ...admitted("rules", tenant)];
  if (access === "page")
    return ["read-a", "read-all", "admin-a", "admin-all", "owner-ab", "person"];
  return [
    `${access}-all`,
    ...(tenant === "a|c" ? [] : ["owner-ab"]),
    ...(tenant === "a" ? [`${access}-a`] : []),
    ...(tenant === "a" && access === "read" ? ["person"] : []),
  ];
}

const PASSED = 299;

interface Route {
  readonly method: NonNullable<InjectOptions["method"]>;
  readonly url: string;
  readonly access: Access | undefined;
}

function isForOperator({ access }: Route): boolean {
  return access === "operator" || access === "monitor";
}

/** No handler runs: a request that gets that far is answered with PASSED. */
async function startApp(hasCredentials: boolean) {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/credentials.yaml", credentialsFile(CREDENTIALS));
  const { auth, distributor, tenantFederation, memberlist, server, ring } = defaultConfig();
  const local = "127.0.0.1";
  const fixture = newApp({
    disk,
    explicit: ["memberlist.join_members"],
    config: {
      auth: { ...auth, credentialsFile: hasCredentials ? "/credentials.yaml" : "" },
      distributor: { ...distributor, haTracker: { enable: true } },
      tenantFederation: { ...tenantFederation, enabled: true },
      // A member of a cluster has more pages. Nobody is at this address of the simulated network.
      memberlist: { ...memberlist, joinMembers: ["10.0.0.9"] },
      ring: { ...ring, replicationFactor: 1 },
      server: {
        ...server,
        httpListenAddress: local,
        httpListenPort: 0,
        rpcListenAddress: local,
        rpcListenPort: 0,
      },
    },
  });
  const routes: Route[] = [];
  const { app } = fixture.server;
  app.addHook("onRoute", ({ method, url, config }) => {
    for (const one of [method].flat()) {
      routes.push({ method: one as Route["method"], url, access: config?.access });
    }
  });
  app.addHook("preHandler", (_request, reply) => void reply.code(PASSED).send());
  await during(fixture.clock, fixture.app.start());
  const statusOf = async (route: Omit<Route, "access">, headers: Record<string, string>) => {
    const url = route.url.replace(/:\w+/g, "a");
    // OTLP refuses a request without it before the handler.
    const type = url.includes("/otlp/") ? { "content-type": "application/x-protobuf" } : {};
    const request = { method: route.method, url, headers: { ...type, ...headers } };
    return (await app.inject(request)).statusCode;
  };
  return { routes, statusOf, stop: () => during(fixture.clock, fixture.app.stop()) };
}

test("every route lets in exactly the credentials with its scope and tenants", async () => {
  const { routes, statusOf, stop } = await startApp(true);
  for (const path of [
    "/api/v1/push",
    "/prometheus/api/v1/query",
    "/memberlist",
    "/ingester/mode",
  ]) {
    assert.ok(
      routes.some(({ url }) => url === path),
      `${path} is not among ${routes.length} routes`,
    );
  }
  for (const route of routes) {
    const where = `${route.method} ${route.url}`;
    const ofPath = EXPECTED.find(([pattern]) => pattern.test(route.url))?.[1] ?? "operator";
    const isRead = ["GET", "HEAD"].includes(route.method);
    const isProbe = route.method === "OPTIONS" && route.url === "/";
    const access = isProbe ? "public" : ofPath === "rules" && isRead ? "rules-read" : ofPath;
    assert.equal(route.access, access, `${where} must declare config.access (src/http/access.ts)`);
    for (const headers of [{}, bearer("nobody"), basic("read-a", tokenOf("admin-all"))]) {
      const status = await statusOf(route, { ...headers, "x-scope-orgid": "a" });
      assert.equal(status, access === "public" ? PASSED : 401, where);
    }
    if (access === "public") continue;
    if (access === "monitor") assert.equal(await statusOf(route, bearer("read-all")), PASSED);
    const isForTenant = ["write", "read", "rules", "rules-read", "admin", "team"].includes(access);
    for (const tenant of isForTenant ? ["a", "b", "a|b", "a|c"] : ["a"]) {
      for (const { name } of CREDENTIALS) {
        const asToken = tenant === "b" ? basic(name, tokenOf(name)) : bearer(name);
        const headers = name === "person" ? basic(name, "secret") : asToken;
        const status = await statusOf(route, { ...headers, "x-scope-orgid": tenant });
        // Only queries and pages take several tenants.
        const isFederated =
          ["read", "team"].includes(access) && !route.url.endsWith("/user_limits");
        const passed = tenant.includes("|") && !isFederated ? 400 : PASSED;
        const expected: number = admitted(access, tenant).includes(name) ? passed : 403;
        assert.equal(status, expected, `${where} by ${name} for ${tenant}`);
      }
    }
  }
  await stop();
});

test("without credentials too, another site can change nothing, and can still send queries [slow]", async () => {
  const { routes, statusOf, stop } = await startApp(false);
  const headers = { "sec-fetch-site": "cross-site" };
  for (const route of routes) {
    const tenant = isForOperator(route) ? {} : { "x-scope-orgid": "a" };
    const isRead = ["GET", "HEAD", "OPTIONS"].includes(route.method) || route.access === "read";
    const expected = isRead && route.url !== "/ingester/flush" ? PASSED : 403;
    assert.equal(
      await statusOf(route, { ...headers, ...tenant }),
      expected,
      `${route.method} ${route.url}`,
    );
  }
  for (const method of ["GET", "HEAD"] as const) {
    for (const url of ["/ingester/mode?mode=READONLY", "/ingester/mode?%6dode=READONLY"]) {
      assert.equal(await statusOf({ method, url }, headers), 403);
      assert.equal(await statusOf({ method, url }, { "user-agent": "curl/8" }), PASSED);
    }
  }
  await stop();
});

test("a request that names tenants reaches no route of the operator [slow]", async () => {
  const { routes, statusOf, stop } = await startApp(false);
  for (const route of routes) {
    const where = `${route.method} ${route.url}`;
    if (!isForOperator(route)) {
      assert.equal(await statusOf(route, { "x-scope-orgid": "a" }), PASSED, where);
      continue;
    }
    assert.equal(await statusOf(route, {}), PASSED, where);
    for (const tenant of ["a", "a|b", "*", "a, b", ""]) {
      assert.equal(await statusOf(route, { "x-scope-orgid": tenant }), 403, `${where} ${tenant}`);
    }
  }
  await stop();
});

test("the routes that only other targets have declare their access too", async () => {
  for (const target of ["sidecar", "distributor"] as const) {
    const { app, server } = newApp({ config: { target: [target] } });
    const declared = new Map<string, Access | undefined>();
    server.app.addHook("onRoute", ({ method, url, config }) => {
      declared.set(`${method.toString()} ${url}`, config?.access);
    });
    await server.app.ready();
    assert.equal(declared.get("GET /"), "operator", target);
    assert.deepEqual(
      [...declared].filter(([, access]) => access === undefined),
      [],
    );
    await app.stop();
  }
});

test("docs/reference/http-api.md names every route", async () => {
  const { routes, stop } = await startApp(false);
  await stop();
  const page = await readFile(new URL("../../docs/reference/http-api.md", import.meta.url), "utf8");
  const spans = Array.from(page.matchAll(/`(\/[^`? ]*)/g), ([, path = ""]) => path);
  const named = new Set(spans.map((path) => path.replace(/\{\w+\}/g, ":")));
  const missing = routes
    .map(({ url }) => url.replace(/:\w+/g, ":"))
    // The pages' styles and scripts are no API.
    .filter((url) => !url.startsWith("/ui/"))
    .filter((url) => !named.has(url) && !named.has(url.replace(/^\/prometheus(?=\/.)/, "")));
  assert.deepEqual([...new Set(missing)], []);
});
