/** A tenant whose rules show whether a ruler continues from the stored state of another release. */
import assert from "node:assert/strict";
import type { Muninn } from "../harness/muninn.ts";
import { pollUntil } from "../harness/poll.ts";
import { Api } from "../harness/query.ts";

export const RULED_TENANT = "ruled";
/** In the fixture: the alerts that the release reported before it was killed. */
export const ALERTS_FILE = "alerts-before-kill.json";

const INTERVAL_MS = 1000;
const KEPT_AFTER_MS = 8000;
const WAIT_MS = 120_000;
const GROUP_PATH = "/prometheus/config/v1/rules/ns";

export interface Alert {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  readonly state: string;
  readonly activeAt: string;
}

interface Group {
  readonly name: string;
  readonly rules: readonly {
    readonly name: string;
    readonly lastEvaluation: string;
    readonly alerts?: readonly Alert[];
  }[];
}

const apiOf = (muninn: Muninn): Api => new Api(`${muninn.url}/prometheus`, RULED_TENANT);

/** Adds the group, and returns its alerts once `Kept` fires only because of `keep_firing_for`. No series tells a ruler that. */
export async function startRules(muninn: Muninn, nowMs: () => number): Promise<Alert[]> {
  const endMs = nowMs() + KEPT_AFTER_MS;
  const rules = [
    { record: "recorded", expr: "vector(time())" },
    { alert: "Firing", expr: "recorded > 0", annotations: { of: "{{ $labels.__name__ }}" } },
    { alert: "Kept", expr: `vector(time()) < ${endMs / 1000}`, keep_firing_for: "1h" },
    { alert: "Pending", expr: "vector(1)", for: "1h", labels: { team: "ø" } },
  ];
  const body = JSON.stringify({ name: "group", interval: "1s", query_offset: "0s", rules });
  const posted = await muninn.request(GROUP_PATH, { method: "POST", tenant: RULED_TENANT, body });
  assert.equal(posted.status, 202, posted.body);
  const alerts = await alertsAfter(muninn, endMs + INTERVAL_MS);
  assert.deepEqual(
    alerts.map(({ labels, state }) => `${labels["alertname"]} ${state}`),
    ["Firing firing", "Kept firing", "Pending pending"],
  );
  return alerts;
}

/** The alerts are the same as before, and no evaluation up to `timeMs` is missing. */
export async function checkRulesContinued(
  muninn: Muninn,
  before: readonly Alert[],
  timeMs: number,
): Promise<void> {
  assert.deepEqual(await alertsAfter(muninn, timeMs), before);
  await checkRecorded(muninn, firstEvaluationMs(before), timeMs);
}

/** After a stop too long for the state to count, the group is still loaded, and its earlier results are there. */
export async function checkRulesKept(muninn: Muninn, before: readonly Alert[]): Promise<void> {
  const groups = await pollUntil("the group", WAIT_MS, () => groupsOf(muninn));
  const names = groups.map(({ name, rules }) => [name, rules.map((rule) => rule.name)]);
  assert.deepEqual(names, [["group", ["recorded", "Firing", "Kept", "Pending"]]]);
  await checkRecorded(muninn, firstEvaluationMs(before), firstEvaluationMs(before) + KEPT_AFTER_MS);
}

function firstEvaluationMs(alerts: readonly Alert[]): number {
  return Math.min(...alerts.map(({ activeAt }) => Date.parse(activeAt)));
}

async function checkRecorded(muninn: Muninn, fromMs: number, toMs: number): Promise<void> {
  const [recorded = []] = (await apiOf(muninn).samples("recorded[1h]", toMs)).values();
  const expected = [];
  for (let at = fromMs; at <= toMs; at += INTERVAL_MS) expected.push([at, at / 1000]);
  assert.deepEqual([...recorded], expected);
}

/** Undefined until the ruler has loaded the group. */
async function groupsOf(muninn: Muninn): Promise<Group[] | undefined> {
  const { groups } = (await apiOf(muninn).get("rules")) as { groups: Group[] };
  return groups.length > 0 ? groups : undefined;
}

async function alertsAfter(muninn: Muninn, timeMs: number): Promise<Alert[]> {
  const probe = async (): Promise<Alert[] | undefined> => {
    const [group] = (await groupsOf(muninn)) ?? [];
    const isDone = group?.rules.every(
      (rule) => Date.parse(rule.lastEvaluation) > timeMs + INTERVAL_MS,
    );
    if (group === undefined || !isDone) return undefined;
    return group.rules
      .flatMap(({ alerts = [] }) => alerts)
      .map(({ labels, annotations, state, activeAt }) => ({
        labels,
        annotations,
        state,
        activeAt,
      }));
  };
  return await pollUntil("an evaluation of the group", WAIT_MS, probe, 200);
}
