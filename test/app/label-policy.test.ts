/** Where a label policy comes from, and which routes take one. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { InjectOptions } from "fastify";
import { defaultConfig } from "../../src/config/defaults.ts";
import { parseCredentials } from "../../src/http/auth/credentials-file.ts";
import { HEADERS_MAX } from "../../src/http/options.ts";
import { joinedSelectors, permittedSelectors } from "../../src/model/label-policy.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { during, newApp } from "./app-fixture.ts";

const API = "/prometheus/api/v1";
const POLICY = "x-prom-label-policy";
const TEAM = { name: "team", tenants: ["t"], scopes: ["read"], selectors: ['{ns=~"a|b"}'] };
const OWNER = { name: "owner", tenants: ["*"], scopes: ["read", "write", "rules", "admin"] };
const ADMIN = { name: "admin", tenants: ["*"], scopes: ["admin"] };

async function startApp({ multitenancyEnabled = true, limits = defaultConfig().limits } = {}) {
  const disk = new MemoryFileSystem();
  await disk.writeFileAtomic("/credentials.yaml", credentialsFile([TEAM, OWNER, ADMIN]));
  const auth = {
    ...defaultConfig().auth,
    credentialsFile: "/credentials.yaml",
    multitenancyEnabled,
  };
  const { app, server, clock } = newApp({ disk, config: { auth, limits } });
  const routes: { method: string; url: string }[] = [];
  server.app.addHook("onRoute", ({ method, url }) => {
    for (const one of [method].flat()) routes.push({ method: one, url });
  });
  server.routes((scope) => void scope.get("/new", { config: { access: "read" } }, () => "private"));
  await during(clock, app.start());
  const ask = ({ headers, ...request }: InjectOptions) => {
    const all = { ...bearer("owner"), "x-scope-orgid": "t", ...headers };
    return during(clock, server.app.inject({ ...request, headers: all }));
  };
  const push = (names: readonly string[], headers = {}) =>
    ask({
      method: "POST",
      url: "/api/v1/push",
      headers: {
        "content-type": "application/x-protobuf",
        "content-encoding": "snappy",
        ...headers,
      },
      body: writeBody(...names.map((ns) => namedSeries(`of_${ns}`, { ns }, [[clock.nowMs(), 1]]))),
    });
  assert.equal((await push(["a", "b", "private"])).statusCode, 200);
  /** The namespaces that a request sees, or its error. */
  const seen = async (query: string, more: InjectOptions = {}): Promise<string> => {
    const answer = await ask({ url: `${API}/series?match[]={ns!=""}&${query}`, ...more });
    const { data, error } = answer.json<{ data?: { ns: string }[]; error?: string }>();
    return data?.map(({ ns }) => ns).join(" ") ?? `${answer.statusCode} ${error}`;
  };
  return { server, clock, routes, ask, push, seen, stop: () => during(clock, app.stop()) };
}

test("a header, the URL and a form can each only narrow what a credential sees [slow]", async () => {
  const { seen, push, stop } = await startApp();
  const headers = bearer("team");
  const form = {
    method: "POST",
    headers: { "content-type": "application/x-www-form-urlencoded" },
  } as const;
  assert.equal(await seen(""), "a b private");
  assert.equal(await seen("", { headers }), "a b");
  assert.equal(
    await seen('extra_filters[]={ns="private"}&extra_filters={ns="a"}', { headers }),
    "",
  );
  assert.equal(await seen("", { headers: { ...headers, [POLICY]: "t:{}" } }), "a b");
  assert.equal(
    await seen("", { headers: { [POLICY]: 't:{ns="a"},t:%7Bns%3D%22b%22%2Cx%3D%22%22%7D,u:{}' } }),
    "a b",
  );
  assert.equal(await seen("extra_filters[]=&extra_filters=&extra_label=ns=b"), "b");
  assert.equal(await seen("extra_label=ns=a&extra_label=ns=b"), "");
  assert.equal(
    await seen('extra_filters[]={ns="a"}', { ...form, body: 'extra_filters[]={ns!=""}' }),
    "a",
  );
  assert.equal(await seen("", { ...form, body: "extra_label=ns=b" }), "b");
  assert.equal((await push(["b2"], { [POLICY]: 't:{ns="a"}' })).statusCode, 200);
  await stop();
});

test("a client's filter cannot widen a gateway's, wherever either is [slow]", async () => {
  const { seen, stop } = await startApp();
  const [gateway, client] = ['{ns="a" or ns="b"}', '{ns="private" or ns="b"}'];
  const names = ["extra_filters[]", "extra_filters", "%65xtra_filters%5B%5D"];
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  for (const first of names) {
    for (const second of names) {
      const [one, other] = [`${first}=${gateway}`, `${second}=${client}`];
      assert.equal(await seen(`${one}&${other}`), "b");
      assert.equal(await seen(one, { method: "POST", headers, body: other }), "b");
      assert.equal(await seen("", { method: "POST", headers, body: `${other}&${one}` }), "b");
    }
  }
  assert.equal(await seen("", { headers: { [POLICY]: `t:${client}, t:${gateway}` } }), "b");
  await stop();
});

