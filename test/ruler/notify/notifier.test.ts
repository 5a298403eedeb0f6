import assert from "node:assert/strict";
import { test } from "node:test";
import { untilAborted } from "../../../src/base/until-aborted.ts";
import { withLabels } from "../../../src/model/labels.ts";
import { notifierConfigProblems } from "../../../src/ruler/notify/config.ts";
import type { TenantNotifierConfig } from "../../../src/ruler/notify/types.ts";
import type { HttpPoster, PostRequest, PostResponse } from "../../../src/sys/http-poster.ts";
import { CONFIG, Rig } from "./rig.ts";

interface Posted {
  readonly labels: Record<string, string>;
  readonly endsAt: string;
}

class Alertmanagers implements HttpPoster {
  /** By host; 200 if absent, and 0 never responds. */
  readonly statuses = new Map<string, number>();
  readonly accepted: { host: string; alerts: Posted[] }[] = [];
  requests = 0;
  batchMax = Number.POSITIVE_INFINITY;

  async post({ url, body, signal }: PostRequest): Promise<PostResponse> {
    if (body === "[]") return { status: 200, body: "" };
    this.requests++;
    const { host } = new URL(url);
    const alerts = JSON.parse(body) as Posted[];
    const status = alerts.length > this.batchMax ? 413 : (this.statuses.get(host) ?? 200);
    if (status === 0) await untilAborted(new Promise(() => {}), signal);
    if (status === 200) this.accepted.push({ host, alerts });
    return { status, body: "" };
  }

  async close(): Promise<void> {}

  /** The accepted batches since the last call, as "host:names". */
  take(): string[] {
    return this.accepted
      .splice(0)
      .map(
        ({ host, alerts }) => `${host}:${alerts.map(({ labels }) => labels["alertname"]).join("")}`,
      );
  }
}

test("a hanging Alertmanager delays no other, and gets its alerts when it is back", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(
    servers,
    { alertmanagerUrl: "http://a, http://b,http://a" },
    { maxBatchSize: 2 },
  );
  servers.statuses.set("b", 0);
  rig.send("123");
  await rig.clock.advance(0);
  assert.deepEqual(servers.take(), ["a:12", "a:3"]);
  assert.equal(await rig.metric("queue_length"), 3);
  servers.statuses.clear();
  await rig.clock.advance(11_000);
  assert.deepEqual(servers.take(), ["b:12", "b:3"]);
  const names = [
    "sent_total",
    "errors_total",
    "dropped_total",
    "queue_length",
    "alertmanagers_discovered",
  ];
  assert.deepEqual(await Promise.all(names.map((name) => rig.metric(name))), [8, 2, 0, 0, 2]);
  assert.match(String(rig.logger.lines[0]?.fields["reason"]), /notification_timeout/);
  assert.equal(rig.clock.timersWaiting, 0);
});

test("retries back off, and deliver only the latest state of an alert", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  servers.statuses.set("a", 503);
  for (let second = 0; second < 100; second++) {
    rig.send("1");
    await rig.clock.advance(1_000);
  }
  assert.ok(servers.requests > 10 && servers.requests < 26, String(servers.requests));
  const endsAtMs = rig.clock.nowMs();
  rig.notifier.send("t", [rig.alert("1", { endsAtMs })]);
  servers.statuses.clear();
  await rig.clock.advance(10_000);
  const ends = servers.accepted.flatMap(({ alerts }) =>
    alerts.map(({ endsAt }) => Date.parse(endsAt)),
  );
  assert.deepEqual(ends, [endsAtMs]);
});

test("a state that changes during a request is sent after it", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  rig.send("1");
  rig.notifier.send("t", [rig.alert("1", { endsAtMs: 5 })]);
  await rig.clock.advance(0);
  assert.equal(servers.accepted[1]?.alerts[0]?.endsAt, "1970-01-01T00:00:00.005Z");
});

test("a full queue drops its oldest alerts, and a firing alert is not sent after its end", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" }, { queueCapacity: 3 });
  servers.statuses.set("a", 500);
  rig.send("1234");
  rig.notifier.send("t", [rig.alert("r", { endsAtMs: rig.clock.nowMs() })]);
  await rig.clock.advance(0);
  assert.equal(await rig.metric("dropped_total"), 2);
  await rig.clock.advance(300_000);
  servers.statuses.clear();
  await rig.clock.advance(10_000);
  assert.deepEqual(servers.take(), ["a:r"]);
  assert.equal(await rig.metric("dropped_total"), 4);
});

test("an Alertmanager that responds gets more alerts at once than the queue's capacity", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" }, { queueCapacity: 3 });
  rig.send("12345");
  await rig.clock.advance(0);
  assert.equal(servers.take().join("").replaceAll("a:", ""), "12345");
  assert.equal(await rig.metric("dropped_total"), 0);
});

