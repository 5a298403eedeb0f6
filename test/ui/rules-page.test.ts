import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import type { RulesPageSource } from "../../src/ui/rules/rules-source.ts";
import { clusterPages } from "./cluster-fixture.ts";
import { fakeQueries } from "./queries-fixture.ts";
import { fakeRules, group, rule } from "./rules-fixture.ts";

const JSON_ACCEPTED = { accept: "application/json" };

function pageOf(rules: RulesPageSource, hasQueries = true) {
  const { app } = clusterPages(
    {},
    { rules, queries: hasQueries ? fakeQueries() : undefined },
  ).server;
  return (query: string, headers: Record<string, string> = {}) =>
    app.inject({ url: `/ruler/rules?${query}`, headers });
}

/** The text of each row of a section. */
function rows(body: string, key: string): string[] {
  const section = new RegExp(`data-key="${key}">.*?</section>`, "s").exec(body)?.[0] ?? "";
  return [...section.matchAll(/<tr data-key.*?<\/tr>/gs)].map(([row]) =>
    row
      .replaceAll(/<[^>]*>/g, " ")
      .replaceAll("&quot;", '"')
      .replaceAll(/\s+/g, " ")
      .trim(),
  );
}

test("the overview has alerts, every kind of problem, and duration against interval", async () => {
  const { body } = await pageOf(fakeRules(undefined, ["a.yaml: bad indentation"]))("tenant=team-a");
  assert.deepEqual(rows(body, "firing"), [
    'firing TargetDown instance="cart-1:9100", severity="page" summary: cart-1:9100 does not respond shop / availability 0 1h 6m',
  ]);
  assert.match(rows(body, "pending").join("\n"), /^pending TargetDown .*cart-2.* 1m 20s$/);
  assert.match(rows(body, "failing").join("\n"), /^failing job:errors:ratio .*many-to-many.*$/);
  assert.match(rows(body, "warnings").join("\n"), /^ok job:memory:rate5m .*not be a counter.*$/);
  assert.match(rows(body, "unmatched").join("\n"), /^ok QueueFull .*match no series.*$/);
  assert.deepEqual(rows(body, "slow"), ["1 failing shop / latency 2 1m 12s of 1m 20s ago"]);
  assert.deepEqual(rows(body, "groups").slice(1), [
    "ok shop / availability 1 firing 1 pending 2 250 ms of 1m 20s ago",
    "unknown shop / new 1 – of 1m –",
    "ok shop / totals 1 250 ms of 1m 20s ago",
  ]);
  assert.match(body, /a\.yaml: bad indentation/);
  assert.match(body, /<a href="\.\.\/ruler\/rules">Rules<\/a>/);
});

test("missed evaluations show only where there are any", async () => {
  const rules = [rule("Down", "up == 0", { type: "alerting" })];
  const get = pageOf(
    fakeRules([
      group("a", { missedEvaluations: 1200 }),
      group("b", { missedEvaluations: 1, rules }),
      group("c"),
    ]),
  );
  const expected = [
    "ok shop / a 1,200 evaluations missed on its current ruler 1 250 ms of 1m 20s ago",
    "ok shop / b 1 evaluation missed on its current ruler 1 250 ms of 1m 20s ago",
  ];
  const { body } = await get("tenant=team-a");
  assert.deepEqual(rows(body, "missed"), expected);
  assert.match(body, /show=missed/);
  assert.deepEqual(rows((await get("tenant=team-a&group=a")).body, "groups"), [expected[0]]);
  assert.doesNotMatch((await get("tenant=team-a&group=c")).body, /missed/);
  assert.equal(
    (await get("tenant=team-a", JSON_ACCEPTED)).json().groups[0].missedEvaluations,
    1200,
  );
});

test("queries link to Explore, with the tenants that they read", async () => {
  const { body } = await pageOf(fakeRules())("tenant=team-a");
  assert.ok(body.includes('href="../?query=up+%3D%3D+0&amp;tenant=team-a"'));
  assert.ok(body.includes('+requests&amp;tenant=eu%7Cus"'));
  assert.doesNotMatch((await pageOf(fakeRules(), false)("tenant=team-a")).body, /\?query=/);
});

