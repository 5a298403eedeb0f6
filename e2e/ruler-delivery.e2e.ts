/** Alerts on their way to a real Alertmanager. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { request } from "undici";
import { parse, stringify } from "yaml";
import { startAlertmanager } from "./harness/alertmanager.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { blocksOf, runBlock } from "./harness/manual.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";
import { unlessFound, unlessInstalled } from "./harness/requirements.ts";

const skip = unlessInstalled("prometheus-alertmanager");
const NGINX = "/usr/sbin/nginx";
const QUICK = ["-ruler.evaluation-delay-duration=0s", "-ruler.evaluation-interval=1s"];
const TARGET_DOWN = { name: "g", rules: [{ alert: "TargetDown", expr: "up == 0" }] };

async function putGroup(muninn: Muninn, tenant: string, group: object): Promise<void> {
  const options = { method: "POST", tenant, body: JSON.stringify(group) } as const;
  const { status, body } = await muninn.request("/prometheus/config/v1/rules/ns", options);
  assert.equal(status, 202, body);
}

function up(value: number, labels: Record<string, string> = {}, agoMs = 0) {
  const samples = [{ timestampMs: Date.now() - agoMs, value }];
  return { labels: { __name__: "up", ...labels }, samples };
}

test("one tenant's recovery does not resolve another's alert", { skip }, async () => {
  await using folder = await temporaryFolder("delivery");
  await using alertmanager = await startAlertmanager(folder.path);
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [...QUICK, `-ruler.alertmanager-url=${alertmanager.url}`],
  });
  const untilFiring = (count: number) =>
    pollUntil(`${count} alerts`, 30_000, async () => {
      const alerts = await alertmanager.firing();
      return alerts.length === count ? alerts : undefined;
    });
  for (const tenant of ["a", "b"]) {
    await muninn.deliver(tenant, [up(0, { tenant: "own" })]);
    await putGroup(muninn, tenant, TARGET_DOWN);
  }
  await untilFiring(2);
  await muninn.deliver("a", [up(1, { tenant: "own" })]);
  assert.deepEqual(await untilFiring(1), [
    { alertname: "TargetDown", tenant: "b", exported_tenant: "own" },
  ]);
});

test("the documented rules report a silent sender while its targets' alerts last", {
  skip,
}, async () => {
  const read = (path: string) => readFileSync(join(import.meta.dirname, "..", path), "utf8");
  const readme = parse(/<<'EOF'\n(.*?)^EOF/ms.exec(read("README.md"))?.[1] ?? "") as object;
  const [command] = blocksOf("rules/alerting.md", "When a sender goes silent");
  await using folder = await temporaryFolder("delivery");
  await using alertmanager = await startAlertmanager(folder.path);
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: [...QUICK, `-ruler.alertmanager-url=${alertmanager.url}`],
  });
  // The dead senders stopped 220 seconds ago.
  await muninn.deliver("dead", [up(0, {}, 220_000)]);
  await muninn.deliver("alive", [up(1)]);
  await muninn.deliver("several", [up(1, { cluster: "eu" }, 220_000), up(1, { cluster: "us" })]);
  await putGroup(muninn, "alive", readme);
  await putGroup(muninn, "dead", readme);
  await putGroup(muninn, "several", readme);
  await muninn.deliver("team-a", [up(1, {}, 220_000)]);
  await runBlock(command, { replace: { "http://localhost:8080": muninn.url } });
  const silent = await pollUntil("three silent senders", 110_000, async () => {
    const all = (await alertmanager.firing()).filter((one) => one["alertname"] === "SenderSilent");
    return all.length >= 3 ? all : undefined;
  });
  assert.deepEqual(silent.map(({ tenant, cluster = "" }) => `${tenant} ${cluster}`).sort(), [
    "dead ",
    "several eu",
    "team-a ",
  ]);
  const alertsOf = async (tenant: string) =>
    (await muninn.request("/prometheus/api/v1/alerts", { tenant })).body;
  assert.match(await alertsOf("dead"), /TargetDown/);
  assert.doesNotMatch(await alertsOf("alive"), /SenderSilent/);
});

test("alerts pass nginx's redirects, password, prefix, size limit and idle timeout", {
  skip: skip || unlessFound("nginx-light", NGINX),
}, async (t) => {
  await using folder = await temporaryFolder("delivery");
  await using alertmanager = await startAlertmanager(folder.path);
  const address = `127.0.0.1:${await freePort()}`;
  const file = (name: string) => join(folder.path, name);
  await writeFile(file("passwords"), "ruler:{PLAIN}p@ss\n");
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  await writeFile(
    file("nginx.conf"),
    `daemon off; master_process off; pid ${file("pid")}; events {}
    http {
      ${temporary.map((name) => `${name}_temp_path ${file(name)};`).join(" ")}
      log_format short '$status $http_x_scope_orgid';
      access_log ${file("access")} short;
      keepalive_timeout 500ms;
      server {
        listen ${address};
        location ~ ^/moved/(.*) { return 301 /am/$1; }
        location ~ ^/temporary/(.*) { return 307 /am/$1; }
        location /am/ {
          auth_basic am; auth_basic_user_file ${file("passwords")};
          client_max_body_size 64k;
          proxy_pass ${alertmanager.url}/;
        }
        location /abrupt/ {
          client_max_body_size 64k; lingering_close off;
          proxy_pass ${alertmanager.url}/;
        }
        location /default/ { proxy_pass ${alertmanager.url}/; }
      }
    }`,
  );
  const words = ["-e", "stderr", "-c", file("nginx.conf")];
  const nginx = new Program({ name: "nginx", command: NGINX, arguments: words });
  t.after(() => nginx.stop("SIGKILL"));
  await pollUntil("nginx", 10_000, async () => (await request(`http://${address}`)).body.text());

  const urls = {
    moved: `http://ruler:p%40ss@${address}/moved`,
    temporary: `http://ruler:p%40ss@${address}/temporary/`,
    abrupt: `http://${address}/abrupt`,
    // Only nginx, as the forward proxy, can reach this name.
    default: "http://alertmanager.invalid/default",
  };
  const overrides = Object.entries(urls).map(([tenant, url]) => [
    tenant,
    { ruler_alertmanager_client_config: { alertmanager_url: url } },
  ]);
  await writeFile(file("runtime"), stringify({ overrides: Object.fromEntries(overrides) }));
  await using muninn = await Muninn.start({
    dataDirectory: file("data"),
    flags: [
      ...QUICK,
      `-runtime-config.file=${file("runtime")}`,
      "-ruler.resend-delay=2s",
      "-ruler.alertmanager-client.proxy-from-environment",
    ],
    environment: { HTTP_PROXY: address, NO_PROXY: "127.0.0.0/8" },
  });
  // 1.2 MB for each tenant.
  const targets = Array.from({ length: 200 }, (_, at) => up(0, { instance: String(at) }));
  const rule = { alert: "Down", expr: "up == 0", annotations: { text: "é".repeat(3000) } };
  for (const tenant of Object.keys(urls)) {
    await muninn.deliver(tenant, targets);
    await putGroup(muninn, tenant, { name: "g", interval: "3s", rules: [rule] });
  }
  const logged = () => muninn.program.output.match(/^.*(?:cannot send|dropped alert).*$/gm) ?? [];
  const arrived = async () => {
    assert.deepEqual(logged(), []);
    return (await alertmanager.firing()).length === 800 || undefined;
  };
  await pollUntil("every alert", 60_000, arrived, 1000);

  const refusals = () => readFileSync(file("access"), "utf8").match(/^413 .*/gm) ?? [];
  const before = refusals();
  assert.deepEqual(new Set(before), new Set(["413 moved", "413 temporary", "413 abrupt"]));
  const sent = () => muninn.metric("cortex_prometheus_notifications_sent_total");
  const target = (await sent()) + 1600;
  await pollUntil("two repeats", 60_000, async () => (await sent()) >= target || undefined, 500);
  assert.deepEqual([refusals(), logged()], [before, []]);
});
