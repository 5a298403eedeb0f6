/**
 * Prometheus and Muninn get the same rules and samples, and send to one real Alertmanager. They
 * evaluate at different times, so each phase compares the state in which both come to rest.
 */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { request } from "undici";
import { stringify } from "yaml";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Program } from "./harness/program.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api, type Labels, labelKey, type VectorResult } from "./harness/query.ts";
import { encodeBody, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const TENANT = "ruled";
/** Less than an alert lives in Alertmanager, so one that is gone was resolved and has not expired. */
const TIMEOUT_MS = 60_000;
const HOT = "node:load:scaled > 1000";
const RULES = [
  { record: "node:load:scaled", expr: "load * 1000", labels: { zone: "", unit: "milli" } },
  { record: "node:load:sum", expr: "sum(node:load:scaled)", labels: { team: "own" } },
  { record: "node:load:special", expr: "(load - 2) / 0" },
  { record: "node:load:clash", expr: "capacity", labels: { node: "same" } },
  {
    alert: "Hot",
    expr: HOT,
    for: "1s",
    labels: { severity: "{{ if gt $value 2000.0 }}page{{ else }}ticket{{ end }}", secret: "x" },
    annotations: {
      value:
        '{{ $value }} {{ humanize $value }} {{ humanize1024 $value }} {{ printf "%.2e" $value }}',
      time: "{{ humanizeDuration $value }} {{ humanizeTimestamp $value }}",
      labels: "{{ $labels }} {{ $labels.missing }} {{ $externalLabels.region }}",
      text: '{{ $labels.node | toUpper | reReplaceAll "^(.)" "<$1>" | printf "%q" }}',
      query:
        '{{ range query "capacity" | sortByLabel "node" }}{{ .Labels.node }}={{ .Value }} {{ end }}',
    },
  },
  { alert: "Slow", expr: HOT, for: "1h" },
  { alert: "Kept", expr: HOT, keep_firing_for: "1h", labels: { region: "own" } },
  { alert: "Missing", expr: 'absent(load{node="a"} > 1) and on () load{node="a"}' },
];
const GROUPS = [
  { name: "main", interval: "500ms", labels: { team: "group" }, rules: RULES },
  {
    name: "limited",
    interval: "500ms",
    limit: 1,
    rules: [
      { record: "node:capacity", expr: "capacity" },
      { alert: "TooMany", expr: "capacity" },
    ],
  },
];
const RELABELLING = [{ action: "labeldrop", regex: "secret" }];
const ODD_NODE = 'c "ü" {{ 1 }}';

interface Alert {
  readonly labels: Labels;
  readonly annotations: Labels;
  readonly state?: string;
  readonly value?: string;
}

interface Rule extends Record<string, unknown> {
  readonly alerts?: readonly Alert[];
}

const sorted = <T>(items: readonly T[], key: (item: T) => Labels): T[] =>
  items.toSorted((a, b) => labelKey(key(a)).localeCompare(labelKey(key(b))));

/** Everything that does not depend on the times of evaluations. */
async function stateOf(api: Api, alertmanager: string, sender: string) {
  const recorded = (await api.get("query", {
    query: '{__name__=~"node:.+|ALERTS.*"}',
  })) as VectorResult;
  const { groups } = (await api.get("rules")) as { groups: { name: string; rules: Rule[] }[] };
  const { body } = await request(`${alertmanager}/api/v2/alerts?filter=sender="${sender}"`);
  const received = (await body.json()) as Alert[];
  return {
    series: sorted(recorded.result, ({ metric }) => metric).map(({ metric, value }) => ({
      metric,
      value: metric["__name__"] === "ALERTS_FOR_STATE" ? "a time" : value[1],
    })),
    rules: sorted(groups, ({ name }) => ({ name }))
      .flatMap(({ rules }) => rules)
      .map(({ alerts = [], ...rule }) => ({
        ...rule,
        evaluationTime: "a duration",
        lastEvaluation: "a time",
        // Prometheus omits these where Mimir has empty values.
        labels: rule["labels"] ?? {},
        lastError: rule["lastError"] ?? "",
        keepFiringFor: rule["keepFiringFor"] ?? 0,
        alerts: sorted(alerts, ({ labels }) => labels).map((alert) => ({
          ...alert,
          activeAt: "a time",
          keepFiringSince: "keepFiringSince" in alert,
        })),
      })),
    received: sorted(received, ({ labels }) => labels).map(({ labels, annotations }) => ({
      labels: { ...labels, sender: "either" } as Labels,
      annotations,
    })),
  };
}

test("rules give the same series, alerts and notifications as in Prometheus", {
  skip: unlessInstalled("prometheus", "prometheus-alertmanager"),
}, async (t) => {
  await using folder = await temporaryFolder("ruler-differential");
  const write = async (name: string, content: object): Promise<string> => {
    await writeFile(join(folder.path, name), stringify(content));
    return join(folder.path, name);
  };
  await mkdir(join(folder.path, "rules", TENANT), { recursive: true });
  const ruleFile = await write(`rules/${TENANT}/rules.yaml`, { groups: GROUPS });
  const address = `127.0.0.1:${await freePort()}`;
  const alertmanager = `http://${address}`;
  const routing = { route: { receiver: "nobody" }, receivers: [{ name: "nobody" }] };
  const program = new Program({
    name: "alertmanager",
    command: "prometheus-alertmanager",
    arguments: [
      `--config.file=${await write("alertmanager.yml", routing)}`,
      `--storage.path=${join(folder.path, "alertmanager")}`,
      `--web.listen-address=${address}`,
      "--cluster.listen-address=",
    ],
  });
  t.after(() => program.stop("SIGKILL"));
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 60_000,
    targets: {},
    externalLabels: { region: "eu", sender: "prometheus" },
    configuration: {
      rule_files: [ruleFile],
      alerting: {
        alertmanagers: [{ static_configs: [{ targets: [address] }] }],
        alert_relabel_configs: RELABELLING,
      },
    },
    flags: ["--web.enable-remote-write-receiver"],
  });
  const limits = {
    ruler_evaluation_delay_duration: "0s",
    ruler_external_labels: { region: "eu", sender: "muninn" },
    ruler_alert_relabel_configs: RELABELLING,
  };
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "muninn"),
    flags: [
      `-config.file=${await write("muninn.yaml", { limits })}`,
      "-ruler-storage.backend=local",
      `-ruler-storage.local.directory=${join(folder.path, "rules")}`,
      `-ruler.alertmanager-url=${alertmanager}`,
      "-ruler.alertmanager-tenant-label=",
    ],
  });
  const theirs = new Api(prometheus.url);
  const ours = new Api(`${muninn.url}/prometheus`, TENANT);
  // Prometheus drops alerts until it has discovered the Alertmanager.
  await pollUntil(
    "Prometheus to know a running Alertmanager",
    TIMEOUT_MS,
    async () => {
      await stateOf(theirs, alertmanager, "prometheus");
      const found = (await theirs.get("alertmanagers")) as { activeAlertmanagers: unknown[] };
      return found.activeAlertmanagers[0];
    },
    250,
  );

  const push = async (name: string, values: Record<string, number>): Promise<void> => {
    const body = encodeBody(
      Object.entries(values).map(([node, value]) => ({
        labels: { __name__: name, node, zone: "z" },
        samples: [{ timestampMs: Date.now(), value }],
      })),
    );
    assert.equal((await muninn.pushBody(TENANT, body)).status, 200);
    const options = { method: "POST", headers: WRITE_HEADERS, body } as const;
    const response = await request(`${prometheus.url}/api/v1/write`, options);
    assert.equal(response.statusCode, 204, await response.body.text());
  };
  /** `sum` and `firing` tell the state of rest from one on the way to it. */
  const agree = (sum: string, firing: readonly string[]): Promise<true> =>
    pollUntil(
      "both to agree",
      TIMEOUT_MS,
      async () => {
        const expected = await stateOf(theirs, alertmanager, "prometheus");
        const { series, received } = expected;
        assert.equal(
          series.find(({ metric }) => metric["__name__"] === "node:load:sum")?.value,
          sum,
        );
        const names = received.map(({ labels }) => `${labels["alertname"]} ${labels["node"]}`);
        assert.deepEqual(names, firing);
        assert.deepEqual(await stateOf(ours, alertmanager, "muninn"), expected);
        return true as const;
      },
      250,
    );

  await push("capacity", { a: 1e21, b: 0.000_012_5 });
  await push("load", { a: 1.5, b: 2, [ODD_NODE]: 1234.5 });
  const kept = ["Kept a", "Kept b", `Kept ${ODD_NODE}`];
  await agree("1238000", ["Hot a", "Hot b", `Hot ${ODD_NODE}`, ...kept]);

  // One alert resolves, and one is replaced by another because a label depends on the value.
  await push("load", { a: 0.25, b: 3 });
  await agree("1237750", ["Hot b", `Hot ${ODD_NODE}`, ...kept, "Missing undefined"]);

  await push("load", { a: 0, b: 0, [ODD_NODE]: 0.5 });
  await agree("500", [...kept, "Missing undefined"]);
});