test("a group shows all its rules, and a search the rules that match", async () => {
  const get = pageOf(fakeRules());
  const names = async (query: string) =>
    rows((await get(`tenant=team-a&${query}`)).body, "rules").map((row) => row.split(" ")[1]);
  assert.deepEqual(await names("namespace=shop&group=availability"), ["TargetDown", "QueueFull"]);
  assert.deepEqual(await names("show=rules&search=MEMORY_BYTES"), ["job:memory:rate5m"]);
  assert.deepEqual(await names("show=rules&search=totals"), ["job:up:sum"]);
  assert.match((await get("tenant=team-a&search=job:up")).body, /<b>job:up:sum</);
  assert.match((await get("tenant=team-a&search=nothing")).body, /No rule matches/);
  assert.match((await get("tenant=team-c")).body, /This tenant has no rules/);
});

test("thousands of failing groups make a small page, and all can be reached", async () => {
  const rules = [rule("r", "up", { health: "err", lastError: "x".repeat(5000) })];
  const groups = Array.from({ length: 5050 }, (_, n) =>
    group(`g${10_000 + n}`, { rules, evaluationTime: n / 1000 }),
  );
  const get = pageOf(fakeRules(groups));
  const { body } = await get("tenant=team-a");
  assert.ok(body.length < 100_000, `${body.length} characters`);
  assert.deepEqual([rows(body, "failing").length, rows(body, "groups").length], [10, 100]);
  assert.match(body, /show=failing">All 5,050</);
  assert.match(body, /1 to 100 of 5,050 <a class="button" href="\?tenant=team-a&amp;page=2">Next/);
  const first = async (query: string) =>
    /g\d+/.exec(rows((await get(`tenant=team-a&show=groups&${query}`)).body, "groups").join())?.[0];
  assert.equal(await first("page=2"), "g10100");
  assert.equal(await first("page=999"), "g15000");
  assert.equal(await first("page=x"), "g10000");
  assert.equal(await first("page=2&sort=-duration"), "g14949");
});

test("users' text stays text", async () => {
  const text = `"><script>alert('x')</script>`;
  const texts = { [text]: text };
  const alert = { labels: texts, annotations: texts, activeAt: text, value: text };
  const bad = rule(text, text, {
    health: "err",
    lastError: text,
    warnings: [text],
    alerts: [{ ...alert, state: "firing" }],
  });
  const get = pageOf(fakeRules([group(text, { file: text, rules: [bad] })], [text]));
  const query = new URLSearchParams({ tenant: "team-a", group: text, search: text });
  const { body } = await get(query.toString());
  assert.equal(rows(body, "firing").length + rows(body, "rules").length, 2);
  assert.doesNotMatch(body, /<script>alert/);
});

test("tenants are listed, and X-Scope-OrgID hides the others", async () => {
  const get = pageOf(fakeRules());
  assert.deepEqual(rows((await get("")).body, "tenants"), ["team-b 0 1", "team-a 4 0"]);
  const asB = { "x-scope-orgid": "team-b" };
  assert.deepEqual((await get("", { ...asB, ...JSON_ACCEPTED })).json(), {
    tenants: [{ tenant: "team-b", groups: 0, problems: 1 }],
  });
  assert.match(
    (await get("tenant=team-a", asB)).body,
    /"team-a" is not among those of the request/,
  );
  assert.equal((await get("tenant=team-a", JSON_ACCEPTED)).json().groups.length, 4);
  assert.match((await get("tenant=a/b")).body, /unsupported character/);
  const unlisted = await pageOf({ ...fakeRules(), tenants: () => undefined })("");
  assert.match(unlisted.body, /Enter a tenant/);
  const single = await pageOf({ ...fakeRules(), onlyTenant: "team-a" })("");
  assert.equal(rows(single.body, "groups").length, 4);
});

test("without a ruler that responds, the page says so", async () => {
  const groups = () => Promise.reject(new OpError("ruler-unavailable", "no ruler is alive"));
  const { statusCode, body } = await pageOf({ ...fakeRules(), rules: { groups } })("tenant=team-a");
  assert.equal(statusCode, 503);
  assert.match(body, /No ruler responds<\/h2>\n<p>no ruler is alive/);
});
