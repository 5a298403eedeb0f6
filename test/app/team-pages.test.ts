/** The pages of a team, and the queries of a cluster, with credentials and members of different targets. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { type AppFixture, during, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

const CREDENTIALS = credentialsFile([
  { name: "own", tenants: ["team-a"], scopes: ["read"] },
  { name: "private", tenants: ["team-b"], scopes: ["read"] },
  { name: "shop", tenants: ["team-a"], scopes: ["read"], selectors: ['{job="shop"}'] },
  { name: "bank", tenants: ["team-a"], scopes: ["read"], selectors: ['{job="bank"}'] },
  { name: "ops", tenants: ["*"], scopes: ["read", "write", "rules", "admin"] },
]);
const HTML = { accept: "text/html" };
const JSON_TYPE = { accept: "application/json" };
const QUERY = "/prometheus/api/v1/query?query=";

async function startCluster(t: TestContext) {
  const shared = { ...newNetwork(), replicationFactor: 1, multitenancy: true };
  const { clock } = shared;
  const start = async (id: string, target: Parameters<typeof member>[1]) => {
    const disk = new MemoryFileSystem();
    await disk.writeFileAtomic("/credentials.yaml", CREDENTIALS);
    const one = member(id, target, {
      ...shared,
      disk,
      credentialsFile: "/credentials.yaml",
      join: ["10.0.0.1"],
      explicit: ["memberlist.join_members"],
      memberlist: { nodeName: id },
      tenantFederation: { ...defaultConfig().tenantFederation, enabled: true },
    });
    await during(clock, one.app.start());
    return one;
  };
  const whole = await start("10.0.0.1", ["all"]);
  const frontend = await start("10.0.0.2", ["query-frontend"]);
  const distributor = await start("10.0.0.3", ["distributor"]);
  await clock.advance(5000);
  const send = (
    { server }: AppFixture,
    name: string,
    url: string,
    headers: Record<string, string> = HTML,
    payload?: string | Buffer,
  ) =>
    server.app.inject({
      url,
      headers: { ...bearer(name), ...headers },
      ...(payload !== undefined && { method: "POST", payload }),
    });
  const ask = (...request: Parameters<typeof send>) => during(clock, send(...request));
  const kill = (on: AppFixture, name: string, id: string) =>
    ask(
      on,
      name,
      "/queries",
      { ...JSON_TYPE, "content-type": "application/x-www-form-urlencoded" },
      `kill=${id}`,
    );
  /** Queries to the frontend run until they are canceled. */
  const hang = async (name: string, query: string, headers: Record<string, string> = {}) => {
    const { active } = must(frontend.app.parts.queryOverview, "it takes queries");
    const count = active.all().length;
    const response = Promise.resolve(send(frontend, name, QUERY + query, headers));
    await until(clock, () => active.all().length > count);
    return { response, id: active.all().at(-1)?.id ?? "" };
  };
  const queryFrontend = must(frontend.app.parts.queryFrontend, "it is a frontend");
  t.mock.method(
    queryFrontend,
    "query",
    async (_tenant: string, _request: unknown, signal: AbortSignal) => {
      await once(signal, "abort");
      throw signal.reason;
    },
  );
  return { ...shared, whole, frontend, distributor, ask, kill, hang };
}

