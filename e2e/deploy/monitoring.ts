/** The dashboard and the alerts against a Prometheus that scrapes a running cluster. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { push, ROOT } from "../harness/installed.ts";
import { pollUntil } from "../harness/poll.ts";
import { Api } from "../harness/query.ts";
import { encodeBody, WRITE_HEADERS } from "../harness/remote-write.ts";

const WAIT_MS = 120_000;
const HOUR_MS = 3_600_000;
/** Without a failure, credentials or a sidecar, these have no series. */
const EMPTY_HERE = [
  "muninn_compactor_deletion_paused",
  "cortex_compactor_runs_failed_total",
  "muninn_file_last_reload_successful",
  "muninn_credential_expiry_timestamp_seconds",
  "muninn_sidecar_refused",
  "thanos_sidecar_prometheus_up",
  "thanos_shipper_dir_sync_failures_total",
];
/** One slow call on a loaded machine makes these pending for minutes. */
const AFTER_A_TIMEOUT = /Errors$|RepairFailing|BlocksUnreadable/;

interface Dashboard {
  readonly panels: readonly {
    readonly title: string;
    readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
  }[];
  readonly templating: {
    readonly list: readonly {
      readonly name: string;
      readonly type: string;
      readonly query: string;
    }[];
  };
}

interface Rule {
  readonly name: string;
  readonly query: string;
  readonly health: string;
  readonly state: string;
}

export async function assertMonitoringWorks(
  dashboardFile: string,
  prometheusUrl: string,
  nodeUrls: readonly string[],
): Promise<void> {
  const [muninnUrl = ""] = nodeUrls;
  const prometheus = new Api(prometheusUrl);
  const dashboard = JSON.parse(await readFile(dashboardFile, "utf8")) as Dashboard;
  const variables = new Map([["__rate_interval", "1m"]]);
  const filled = (query: string): string =>
    query.replaceAll(
      /\$(\w+)/g,
      (_, name: string) => variables.get(name) ?? assert.fail(`no variable ${name}`),
    );
  for (const { name, query } of dashboard.templating.list.filter(({ type }) => type === "query")) {
    const [, selector = "", label = ""] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
    const values = (await prometheus.get(`label/${label}/values`, {
      "match[]": filled(selector),
    })) as string[];
    assert.notEqual(values.length, 0, query);
    variables.set(name, values.join("|"));
  }

  await push(muninnUrl, [Date.now() - 30 * HOUR_MS]);
  // A push returns at its quorum, so any one node may still lack the sample.
  for (const url of nodeUrls) {
    const flushed = await fetch(`${url}/ingester/flush?tenant=team-a`, { method: "POST" });
    assert.equal(flushed.status, 204);
  }

  let empty = dashboard.panels.flatMap(({ title, targets = [] }) =>
    targets.map((target) => ({ title, ...target })),
  );
  assert.ok(empty.length > 30);
  await pollUntil(
    "every query of the dashboard to return a number",
    WAIT_MS,
    async () => {
      await makeTraffic(muninnUrl);
      const answered = await Promise.all(
        empty.map(({ expr, legendFormat }) => hasNumbers(prometheus, filled(expr), legendFormat)),
      );
      empty = empty.filter((_, at) => !answered[at]);
      assert.deepEqual(empty, []);
      return true;
    },
    1000,
  );

  await assertAlertsFit(prometheus, muninnUrl);
}

/** A rejected sample, and a range query over days that reaches the results cache. */
async function makeTraffic(url: string): Promise<void> {
  const body = encodeBody([
    { labels: { no: "name" }, samples: [{ timestampMs: Date.now(), value: 1 }] },
  ]);
  const rejected = await fetch(`${url}/api/v1/push`, {
    method: "POST",
    headers: { ...WRITE_HEADERS, "x-scope-orgid": "team-a" },
    body,
  });
  assert.equal(rejected.status, 400);
  const endMs = Math.floor(Date.now() / HOUR_MS) * HOUR_MS;
  await new Api(`${url}/prometheus`, "team-a").range("installed", {
    startMs: endMs - 72 * HOUR_MS,
    endMs,
    stepMs: 60_000,
  });
}

/** Also every label that the legend shows must be there. */
async function hasNumbers(prometheus: Api, query: string, legend: string): Promise<boolean> {
  const answer = await prometheus.instant(query, Date.now());
  assert.equal(answer.resultType, "vector");
  const labels = [...legend.matchAll(/\{\{(\w+)\}\}/g)].map(([, name = ""]) => name);
  return (
    answer.result.length > 0 &&
    answer.result.every(
      ({ metric, value }) =>
        Number.isFinite(Number(value[1])) && labels.every((name) => name in metric),
    )
  );
}

/** promtool's tests invent their series; this shows that the real ones have those names and labels. */
async function assertAlertsFit(prometheus: Api, muninnUrl: string): Promise<void> {
  // Generated from the program.
  const reference = await readFile(join(ROOT, "docs/reference/metrics.md"), "utf8");
  await pollUntil(
    "only the alert on rejected samples to be pending",
    WAIT_MS,
    async () => {
      await makeTraffic(muninnUrl);
      const { groups } = (await prometheus.get("rules")) as { groups: { rules: Rule[] }[] };
      const rules = groups.flatMap((group) => group.rules);
      assert.deepEqual(
        rules.filter(({ health }) => health !== "ok"),
        [],
      );
      assert.deepEqual(
        rules
          .filter(({ name, state }) => state !== "inactive" && !AFTER_A_TIMEOUT.test(name))
          .map(({ name }) => name),
        ["MuninnSamplesDiscarded"],
      );
      for (const [, name = "", matchers = ""] of rules.flatMap(({ query }) => [
        ...query.matchAll(/(\w+)\{(.*?)\}/g),
      ])) {
        if (EMPTY_HERE.includes(name)) {
          assert.ok(reference.includes(`| \`${name}\` |`), `Muninn has no metric ${name}`);
          continue;
        }
        const selector = `${name}{${matchers.replace('status_code=~"5.."', 'status_code=~"2.."')}}`;
        assert.notEqual(
          (await prometheus.instant(selector, Date.now())).result.length,
          0,
          `nothing matches ${selector}`,
        );
      }
      return true;
    },
    1000,
  );
}
