/** The README's alerts, with senders that scrape once a minute, as Prometheus does by default. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse, stringify } from "yaml";
import { tool } from "../../src/cli/tool/tool.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";

function groupsIn(page: string): { rules: { alert: string }[] }[] {
  const text = readFileSync(join(import.meta.dirname, "../..", page), "utf8");
  return Array.from(text.matchAll(/<<'EOF'\n(.*?)^EOF/gms), ([, body = ""]) => parse(body));
}

const [GROUP] = groupsIn("README.md");

type Expected = readonly [time: string, alertname: string, ...labels: object[]];

async function check(series: Record<string, string>, ...cases: readonly Expected[]): Promise<void> {
  const one = {
    interval: "1m",
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    alert_rule_test: cases.map(([time, alertname, ...all]) => ({
      eval_time: time,
      alertname,
      exp_alerts: all.map((labels) => ({ exp_labels: labels })),
    })),
  };
  const fileSystem = new MemoryFileSystem();
  const write = (path: string, value: object) =>
    fileSystem.writeFileAtomic(path, Buffer.from(stringify(value)));
  await write("/rules.yaml", { groups: [GROUP] });
  await write("/test.yaml", { rule_files: ["rules.yaml"], tests: [one] });
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const http = { request: () => Promise.reject(new Error("nobody is asked")) };
  const machine = { clock: new SystemClock(), http, fileSystem, env: {}, out: print, err: print };
  assert.equal(await tool(["rules", "test", "/test.yaml"], machine), 0, lines.join("\n"));
}

test("the manual has the README's SenderSilent", () => {
  const silentIn = (page: string) =>
    groupsIn(page).flatMap(({ rules }) => rules.filter(({ alert }) => alert === "SenderSilent"));
  assert.deepEqual(silentIn("docs/rules/alerting.md"), silentIn("README.md"));
});

test("one of two senders that goes silent is reported before its TargetDown resolves, until it returns", async () => {
  for (const [own, other, labels] of [
    [',cluster="eu"', 'instance="a",cluster="us"', { cluster: "eu" }],
    ["", 'instance="b"', {}],
  ] as const) {
    const silent = { job: "node", ...labels };
    await check(
      {
        [`up{job="node",instance="a"${own}}`]: "0x10 _x19 1x5",
        [`up{job="node",${other}}`]: "1x35",
      },
      ["12m", "SenderSilent"],
      ["13m", "SenderSilent", silent],
      ["14m", "TargetDown", { ...silent, instance: "a" }],
      ["15m", "TargetDown"],
      ["29m", "SenderSilent", silent],
      ["30m", "SenderSilent"],
    );
  }
});

test("a target that is removed starts no alert, even after an earlier silence", async () => {
  await check(
    { 'up{instance="a"}': "1x5 _x6 1x3 stale", 'up{instance="b"}': "1x30" },
    ...Array.from({ length: 18 }, (_, at): Expected => [`${12 + at}m`, "SenderSilent"]),
  );
});

test("a tenant's only sender is never forgotten [slow]", async () => {
  await check(
    { 'up{job="node"}': "1x5" },
    ["6h", "SenderSilent", { job: "node" }],
    ["6h10m", "SenderSilent", {}],
  );
});