test("repeats of the batch in flight do not keep other alerts from a slow Alertmanager", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" }, { maxBatchSize: 2 });
  const post = servers.post.bind(servers);
  servers.post = async (request) => {
    if (request.body !== "[]") await new Promise<void>((done) => void rig.clock.after(3000, done));
    return await post(request);
  };
  for (let second = 0; second < 9; second++) {
    rig.send("123456");
    await rig.clock.advance(1000);
  }
  assert.deepEqual(servers.take(), ["a:12", "a:34", "a:56"]);
});

test("the empty first batch has a timeout of its own", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  const post = servers.post.bind(servers);
  servers.post = async (request) => {
    const delay = new Promise<void>((done) => void rig.clock.after(6000, done));
    await untilAborted(delay, request.signal);
    return await post(request);
  };
  rig.send("1");
  await rig.clock.advance(12_000);
  assert.deepEqual(servers.take(), ["a:1"]);
});

test("a rejected batch is not retried, and one that is too large is split", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  servers.statuses.set("a", 400);
  rig.send("12");
  await rig.clock.advance(60_000);
  assert.deepEqual([servers.requests, await rig.metric("dropped_total")], [1, 2]);
  servers.statuses.clear();
  servers.batchMax = 2;
  rig.send("34567");
  await rig.clock.advance(0);
  assert.deepEqual(servers.take(), ["a:34", "a:56", "a:7"]);
});

test("a request has at most 1 MiB, which nginx takes by default", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  const annotations = [{ name: "text", value: "é".repeat(200_000) }];
  rig.notifier.send(
    "t",
    Array.from("12345", (name) => rig.alert(name, { annotations })),
  );
  await rig.clock.advance(0);
  assert.deepEqual(servers.take(), ["a:12", "a:34", "a:5"]);
});

test("the size that a proxy takes is remembered for an hour", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  servers.batchMax = 2;
  const requests: number[] = [];
  for (const waitMs of [60_000, 3_600_000, 0]) {
    servers.requests = 0;
    rig.send("12345");
    await rig.clock.advance(waitMs);
    assert.deepEqual(servers.take(), ["a:12", "a:34", "a:5"]);
    requests.push(servers.requests);
  }
  assert.deepEqual(requests, [4, 3, 4]);
});

test("an alert that is too large by itself takes no other with it", async () => {
  const servers = new Alertmanagers();
  const post = servers.post.bind(servers);
  servers.post = async (request) =>
    request.body.length > 1000 ? { status: 413, body: "" } : await post(request);
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  const annotations = [{ name: "text", value: "x".repeat(1000) }];
  rig.notifier.send("t", [rig.alert("1"), rig.alert("2", { annotations }), rig.alert("3")]);
  await rig.clock.advance(0);
  assert.deepEqual([servers.take(), await rig.metric("dropped_total")], [["a:1", "a:3"], 1]);
});

test("external labels are added where missing, and then alerts are relabelled", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, {
    alertmanagerUrl: "http://a",
    externalLabels: withLabels([], { alertname: "other", cluster: "eu", replica: "1" }),
    alertRelabelConfigs: [
      { action: "drop", source_labels: ["alertname"], regex: "2" },
      { action: "labeldrop", regex: "replica" },
      { source_labels: ["cluster"], target_label: "region" },
    ],
  });
  rig.send("12");
  await rig.clock.advance(0);
  const labels = servers.accepted.flatMap(({ alerts }) => alerts.map((alert) => alert.labels));
  assert.deepEqual(labels, [{ alertname: "1", cluster: "eu", region: "eu" }]);
});

test("the tenant label is added after relabelling, and keeps a label of its name", async () => {
  const servers = new Alertmanagers();
  const alertRelabelConfigs = [{ action: "labeldrop", regex: "dropped" }] as const;
  const config = { alertmanagerUrl: "http://a", alertRelabelConfigs };
  const own = [{}, { org: "x" }, { org: "y", exported_org: "z" }];
  for (const tenantLabel of ["org", "dropped"]) {
    const rig = new Rig(servers, config, { tenantLabel });
    const alerts = own.map((more) =>
      rig.alert("", { labels: withLabels([], { a: "1", ...more }) }),
    );
    rig.notifier.send("t", tenantLabel === "org" ? alerts : alerts.slice(0, 1));
    await rig.clock.advance(0);
  }
  assert.deepEqual(
    servers.accepted.flatMap(({ alerts }) => alerts.map(({ labels }) => labels)),
    [
      { a: "1", org: "t" },
      { a: "1", org: "t", exported_org: "x" },
      { a: "1", org: "t", exported_org: "z", exported_exported_org: "y" },
      { a: "1", dropped: "t" },
    ],
  );
});

