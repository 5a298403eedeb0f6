/** The ruler in a whole program: its APIs, and rules through the real engine and head. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { defaultConfig } from "../../src/config/defaults.ts";
import { parseRuleGroup } from "../../src/ruler/rules/parse.ts";
import { RuleParser } from "../../src/ruler/rules/parse-thread.ts";
import { LocalRules } from "../../src/ruler/store/local-rules.ts";
import { encodeHistogram } from "../../src/wire/histogram.ts";
import { during, portOf, push } from "../app/app-fixture.ts";
import { RULE_FILES } from "../testkit/corpora.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";
import { histogram } from "../testkit/histograms.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { start } from "./whole-app.ts";

const CONFIG = "/prometheus/config/v1/rules";
const GROUP = {
  name: "g",
  interval: "10s",
  query_offset: "0s",
  align_evaluation_time_on_interval: true,
};
const FEDERATION = ["-tenant-federation.enabled", "-ruler.tenant-federation.enabled"];

test("the page lists the tenant, and the rules whose selectors match no series [slow]", async () => {
  const { call, groups, toNextTen, stop } = await start();
  const rules = [
    { record: "one", expr: "vector(1)" },
    { alert: "Quiet", expr: "one > 1" },
    { alert: "Misspelt", expr: "sum(rate(onne[5m])) > 1" },
  ];
  await call("POST", `${CONFIG}/ns`, { ...GROUP, rules });
  await toNextTen();
  assert.deepEqual(
    (await groups())[0]?.rules.map(({ matchesNoSeries }) => matchesNoSeries),
    [undefined, undefined, true],
  );
  assert.match((await call("GET", "/ruler/rules")).text, /Tenant <b>t<\/b>/);
  const { text } = await call("GET", "/ruler/rules?tenant=t&show=unmatched");
  assert.deepEqual(text.match(/Quiet|Misspelt/g), ["Misspelt"]);
  await stop();
});

test("groups are stored, read back unchanged and deleted, as Grafana and mimirtool expect [slow]", async () => {
  const { call, data, stop } = await start();
  assert.equal((await data("status/buildinfo")).features.ruler_config_api, "true");
  const missing = await call("GET", `${CONFIG}/test/test`);
  assert.deepEqual([missing.status, missing.text], [404, "group does not exist\n"]);
  assert.equal((await call("GET", CONFIG)).text, "{}\n");
  const rule = {
    alert: "A",
    expr: "up  ==0",
    for: "5m",
    keep_firing_for: "1m",
    labels: { a: "b" },
  };
  const group = { ...GROUP, name: "a/b ü", limit: 3, labels: { x: "y" }, rules: [rule] };
  const posted = await call("POST", `${CONFIG}/n%2Fs`, group);
  assert.deepEqual([posted.status, JSON.parse(posted.text).status], [202, "success"]);
  const url = `${CONFIG}/n%2Fs/${encodeURIComponent(group.name)}`;
  const bad = await call("POST", `${CONFIG}/n%2Fs`, {
    ...group,
    rules: [{ ...rule, expr: "up{" }],
  });
  assert.equal(bad.status, 400);
  assert.match(bad.text, /group "a\/b ü", rule 1 \("A"\): could not parse/);
  const read = await call("GET", url);
  assert.match(read.headers.get("content-type") ?? "", /yaml/);
  assert.deepEqual(parse(read.text), group);
  assert.deepEqual(parse((await call("GET", CONFIG)).text), { "n/s": [group] });
  assert.deepEqual(parse((await call("GET", "/ruler/rule_groups")).text), {
    t: { "n/s": [group] },
  });
  assert.equal((await call("GET", CONFIG, undefined, { "x-scope-orgid": "other" })).text, "{}\n");
  assert.equal((await call("GET", CONFIG, undefined, { "x-scope-orgid": "t|u" })).status, 400);
  assert.equal((await call("DELETE", url)).status, 202);
  assert.equal((await call("DELETE", url)).status, 404);
  assert.equal((await call("DELETE", `${CONFIG}/n%2Fs`)).status, 404);
  assert.equal((await call("POST", "/ruler/delete_tenant_config")).status, 200);
  assert.equal((await call("GET", "/ruler/ring")).status, 200);
  await stop();
});

test("a group that no URL can name is refused [slow]", async () => {
  const { call, stop } = await start();
  for (const name of [".", ".."]) {
    const posted = await call("POST", `${CONFIG}/n`, { name, rules: [{ record: "r", expr: "1" }] });
    assert.equal(posted.status, 400);
    assert.match(posted.text, /must not be "\." or "\.\."/);
  }
  assert.equal((await call("GET", CONFIG)).text, "{}\n");
  await stop();
});

test("the tenant's Alertmanagers are listed before any alert is sent, without credentials [slow]", async () => {
  const { data, stop } = await start([
    "-ruler.alertmanager-url=http://u:secret@a:9093/am,https://b",
  ]);
  assert.deepEqual((await data("alertmanagers")).activeAlertmanagers, [
    { url: "http://a:9093/am/api/v2/alerts" },
    { url: "https://b/api/v2/alerts" },
  ]);
  await stop();
});

test("a large group is parsed in another thread, with the same result [slow]", async () => {
  const rules = Array.from({ length: 300 }, (_, at) => ({ record: `r${at}`, expr: "sum(up)" }));
  const parser = new RuleParser();
  for (const last of ["up", "up{"]) {
    const text = JSON.stringify({ name: "g", rules: [...rules, { record: "r", expr: last }] });
    const parsed = parser.group(Buffer.from(text), {});
    assert.equal(await Promise.race([parsed, Promise.resolve("later")]), "later");
    assert.deepEqual(await parsed, parseRuleGroup(text));
  }
  await parser.close();
});

test("limits and protected namespaces refuse a change; a replacement is allowed at the limit [slow]", async () => {
  const { call, stop } = await start([
    "-ruler.max-rules-per-rule-group=1",
    "-ruler.max-rule-groups-per-tenant=2",
    "-ruler.min-rule-evaluation-interval=10s",
    "-ruler.protected-namespaces=kept",
  ]);
  const rules = [{ record: "r", expr: "1" }];
  const post = async (more: object, namespace = "ns", headers = {}) =>
    (await call("POST", `${CONFIG}/${namespace}`, { ...GROUP, rules, ...more }, headers)).status;
  assert.equal(await post({ rules: [...rules, ...rules] }), 400);
  assert.equal(await post({ interval: "5s" }), 400);
  assert.equal(await post({ name: "x".repeat(200) }), 400);
  assert.equal(await post({ source_tenants: ["u"] }), 400);
  assert.equal(await post({}, "kept"), 403);
  assert.equal(
    await post({}, "kept", { "x-mimir-ruler-override-namespace-protection": "kept" }),
    202,
  );
  assert.equal(
    (await call("GET", CONFIG)).headers.get("x-mimir-ruler-protected-namespaces"),
    "kept",
  );
  const together = await Promise.all(["a", "b", "c"].map((name) => post({ name })));
  assert.deepEqual(
    together.toSorted((a, b) => a - b),
    [202, 400, 400],
  );
  assert.equal(await post({ name: ["a", "b", "c"][together.indexOf(202)] }), 202);
  await stop();
});

test("changing rules needs the scope `rules`, and source tenants must be readable [slow]", async () => {
  const disk = new MemoryFileSystem();
  const credentials = [
    { name: "others", tenants: ["*"], scopes: ["read", "write", "admin"] },
    { name: "blind", tenants: ["t", "u"], scopes: ["rules"] },
    { name: "editor", tenants: ["t", "u"], scopes: ["rules", "read"] },
  ];
  await disk.writeFileAtomic("/credentials.yaml", credentialsFile(credentials));
  const { call, stop } = await start(
    ["-auth.credentials-file=/credentials.yaml", ...FEDERATION],
    disk,
  );
  const post = async (caller: string, sources: readonly string[]) => {
    const group = { ...GROUP, source_tenants: sources, rules: [{ record: "r", expr: "up" }] };
    return (await call("POST", `${CONFIG}/ns`, group, bearer(caller))).status;
  };
  assert.equal(await post("others", []), 403);
  assert.equal(await post("blind", []), 202);
  assert.equal(await post("blind", ["u"]), 403);
  assert.equal(await post("editor", ["u", "v"]), 403);
  assert.equal(await post("editor", ["u"]), 202);
  assert.equal((await call("DELETE", `${CONFIG}/ns`, undefined, bearer("others"))).status, 403);
  assert.equal((await call("GET", CONFIG, undefined, bearer("others"))).status, 200);
  await stop();
});

test("rules read and write floats, native histograms and other tenants, and alerts are sent [slow]", async () => {
  const { server, clock, call, data, groups, posts, toNextTen, stop } = await start([
    ...FEDERATION,
    "-ruler.alertmanager-url=http://alertmanager.test:9093",
    "-ruler.external.url=http://muninn.test",
  ]);
  const nowMs = clock.nowMs();
  const spans = [
    { offset: -2, length: 1 },
    { offset: 3, length: 2 },
  ];
  const shapes = {
    exponential: histogram({
      schema: 2,
      sum: 9,
      zeroThreshold: 0.01,
      zeroCount: 1,
      positiveSpans: spans,
      positiveBuckets: [1, 2, 3],
      negativeBuckets: [4, 5],
    }),
    custom: histogram({ schema: -53, sum: 3, customValues: [0.5, 2], positiveBuckets: [1, 0, 2] }),
  };
  const histograms = Object.entries(shapes).map(([shape, one]) => ({
    ...namedSeries("h", { shape }, []),
    histograms: [encodeHistogram(one, nowMs)],
  }));
  await during(
    clock,
    push(server, "t", nowMs, [namedSeries("up", { job: "é" }, [[nowMs, 2]]), ...histograms]),
  );
  await during(clock, push(server, "u", nowMs));
  const rules = [
    { record: "double", expr: "up * 2" },
    { record: "copy", expr: "h" },
    { record: "answer", expr: "42" },
    { record: "matrix", expr: "up[1m]" },
    {
      alert: "High",
      expr: "double > 3",
      annotations: { text: '{{ query "answer" | first | value }}' },
    },
  ];
  await call("POST", `${CONFIG}/ns`, { ...GROUP, rules });
  await call("POST", `${CONFIG}/ns`, {
    ...GROUP,
    name: "h",
    source_tenants: ["u"],
    rules: [{ record: "theirs", expr: "up" }],
  });
  await toNextTen();
  const result = async (query: string) =>
    (await data(`query?query=${query}&time=${clock.nowMs() / 1000}`)).result;
  const valuesOf = async (name: string) =>
    (await result(name)).map(
      ({
        metric,
        value,
        histogram: shape,
      }: { metric: object } & Record<"value" | "histogram", unknown[] | undefined>) => [
        { ...metric, __name__: "" },
        (value ?? shape)?.[1],
      ],
    );
  assert.deepEqual(await valuesOf("double"), [[{ __name__: "", job: "é" }, "4"]]);
  assert.deepEqual(await valuesOf("theirs"), [
    [{ __name__: "", __tenant_id__: "u", job: "a" }, "1"],
  ]);
  assert.equal((await valuesOf("h")).length, 2);
  assert.deepEqual(new Set(await valuesOf("copy")), new Set(await valuesOf("h")));
  assert.equal((await groups())[0]?.rules[3]?.lastError, "rule result is not a vector or scalar");
  assert.equal((await data("alerts")).alerts[0].value, "4e+00");
  await clock.advance(100);
  const [alert] = JSON.parse(posts[0]?.body ?? "[]");
  assert.deepEqual(
    [alert.labels, alert.annotations],
    [{ alertname: "High", job: "é", tenant: "t" }, { text: "42" }],
  );
  assert.equal(alert.generatorURL, "http://muninn.test/?query=double+%3E+3&tenant=t");

  await call("POST", `${CONFIG}/ns`, { ...GROUP, rules: rules.slice(0, 1) });
  await toNextTen();
  assert.deepEqual([await result("copy"), await result("ALERTS")], [[], []]);
  await stop();
});

test("the rules API filters and pages [slow]", async () => {
  const { call, data, groups, stop } = await start(FEDERATION);
  const record = { record: "r", expr: "sum  by(a)(up)" };
  const alert = { alert: "A", expr: "up", labels: { team: "x" } };
  await call("POST", `${CONFIG}/b`, { ...GROUP, name: "1", rules: [record, alert] });
  await call("POST", `${CONFIG}/a`, { ...GROUP, name: "2", rules: [record] });
  await call("POST", `${CONFIG}/a`, { ...GROUP, name: "1", rules: [alert] });
  await call(
    "POST",
    `${CONFIG}/a`,
    { ...GROUP, name: "1", rules: [record] },
    { "x-scope-orgid": "u" },
  );
  const names = async (query: string) =>
    (await groups(query))
      .map(({ file, name, rules }) => `${file}${name}:${rules.map((rule) => rule.name).join("")}`)
      .join(" ");
  assert.equal(await names(""), "a1:A a2:r b1:rA");
  assert.equal(await names("?type=record"), "a2:r b1:r");
  assert.equal(await names("?file=b&file[]=b"), "b1:rA");
  assert.equal(await names("?rule_group[]=1&rule_name=A"), "a1:A b1:A");
  assert.equal(await names('?match[]={team="x"}'), "a1:A b1:A");
  assert.equal((await groups("?type=record"))[0]?.rules[0]?.query, "sum by (a) (up)");
  const { groupNextToken } = await data("rules?group_limit=2");
  assert.equal(await names(`?group_limit=2&group_next_token=${groupNextToken}`), "b1:rA");
  assert.equal((await data("rules?group_limit=3")).groupNextToken, undefined);
  assert.equal((await data("rules", { "x-scope-orgid": "t|u" })).groups.length, 4);
  await stop();
});

test("rule files are served but cannot be changed", async () => {
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/rules/t");
  const file = JSON.stringify({ groups: [{ name: "g", rules: [{ record: "r", expr: "1" }] }] });
  await disk.writeFileAtomic("/rules/t/a.yaml", Buffer.from(file));
  await disk.writeFileAtomic("/rules/t/b.yaml", Buffer.from("groups: 1"));
  const { call, stop } = await start(
    ["-ruler-storage.backend=local", "-ruler-storage.local.directory=/rules"],
    disk,
  );
  const { data, warnings } = JSON.parse((await call("GET", "/prometheus/api/v1/rules")).text);
  assert.equal(data.groups[0].file, "a.yaml");
  const built = await call("GET", "/prometheus/api/v1/status/buildinfo");
  assert.equal(JSON.parse(built.text).data.features.ruler_config_api, "false");
  assert.match(warnings[0], /^\/rules\/t\/b\.yaml:1:9/);
  assert.equal((await call("DELETE", `${CONFIG}/a.yaml`)).status, 400);
  assert.equal((await call("GET", `${CONFIG}/a.yaml/${data.groups[0].name}`)).status, 200);
  assert.equal((await call("GET", `${CONFIG}/test/test`)).status, 400, "Grafana's probe");
  await stop();
});

test("public rule files load and evaluate at default limits [slow]", {
  skip: RULE_FILES.skip,
}, async () => {
  const { call, groups, evaluate, stop } = await start();
  let count = 0;
  for (const name of readdirSync(RULE_FILES.folder).filter((file) => file.endsWith(".yaml"))) {
    for (const group of parse(readFileSync(join(RULE_FILES.folder, name), "utf8"), { merge: true })
      .groups) {
      // As in Mimir, the API takes no empty group.
      if (group.rules.length === 0) continue;
      // One interval for all, so that each is evaluated once.
      const { status, text } = await call("POST", `${CONFIG}/${name}`, {
        ...group,
        ...GROUP,
        name: group.name,
      });
      assert.equal(status, 202, `${name}: ${text}`);
      count += group.rules.length;
    }
  }
  await evaluate(10_000);
  const rules = (await groups()).flatMap((group) => group.rules);
  assert.ok(count > 200);
  assert.equal(rules.length, count);
  assert.deepEqual(
    rules.filter(({ health }) => health !== "ok"),
    [],
  );
  await stop();
});

test("public rule files load unchanged from a directory [slow]", {
  skip: RULE_FILES.skip,
}, async () => {
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/rules/t");
  const names = readdirSync(RULE_FILES.folder).filter((file) => file.endsWith(".yaml"));
  for (const name of names) {
    await disk.writeFileAtomic(`/rules/t/${name}`, readFileSync(join(RULE_FILES.folder, name)));
  }
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const parser = new RuleParser();
  const rules = (await new LocalRules("/rules", disk, limits, parser).loadAll()).get("t");
  await parser.close();
  assert.deepEqual(rules?.problems, []);
  assert.deepEqual(new Set(rules.groups.map(({ namespace }) => namespace)), new Set(names));
});

test("a namespace's limits replace the tenant's, and count only its own groups [slow]", async () => {
  const { call, stop } = await start([
    '-ruler.max-rule-groups-per-tenant-by-namespace={"small":1}',
    '-ruler.max-rules-per-rule-group-by-namespace={"small":1}',
  ]);
  const rule = { record: "r", expr: "1" };
  const post = (namespace: string, name: string, rules = [rule]) =>
    call("POST", `${CONFIG}/${namespace}`, { name, rules });
  assert.equal((await post("other", "a", [rule, rule])).status, 202);
  assert.equal((await post("small", "a")).status, 202);
  assert.match((await post("small", "b")).text, /limit: 1 actual: 2.*per-tenant-by-namespace/);
  assert.match((await post("small", "a", [rule, rule])).text, /per-rule-group-by-namespace/);
  assert.deepEqual(JSON.parse((await call("GET", "/ruler/tenants")).text), { tenants: ["t"] });
  await stop();
});

test("the links of graphLink and tableLink open their query in Explore [slow]", async () => {
  const { server, call, data, toNextTen, stop } = await start(["-ruler.external.url=http://m/"]);
  const link = (view: string) => `{{ $externalURL }}{{ ${view}Link "a{b='&'}" }}`;
  // A tenant that the template appends wins.
  const annotations = { graph: link("graph"), table: `${link("table")}&tenant=u` };
  await call("POST", `${CONFIG}/ns`, { ...GROUP, rules: [{ alert: "A", expr: "1", annotations }] });
  await toNextTen();
  const [alert] = (await data("alerts")).alerts;
  for (const [view, tenant] of Object.entries({ graph: "t", table: "u" })) {
    const path = alert.annotations[view].slice("http://m".length);
    const url = new URL((await fetch(`http://127.0.0.1:${portOf(server)}${path}`)).url);
    assert.equal(url.pathname, "/");
    assert.deepEqual(Object.fromEntries(url.searchParams), { query: "a{b='&'}", view, tenant });
  }
  await stop();
});

test("listing all groups does not count as a poll of rule files [slow]", async () => {
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/rules/t");
  const file = JSON.stringify({ groups: [{ ...GROUP, rules: [{ record: "r", expr: "1" }] }] });
  await disk.writeFileAtomic("/rules/t/ns", Buffer.from(file));
  const flags = ["-ruler-storage.backend=local", "-ruler-storage.local.directory=/rules"];
  const { call, toNextTen, stop } = await start(flags, disk);
  await toNextTen();
  await disk.remove("/rules/t/ns");
  for (let times = 0; times < 3; times++)
    assert.match((await call("GET", "/ruler/rule_groups")).text, /record: r/);
  await stop();
});