test("repeated policy headers each narrow, and none is lost among too many headers [slow]", async () => {
  const { server, stop } = await startApp();
  const seen = async (...lines: string[]): Promise<string> => {
    const own = [
      "host",
      "localhost",
      "x-scope-orgid",
      "t",
      "authorization",
      bearer("owner").authorization,
    ];
    const asked = get(`${server.url}${API}/label/ns/values`, {
      headers: own.concat(lines),
      agent: false,
    });
    const [response] = await once(asked, "response");
    return `${response.statusCode} ${await text(response)}`;
  };
  const gateway = [POLICY, 't:{ns="a"},t:{ns="b"}'];
  assert.match(await seen(POLICY, 't:{ns!="a"}', ...gateway), /"data":\["b"\]/);
  assert.match(await seen(...gateway, POLICY, "t:{}"), /"data":\["a","b"\]/);
  assert.match(await seen(POLICY, 'T:{ns="a"}', POLICY, "t:{}"), /^403 /);
  const filler = Array.from({ length: 2 * HEADERS_MAX }, () => "x");
  assert.match(await seen(...filler, ...gateway), /^431 /);
  await stop();
});

test("`or` separates alternatives only between two matchers [slow]", async () => {
  const { seen, stop } = await startApp();
  const filtered = (filter: string) => seen(`extra_filters[]=${encodeURIComponent(filter)}`);
  assert.equal(await filtered(`{ns="a",x="1" or ns='b'OR ns=\`private\`,}`), "b private");
  assert.equal(await filtered('of_a{ns="a" or ns="b"}'), "a");
  assert.equal(await filtered('{"of_a" or "of_b"}'), "a b");
  assert.equal(await filtered('{ns="a", or="" or or="", ns="b"}'), "a b");
  assert.equal(await filtered('{ns=~"a|\\" or ns=\\"b" # " or ns="b"\n}'), "a");
  for (const bad of [
    '{ns="a" or }',
    'm{ns="a" or}',
    '{or ns="a"}',
    '{ns="a"} or {ns="b"}',
    '{ns="a" or',
  ])
    assert.match(await filtered(bad), /^400 invalid extra_filters/, bad);
  await stop();
});

test("a policy that cannot be read, or is for other tenants, refuses the request [slow]", async () => {
  const { seen, stop } = await startApp();
  for (const value of [
    "",
    '{ns="a"}',
    "t:",
    "t:%zz",
    't:{ns="a",x="b"}',
    't:{ns=~"("}',
    't:{ns="a"},',
  ]) {
    assert.match(
      await seen("", { headers: { [POLICY]: value } }),
      /^400 invalid X-Prom-Label-Policy/,
      value,
    );
  }
  assert.match(
    await seen("", { headers: { [POLICY]: 'T:{ns="a"}' } }),
    /^403 .* no selector for the tenant "t"/,
  );
  assert.match(await seen("extra_label=ns"), /^400 invalid extra_label: "ns": expected NAME=VALUE/);
  assert.match(await seen("extra_filters[]=sum(up)"), /^400 invalid extra_filters\[\]/);
  const many = Array.from({ length: 101 }, (_, at) => `ns!="${at}"`).join(" or ");
  assert.match(
    await seen(`extra_filters[]={${many}}`),
    /^400 the label policy has more than 100 selectors/,
  );
  assert.equal(await seen(`extra_filters[]={${many.replaceAll("!=", "=")} or ns="a"}`), "a");
  await stop();
});

test("a page refuses a header that is for another tenant, also without X-Scope-OrgID [slow]", async () => {
  for (const [multitenancyEnabled, tenant] of [
    [true, "t"],
    [false, "anonymous"],
  ] as const) {
    const { server, clock, stop } = await startApp({ multitenancyEnabled });
    const page = (named: string, url: string) => {
      const headers = { ...bearer("owner"), [POLICY]: `${named}:{ns="a"}` };
      return during(clock, server.app.inject({ url, headers }));
    };
    const url = multitenancyEnabled ? "/cardinality?tenant=t" : "/cardinality";
    const own = await page(tenant, url);
    assert.match(own.body, /of_a/);
    assert.doesNotMatch(own.body, /private/);
    for (const asked of multitenancyEnabled ? [url] : [url, `${url}?tenant=other`]) {
      const other = await page("other", asked);
      assert.equal(other.statusCode, 403, asked);
      assert.doesNotMatch(other.body, /private/);
    }
    await stop();
  }
});

