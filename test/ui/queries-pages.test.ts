/** The pages of queries under way and of what queries cost, as HTML and as JSON. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "yaml";
import { clusterPages } from "./cluster-fixture.ts";
import { type FakeQueries, fakeQueries } from "./queries-fixture.ts";

const JSON_ACCEPTED = { accept: "application/json" };
const BROWSER = { accept: "text/html", "sec-fetch-site": "same-origin" };
const HOSTILE = `up{a="</code><script>alert('x')</script>"}`;

function pagesOf(queries: FakeQueries, multitenancyEnabled = true) {
  const { app } = clusterPages({}, { queries }, multitenancyEnabled).server;
  return {
    get: (url: string, headers: Record<string, string> = {}) => app.inject({ url, headers }),
    kill: (form: Record<string, string>, headers: Record<string, string> = {}) =>
      app.inject({
        method: "POST",
        url: "/queries",
        headers: { "content-type": "application/x-www-form-urlencoded", ...headers },
        payload: new URLSearchParams(form).toString(),
      }),
  };
}

test("queries under way: who, what, how far", async () => {
  const queries = fakeQueries();
  const pages = pagesOf(queries);
  assert.match((await pages.get("/queries")).body, /No query is in flight/);
  queries.ask("team-a", HOSTILE);
  const { body } = await pages.get("/queries");
  for (const text of [
    "team-a",
    "1.5 s",
    "1h, every 1m",
    "3 of 30 split queries",
    "192.0.2.7",
    "User: viewer",
    "Dashboard: &lt;b&gt;Shop",
    "Panel: 4",
    "muninn-1",
  ]) {
    assert.ok(body.includes(text), text);
  }
  assert.ok(!body.includes("<script>alert"));
  const [query] = (await pages.get("/queries", JSON_ACCEPTED)).json().queries;
  const { id, start, end, ...others } = query;
  assert.equal(end - start, 3600);
  assert.equal(id, queries.active.all()[0]?.id);
  assert.deepEqual(others, {
    op: "query_range",
    tenant: "team-a",
    node: "muninn-1",
    query: HOSTILE,
    shortened: false,
    step: 60,
    started: "2023-11-14T22:13:20.000Z",
    stage: "query execution",
    pieces: { done: 3, wanted: 30 },
    series: 0,
    chunk_bytes: 0,
    client_address: "192.0.2.7",
    user_agent: "Grafana/12",
    credential: "grafana",
    grafana_user: "viewer",
    dashboard_uid: "d1",
    dashboard_title: "<b>Shop</b>",
    panel_id: "4",
    panel_title: "",
  });
});

test("a query is ended by the form of its page, or by a program", async () => {
  const queries = fakeQueries();
  const pages = pagesOf(queries);
  const first = queries.ask("t", "up");
  const second = queries.ask("t", "down");
  const [one, other] = queries.active.all().map(({ id }) => id);
  const kill = one ?? "";
  assert.equal(
    (await pages.kill({ kill }, { ...BROWSER, "sec-fetch-site": "cross-site" })).statusCode,
    403,
  );
  assert.equal((await pages.kill({ kill }, { origin: "http://other.test" })).statusCode, 403);
  assert.deepEqual([first.aborted, second.aborted], [false, false]);

  const done = await pages.kill({ kill }, BROWSER);
  assert.deepEqual([done.statusCode, done.headers.location], [302, "./queries"]);
  assert.deepEqual([first.aborted, second.aborted], [true, false]);

  const byProgram = await pages.kill({ kill: other ?? "" }, JSON_ACCEPTED);
  assert.deepEqual(byProgram.json(), { killed: other });
  assert.equal(second.aborted, true);
  const late = await pages.kill({ kill: other ?? "" }, JSON_ACCEPTED);
  assert.equal(late.statusCode, 404);
  assert.match(late.json().error, /^query .* is not running; it may have finished/);
  assert.equal((await pages.kill({}, JSON_ACCEPTED)).statusCode, 400);
});

test("what queries cost: by text, by tenant, one by one", async () => {
  const queries = fakeQueries();
  const pages = pagesOf(queries);
  assert.match((await pages.get("/queries/statistics")).body, /No finished query/);
  queries.remember("team-a", "cheap", 1);
  queries.remember("team-a", HOSTILE, 900);
  queries.remember("team-b", "cheap", 5, "too <b>much</b>");
  queries.remember("team-b", "x".repeat(10_000), 5);
  const { body } = await pages.get("/queries/statistics");
  assert.ok(!body.includes("<script>alert") && !body.includes("<b>much"));
  assert.ok(body.indexOf("alert") < body.indexOf("cheap"), "the most expensive comes first");
  assert.ok(body.includes("By tenant") && body.includes("75.0%"));
  assert.ok(body.length < 50_000, "long texts are cut");

  const one = await pages.get("/queries/statistics?tenant=team-a&sort=cpu");
  assert.ok(!one.body.includes("team-b"));
  assert.ok(one.body.indexOf("cheap") < one.body.indexOf("alert"));
  const json = (await pages.get("/queries/statistics?tenant=team-b", JSON_ACCEPTED)).json();
  assert.deepEqual(
    json.queries.map(({ count, failed, shortened }: Record<string, unknown>) => [
      count,
      failed,
      shortened,
    ]),
    [
      [1, 0, true],
      [1, 1, false],
    ],
  );
  assert.equal(json.recent[1].error, "too <b>much</b>");
});

test("a request that names tenants sees their queries only [slow]", async () => {
  const queries = fakeQueries();
  for (const [index, tenant] of ["a", "ab", "b", "a|b"].entries()) {
    queries.ask(tenant, `secret_${index}`);
    queries.remember(tenant, `secret_${index}`, 1);
  }
  const seen = async (
    url: string,
    headers: Record<string, string>,
    multitenancyEnabled = true,
  ): Promise<string> => {
    const { body } = await pagesOf(queries, multitenancyEnabled).get(url, headers);
    return [0, 1, 2, 3].filter((index) => body.includes(`secret_${index}`)).join("");
  };
  for (const url of ["/queries", "/queries/statistics"]) {
    for (const accept of [BROWSER, JSON_ACCEPTED]) {
      assert.equal(await seen(url, accept), "0123");
      for (const [named, wanted] of Object.entries({ a: "0", "b|a": "023", "*": "", "": "" })) {
        assert.equal(
          await seen(url, { ...accept, "x-scope-orgid": named }),
          wanted,
          `${url} as ${named}`,
        );
      }
    }
  }
  const asA = { "x-scope-orgid": "a" };
  assert.equal(await seen("/queries/statistics?tenant=b", asA), "");
  assert.equal(await seen("/queries", asA, false), "0123");
});

test("a request that names a tenant ends no query of another one", async () => {
  const queries = fakeQueries();
  const signal = queries.ask("a", "up");
  const kill = queries.active.all()[0]?.id ?? "";
  const killAs = (tenant: string) =>
    pagesOf(queries).kill({ kill }, { ...JSON_ACCEPTED, "x-scope-orgid": tenant });
  assert.deepEqual([(await killAs("b")).statusCode, signal.aborted], [404, false]);
  assert.deepEqual([(await killAs("a")).statusCode, signal.aborted], [200, true]);
});

test("a query leads to its plan, and to the line that blocks it", async () => {
  const queries = fakeQueries();
  const query = 'sum by (a) (\n  up{b="\\"c\\\\"}\n)';
  queries.remember("team-a", query, 1);
  const { body } = await pagesOf(queries).get("/queries/statistics");
  const [, search = ""] = /href="\.\.\/\?([^"]+)"/.exec(body) ?? [];
  const parameters = new URLSearchParams(plain(search));
  assert.deepEqual(Object.fromEntries(parameters), {
    query,
    tenant: "team-a",
    view: "plan",
    step: "1m",
    start: "2023-11-14T21:13:20.000Z",
    end: "2023-11-14T22:13:20.000Z",
  });
  const [, rule = ""] = /<pre>([^<]+)<\/pre>/.exec(body) ?? [];
  assert.deepEqual(parse(plain(rule)), [{ pattern: query, reason: "too expensive" }]);
});

function plain(text: string): string {
  return text.replaceAll("&quot;", '"').replaceAll("&#39;", "'").replaceAll("&amp;", "&");
}

test("a query across tenants names each once, and is blocked under one of them", async () => {
  const queries = fakeQueries();
  queries.ask("a|a", "up");
  queries.remember("a|b", "up", 1);
  const { app } = clusterPages({}, { queries }).server;
  assert.match((await app.inject({ url: "/queries" })).body, /<td>a<\/td>/);
  assert.match((await app.inject({ url: "/queries/statistics" })).body, /overrides: a: blocked/);
});