test("a team lists and cancels its queries on any member, and no others [slow]", async (t) => {
  const { clock, whole, frontend, distributor, ask, kill, hang } = await startCluster(t);
  const own = await hang("own", "own_slow", {
    "x-grafana-user": "viewer",
    "x-dashboard-uid": "d1",
    "x-dashboard-title": "Caf%C3%A9 100%",
    "x-panel-id": "4",
  });
  const others = [
    await hang("private", "private_slow"),
    await hang("ops", "private_both", { "x-scope-orgid": "team-a|team-b" }),
  ];
  for (const on of [whole, frontend, distributor]) {
    const { queries, warnings } = (await ask(on, "own", "/queries", JSON_TYPE)).json();
    assert.deepEqual([queries.length, warnings], [1, []]);
    assert.partialDeepStrictEqual(queries[0], {
      id: own.id,
      node: "10.0.0.2",
      credential: "own",
      grafana_user: "viewer",
      dashboard_uid: "d1",
      dashboard_title: "Café 100%",
      panel_id: "4",
    });
    assert.equal((await ask(on, "ops", "/queries", JSON_TYPE)).json().queries.length, 3);
    for (const { id } of others) assert.equal((await kill(on, "own", id)).statusCode, 404);
  }
  assert.deepEqual((await kill(distributor, "own", own.id)).json(), { killed: own.id });
  assert.equal((await during(clock, own.response)).statusCode, 422);
  for (const { id, response } of others) {
    assert.equal((await kill(whole, "ops", id)).statusCode, 200);
    assert.equal((await during(clock, response)).statusCode, 422);
  }

  assert.equal((await ask(whole, "own", `${QUERY}own_slow`)).statusCode, 200);
  const { queries, recent } = (
    await ask(distributor, "own", "/queries/statistics", JSON_TYPE)
  ).json();
  assert.deepEqual([queries.length, recent.length], [1, 2]);
  assert.partialDeepStrictEqual(queries, [{ query: "own_slow", count: 2, failed: 1 }]);
  assert.partialDeepStrictEqual(recent, [
    { node: "10.0.0.1" },
    { node: "10.0.0.2", grafana_user: "viewer" },
  ]);

  await t.test("a member that cannot be asked is named", async () => {
    const warnings = async (url: string): Promise<string> =>
      (await ask(whole, "own", url, JSON_TYPE)).json().warnings.join();
    await during(clock, must(frontend.app.parts.rpc, "it is a member").stop());
    for (const url of ["/queries", "/queries/statistics"]) {
      assert.match(await warnings(url), /^Queries of 10.0.0.2 are missing: .*cannot be reached/);
      assert.match((await ask(whole, "own", url)).body, /Queries of 10.0.0.2 are missing/);
    }
    const unsure = await kill(whole, "own", own.id);
    assert.deepEqual([unsure.statusCode, /10.0.0.2/.test(unsure.json().error)], [503, true]);
    // A member that is starting advertises no address.
    frontend.app.parts.cluster?.advertise({ queries: undefined as never });
    await clock.advance(5000);
    assert.match(await warnings("/queries"), /^Queries of 10.0.0.2 are missing: .*still starting/);
    await during(clock, frontend.app.stop());
    await clock.advance(5000);
    assert.equal(await warnings("/queries"), "");
  });
});

test("a member that is cut off stays named while the ring knows it [slow]", async (t) => {
  const { clock, network, distributor, ask } = await startCluster(t);
  const warnings = async () =>
    (await ask(distributor, "own", "/queries", JSON_TYPE)).json().warnings;
  network.partition(["10.0.0.1"], ["10.0.0.2", "10.0.0.3"]);
  for (const waitMs of [30_000, 120_000]) {
    await clock.advance(waitMs);
    assert.deepEqual(await warnings(), ["Queries of 10.0.0.1 are missing: down or unreachable."]);
  }
  network.heal();
  await clock.advance(120_000);
  assert.deepEqual(await warnings(), []);
});

test("a team with a label policy lists and cancels only the queries of that policy [slow]", async (t) => {
  const { clock, whole, ask, kill, hang } = await startCluster(t);
  const viaGateway = (job: string) => ({ "x-prom-label-policy": `team-a:{job="${job}"}` });
  const all = [
    await hang("shop", "a"),
    await hang("shop", "b&extra_label=pod=1"),
    await hang("bank", "a"),
    await hang("own", "a"),
    await hang("own", "c", viaGateway("shop")),
    await hang("own", "d", viaGateway("bank")),
  ];
  const seen = async (url: string, name: string, headers = {}): Promise<string> => {
    const { queries } = (await ask(whole, name, url, { ...headers, ...JSON_TYPE })).json();
    return queries
      .map(({ query, count = 1 }: { query: string; count?: number }) => query.repeat(count))
      .sort()
      .join("");
  };
  const expectEachItsOwn = async (url: string): Promise<void> => {
    assert.equal(await seen(url, "shop"), "ab");
    assert.equal(await seen(url, "bank"), "a");
    assert.equal(await seen(url, "own", viaGateway("shop")), "c");
    assert.equal(await seen(url, "own"), "aaabcd");
  };
  await expectEachItsOwn("/queries");
  for (const [at, { id, response }] of all.entries()) {
    assert.equal((await kill(whole, "shop", id)).statusCode, at < 2 ? 200 : 404);
    await kill(whole, "own", id);
    assert.equal((await during(clock, response)).statusCode, 422);
  }
  await expectEachItsOwn("/queries/statistics");
});