test("an operator is offered only pages that open, also after an error [slow]", async () => {
  const { server, clock, stop } = await startApp();
  for (const own of [{ ...bearer("owner"), [POLICY]: "t:{ns=%22a%22}" }, bearer("admin")]) {
    const headers = { ...own, accept: "text/html" };
    const open = (url: string) => during(clock, server.app.inject({ url, headers }));
    for (const url of ["/queries", "/nothing", "/cardinality?tenant=other"]) {
      const [navigation = ""] = /<nav>.*<\/nav>/.exec((await open(url)).body) ?? [];
      const paths = [...navigation.matchAll(/href="\.(.*?)"/g)].map(([, path = ""]) => path);
      assert.ok(paths.includes("/queries"), url);
      for (const path of paths) assert.notEqual((await open(path)).statusCode, 403, url + path);
    }
  }
  await stop();
});

test("a restricted request is not shown the limits that name others' series or queries [slow]", async () => {
  const blockedQueries = [{ pattern: "of_private", regex: false, reason: "" }];
  const limits = { ...defaultConfig().limits, blockedQueries, dropLabels: ["private"] };
  const { ask, stop } = await startApp({ limits });
  for (const url of ["/api/v1/user_limits", "/ingester/tenants?tenant=t"]) {
    assert.match((await ask({ url })).body, /of_private/);
    const { body } = await ask({ url, headers: bearer("team") });
    assert.match(body, /max_fetched_series_per_query/);
    assert.doesNotMatch(body, /private/);
  }
  await stop();
});

test("with all tenants, the header must have a selector for each [slow]", async () => {
  const { seen, push, stop } = await startApp();
  await push(["c"], { "x-scope-orgid": "u" });
  const asking = (tenants: string, policy: string) =>
    seen("", { headers: { "x-scope-orgid": tenants, [POLICY]: policy } });
  assert.equal(await asking("t|u", 't:{ns="a"}'), "a c");
  assert.match(await asking("*", 't:{ns="a"}'), /^403 .* no selector for the tenant "u"/);
  assert.equal(await asking("*", 't:{ns="a"},u:{}'), "a c");
  await stop();
});

test("no route shows a restricted request another series, and a new route refuses it [slow]", async () => {
  const { clock, routes, ask, stop } = await startApp();
  // The requests below may take longer than the lookback, and a query of the present would then find nothing to leak.
  const time = clock.nowMs() / 1000;
  const body = "{name: g, interval: 10s, rules: [{alert: A, expr: of_private}]}";
  await ask({ method: "POST", url: "/prometheus/config/v1/rules/ns", body });
  await ask({ url: `${API}/query?query=of_private` });
  while (!(await ask({ url: `${API}/alerts` })).body.includes("private")) {
    assert.ok(clock.monotonicMs() < 240_000, "the alert has not fired");
    await clock.advance(5000);
  }
  for (const url of ["/queries/statistics", "/new"]) {
    assert.match((await ask({ url })).body, /private/, url);
  }
  const all = encodeURIComponent('{ns!=""}');
  const question = `query=${all}&time=${time}&match[]=${all}&selector=${all}&label_names[]=ns`;
  for (const { method, url: pattern } of routes) {
    if (pattern.startsWith("/ui/") || method === "HEAD") continue;
    const path = pattern.replace(":tenant", "t").replace(/:\w+/g, "ns");
    for (const [headers, more] of [
      [bearer("team"), ""],
      [{ ...bearer("team"), accept: "text/html" }, "&view=usage"],
      [{ [POLICY]: 't:{ns="a"}', accept: "application/json" }, ""],
      [{ accept: "text/html" }, "&extra_label=ns=a"],
    ] as const) {
      const url = `${path}?${question}${more}`;
      const answer = await ask({ method: method as "GET", url, headers });
      assert.doesNotMatch(answer.body, /private/, `${method} ${url}`);
    }
  }
  const refused = await ask({ url: "/new", headers: bearer("team") });
  assert.equal(refused.statusCode, 403);
  assert.match(
    refused.body,
    /cannot be limited to some series, and the credential "team" has selectors/,
  );
  assert.match(
    (await ask({ url: `${API}/query?query=of_private&time=${time}` })).body,
    /"private"/,
  );
  await stop();
});

test("the credentials file names what is wrong with selectors", () => {
  const parse = (changes: object) => () =>
    parseCredentials(credentialsFile([{ ...TEAM, ...changes }]).toString());
  assert.throws(
    parse({ selectors: ["{ns=a}"] }),
    /credentials\[0\]\.selectors\[0\]: .*parse error/,
  );
  assert.throws(parse({ selectors: [{ 'ns="a"': "" }] }), /must be a selector in quotes/);
  assert.throws(parse({ selectors: [] }), /must have a selector/);
  assert.throws(parse({ scopes: ["read", "write"] }), /scopes: selectors limit only reads/);
});

test("a list of values is one selector, and so one read", () => {
  const selectors = ["a", "b.c"].map((value) => [{ type: "=", name: "ns", value } as const]);
  assert.deepEqual(permittedSelectors([joinedSelectors(selectors)], "t"), [
    [{ type: "=~", name: "ns", value: "a|b\\.c" }],
  ]);
});