test("the three forms of DNS discovery, shared by tenants", async () => {
  for (const [alertmanagerUrl, hosts, lookups] of [
    ["dns+http://am:9093", ["10.0.0.1:9093", "[fd00::1]:9093"], 1],
    ["dnssrv+http://_web._tcp.am", ["10.0.0.1:81", "[fd00::1]:81"], 3],
    ["dnssrv+http://_web._tcp.am:80", ["10.0.0.1", "[fd00::1]"], 3],
    ["dnssrvnoa+http://_web._tcp.am", ["am:81", "gone:82"], 1],
  ] as const) {
    const servers = new Alertmanagers();
    const rig = new Rig(servers, { alertmanagerUrl });
    rig.hosts.set("am", ["10.0.0.1", "fd00::1"]);
    rig.services.set("_web._tcp.am", [
      { host: "am.", port: 81 },
      { host: "gone", port: 82 },
    ]);
    rig.send("1");
    rig.send("2", "u");
    await rig.clock.advance(0);
    assert.deepEqual(
      servers.take().sort(),
      hosts.flatMap((host) => [`${host}:1`, `${host}:2`]),
    );
    assert.equal(rig.lookups, lookups);
  }
});

test("alerts wait for DNS, survive its failure and follow a moved Alertmanager", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "dns+http://am" });
  rig.send("1");
  await rig.clock.advance(7_000);
  rig.hosts.set("am", ["10.0.0.1"]);
  await rig.clock.advance(5_000);
  rig.hosts.clear();
  await rig.clock.advance(120_000);
  rig.send("2");
  await rig.clock.advance(0);
  assert.deepEqual(servers.take(), ["10.0.0.1:1", "10.0.0.1:2"]);
  servers.statuses.set("10.0.0.1", 0);
  rig.hosts.set("am", ["10.0.0.2"]);
  rig.send("3");
  await rig.clock.advance(60_000);
  assert.deepEqual(servers.take(), ["10.0.0.2:3"]);
  assert.doesNotMatch(await rig.registry.metrics(), /10\.0\.0\.1/);
  await rig.notifier.stop();
  assert.equal(rig.clock.timersWaiting, 0);
});

test("queued alerts follow a changed URL", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://typo" });
  servers.statuses.set("typo", 404);
  rig.send("1");
  await rig.clock.advance(1_000);
  rig.config = { ...CONFIG, alertmanagerUrl: "http://a" };
  rig.send("2");
  rig.send("3");
  await rig.clock.advance(0);
  assert.deepEqual(servers.take(), ["a:1", "a:23"]);
});

test("stopping drains the queues, for a limited time", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a,http://b" });
  servers.statuses.set("a", 503).set("b", 0);
  rig.send("1");
  await rig.clock.advance(60_000);
  servers.statuses.delete("a");
  let isStopped = false;
  void rig.notifier.stop().then(() => (isStopped = true));
  await rig.clock.advance(0);
  assert.deepEqual([servers.take(), isStopped], [["a:1"], false]);
  await rig.clock.advance(30_000);
  assert.deepEqual([isStopped, rig.clock.timersWaiting], [true, 0]);
  assert.deepEqual(rig.logger.lines.at(-1)?.fields, { tenant: "t", reason: "shutdown", alerts: 1 });
});

test("a removed tenant leaves no metrics, unless it sends again while draining", async () => {
  const servers = new Alertmanagers();
  const rig = new Rig(servers, { alertmanagerUrl: "http://a" });
  servers.statuses.set("a", 503);
  rig.send("1");
  void rig.notifier.removeTenant("t");
  rig.send("2");
  await rig.clock.advance(60_000);
  servers.statuses.clear();
  await rig.notifier.removeTenant("t");
  assert.deepEqual(servers.take(), ["a:12"]);
  assert.doesNotMatch(await rig.registry.metrics(), /user=/);
});

test("invalid settings are named without their secrets", () => {
  const cases: [Partial<TenantNotifierConfig>, RegExp][] = [
    [{ alertmanagerUrl: "http://a,u:secret@b" }, /^alertmanager_url: URL 2 is not valid/],
    [{ alertmanagerUrl: "srv+http://a" }, /unknown prefix/],
    [{ alertmanagerUrl: "http://u:secret%@a" }, /write it as %25/],
    [{ alertmanagerUrl: "http://u:secret@a", client: { bearerToken: "secret" } }, /only one of/],
    [{ client: { oauth2: { clientId: "a" } } }, /token_url/],
    [{ client: { tlsCertPath: "a" } }, /set together/],
    [{ client: { tlsMinVersion: "1.2" } }, /tls_min_version/],
    [{ client: { tlsCipherSuites: "TLS_RSA_WITH_RC4_128_SHA" } }, /unsupported TLS_RSA_WITH_RC4/],
    [{ client: { proxyUrl: "u:secret@proxy" } }, /proxy_url/],
    [{ client: { proxyUrl: "http://u:secret%@proxy" } }, /proxy_url.*write it as %25/],
  ];
  for (const [config, expected] of cases) {
    const problems = notifierConfigProblems({ ...CONFIG, ...config }).join("\n");
    assert.match(problems, expected);
    assert.doesNotMatch(problems, /secret/);
  }
});