test("every link that a team is given opens, and shows nothing of another tenant [slow]", async (t) => {
  const { clock, whole, distributor, ask } = await startCluster(t);
  for (const [tenant, name] of [
    ["team-a", "own"],
    ["team-b", "private"],
  ] as const) {
    const headers = { "x-scope-orgid": tenant };
    const protobuf = {
      ...headers,
      "content-type": "application/x-protobuf",
      "content-encoding": "snappy",
    };
    for (const [ageMs, status] of [
      [0, 200],
      [15 * 86_400_000, 400],
    ] as const) {
      const body = Buffer.from(
        writeBody(namedSeries(`${name}_metric`, { job: name }, [[clock.nowMs() - ageMs, 1]])),
      );
      assert.equal(
        (await ask(distributor, "ops", "/api/v1/push", protobuf, body)).statusCode,
        status,
      );
    }
    const group = `{name: ${name}_group, rules: [{alert: ${name}_alert, expr: ${name}_metric}]}`;
    assert.equal(
      (await ask(whole, "ops", `/prometheus/config/v1/rules/${name}`, headers, group)).statusCode,
      202,
    );
    await ask(whole, "ops", `${QUERY}${name}_asked`, headers);
  }
  await clock.advance(5000);
  const crawl = async (on: AppFixture, name: string, headers = {}): Promise<string> => {
    const urls = new Set(["/ingester/tenants"]);
    let all = "";
    for (const url of urls) {
      const { statusCode, body } = await ask(on, name, url, { ...headers, ...HTML });
      assert.equal(statusCode, 200, url);
      all += body + (await ask(on, name, url, { ...headers, ...JSON_TYPE })).body;
      for (const [, href = ""] of body.matchAll(/<a [^>]*href="([^"]*)"/g)) {
        const { pathname, search } = new URL(href.replaceAll("&amp;", "&"), `http://muninn${url}`);
        if (!/sort=|selector=|label=|query=/.test(search)) urls.add(pathname + search);
      }
    }
    assert.doesNotMatch(all, /private|team-b/);
    return all;
  };
  const asOwn = await crawl(whole, "own");
  for (const text of ["own_group", "own_asked", "own_metric", "sample-timestamp-too-old"]) {
    assert.ok(asOwn.includes(text), text);
  }
  assert.match(await crawl(distributor, "own"), /too-old.*own_asked/s);
  await ask(whole, "shop", `${QUERY}shop_asked`);
  const gateway = { "x-scope-orgid": "team-a" };
  assert.match(
    await crawl(whole, "ops", { ...gateway, "x-prom-label-policy": "team-a:{}" }),
    /ingestion_rate/,
  );
  const asShop = await crawl(whole, "shop");
  assert.match(asShop, /ingestion_rate.*shop_asked.*Cardinality of team-a/s);
  assert.doesNotMatch(asShop, /own_|too-old/);
  const rules = await ask(whole, "shop", "/ruler/rules?show=firing");
  assert.equal(rules.statusCode, 403);
  assert.match(rules.body, /role="alert">this path cannot be limited to some series/);
  assert.doesNotMatch(rules.body, /ruler\/rules|<form/);
  for (const url of ["/ingester/tenants", "/ruler/rules", "/cardinality"]) {
    assert.equal((await ask(whole, "own", `${url}?tenant=team-b`)).statusCode, 403, url);
  }
});
