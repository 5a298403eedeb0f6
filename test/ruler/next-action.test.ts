/** The runner's state machine, without a clock. Times are in seconds, and the group's next time is 1010. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Failure } from "../../src/ruler/eval/group-evaluator.ts";
import type { Input } from "../../src/ruler/inputs.ts";
import { type Facts, isAnnounced, next } from "../../src/ruler/next-action.ts";
import { planGroup } from "../../src/ruler/plan.ts";
import {
  after,
  type RunnerEvent,
  type RunnerState,
  type Running,
} from "../../src/ruler/runner-state.ts";
import { storedGroup } from "../../src/ruler/store/source.ts";
import { groupOf } from "./fixture.ts";

const S = 1000;
const group = groupOf({
  name: "g",
  interval: "10s",
  align_evaluation_time_on_interval: true,
  rules: [{ record: "r", expr: "x" }],
});
const plan = planGroup(storedGroup("t", "ns", group), defaultConfig().limits, 60 * S);
const failure = { outcome: { error: "unavailable" } } as Failure;

const DUE: Facts = {
  options: { maxCatchUpMs: 1800 * S, forGracePeriodMs: 120 * S },
  plan,
  isEdited: false,
  areRulesOutdated: false,
  cursorMs: 1000 * S,
  nowMs: 1010 * S,
  monotonicMs: 50 * S,
  backlogMs: -Infinity,
  failedAtMs: undefined,
  isCircleBehind: () => false,
};

const ON_TIME: Running = { kind: "on-time" };
const OUTDATED: RunnerState = { kind: "outdated", before: ON_TIME };

function behind(work = 0, waited = 0): Running {
  return { kind: "catching-up", workMs: work * S, waitedMs: waited * S };
}

function retrying(upSince: number, isShown = false): Running {
  return { kind: "retrying", failure, upSinceMs: upSince * S, isShown, workMs: 0, waitedMs: 0 };
}

function at(second: number, more: Partial<Facts> = {}): Partial<Facts> {
  return { nowMs: second * S, ...more };
}

function input(owed: number, gap?: Input["gap"]): Partial<Facts> {
  return { isStorageUp: true, inputs: [{ plan, owedMs: owed * S, gap }] };
}

const EVALUATE = { do: "evaluate", timeMs: 1010 * S, mayMiss: false };
const wait = (reason: string, forMs: number, more = {}) => ({ do: "wait", reason, forMs, ...more });
const skip = (to: number, more = {}) => ({
  ...{ do: "skip", fromMs: 1010 * S, toMs: to * S, depth: 0, isTooSlow: false },
  ...more,
});
const [UP, DOWN] = [{ isStorageUp: true, inputs: [] }, { isStorageUp: false }];
const GAP = { fromMs: 800 * S, toMs: 1100 * S, depth: 0 };

const ACTIONS: [name: string, state: RunnerState, facts: Partial<Facts>, action: object][] = [
  ["nothing is due", ON_TIME, at(1009), { do: "idle", timeMs: 1010 * S }],
  ["a time is due", ON_TIME, {}, EVALUATE],
  ["the clock was set back a little", ON_TIME, at(880), { do: "idle", timeMs: 1010 * S }],
  ["the clock was set back far", ON_TIME, at(879), { do: "rewind" }],
  ["the group was edited", retrying(50), { isEdited: true }, { do: "apply-edit" }],
  ["the process was paused", OUTDATED, {}, { do: "reload" }],
  ["an edit came in a pause", OUTDATED, { isEdited: true }, { do: "apply-edit" }],
  ["a pause may hide an edit", OUTDATED, { areRulesOutdated: true }, wait("rules", 250)],
  ["only a pause makes unread rules matter", ON_TIME, { areRulesOutdated: true }, EVALUATE],
  ["a rule has failed", retrying(50), {}, { do: "probe", lateMs: 0, queries: true }],
  [
    "pushes may fail elsewhere",
    behind(),
    at(1026),
    { do: "probe", lateMs: 16 * S, queries: false },
  ],
  ["the probe works", retrying(36), UP, EVALUATE],
  ["the probe has worked for 15 s", retrying(35), UP, { ...EVALUATE, mayMiss: true }],
  ["an outage has just ended", retrying(Infinity), UP, EVALUATE],
  ["the probe fails", retrying(50), DOWN, wait("storage", S)],
  [
    "the probe fails for long",
    retrying(Infinity),
    at(1026, DOWN),
    wait("storage", 5 * S, { show: failure, suspects: true }),
  ],
  [
    "the failure is shown already",
    retrying(Infinity, true),
    at(1026, DOWN),
    wait("storage", 5 * S, { suspects: true }),
  ],
  [
    "writes fail",
    retrying(50),
    { ...DOWN, failedAtMs: 49 * S },
    { ...wait("storage", S), do: "evaluate-alerts", failedAtMs: 49 * S },
  ],
  ["one write has failed, which is no outage yet", ON_TIME, { failedAtMs: 49 * S }, EVALUATE],
  ["its circle owes an earlier step", ON_TIME, { isCircleBehind: () => true }, wait("inputs", 250)],
  [
    "its circle has owed an earlier step for an interval",
    ON_TIME,
    at(1021, { isCircleBehind: () => true, inputs: [] }),
    EVALUATE,
  ],
  ["senders deliver a backlog", ON_TIME, { backlogMs: 30 * S }, wait("backlog", S)],
  ["the backlog is almost due", ON_TIME, { backlogMs: 99.5 }, wait("backlog", 100)],
  ["an outage ended lately", ON_TIME, { backlogMs: -120 * S }, { do: "ask-inputs" }],
  ["the group was taken over", behind(), {}, { do: "ask-inputs" }],
  ["the group is late", ON_TIME, at(1021), { do: "ask-inputs" }],
  ["a late group's input is behind", behind(), at(1021, input(1000)), wait("inputs", 250)],
  ["an input is at the same time", behind(), at(1021, input(1010)), EVALUATE],
  ["a punctual group's input lags by a minute", behind(), input(950), EVALUATE],
  ["a punctual group's input lags by more", behind(), input(940), wait("inputs", 250)],
  ["the wait for inputs has run out", behind(0, 180), at(1021, input(1000)), EVALUATE],
  ["an input has a gap", behind(), at(1200, input(1200, GAP)), skip(1110, { depth: 1 })],
  ["a gap has passed six groups", behind(), at(1200, input(1200, { ...GAP, depth: 6 })), EVALUATE],
  ["the time is just within reach", behind(), at(2819, UP), EVALUATE],
  ["the time is too old", behind(), at(2850, UP), skip(1050)],
  ["a minute of work did not catch up", behind(61), at(1105, UP), skip(1100, { isTooSlow: true })],
  [
    "nothing is skipped during an outage",
    behind(),
    at(2850, { ...UP, backlogMs: 9 * S }),
    wait("backlog", 5 * S, { suspects: true }),
  ],
];

for (const [name, state, facts, expected] of ACTIONS) {
  test(`the next action: ${name}`, () => {
    const { text, ...action } = { text: undefined, ...next(state, { ...DUE, ...facts }) };
    assert.deepEqual(action, expected);
    assert.equal((text ?? "").startsWith("the group waits "), "reason" in expected);
  });
}

const LATE: RunnerEvent = { kind: "evaluated", durationMs: 7 * S, isOnTime: false };
const FAILED: RunnerEvent = { kind: "failed", failure, startMs: 50 * S };
const OUTAGE: RunnerEvent = { kind: "waited-for-outage", hasShownFailure: true };

const CHANGES: [name: string, state: RunnerState, event: RunnerEvent, after: RunnerState][] = [
  ["work adds up", behind(1, 2), LATE, behind(8, 2)],
  ["being on time forgets the effort", behind(9, 9), { ...LATE, isOnTime: true }, ON_TIME],
  ["a success ends the retries", retrying(1), LATE, behind(7)],
  ["a failure starts the retries", ON_TIME, FAILED, retrying(50)],
  ["a further failure keeps their start", retrying(40, true), FAILED, retrying(40, true)],
  ["an outage stops their budget", retrying(40), OUTAGE, retrying(Infinity, true)],
  ["the budget begins again after it", retrying(Infinity), FAILED, retrying(50)],
  ["an outage restarts the wait for inputs", behind(3, 100), OUTAGE, behind(3)],
  ["waits add up", behind(1, 2), { kind: "waited-for-inputs", durationMs: S }, behind(1, 3)],
  ["a skip makes the group check its inputs", ON_TIME, { kind: "skipped" }, behind()],
  ["stored state replaces a failure", retrying(40), { kind: "resumed" }, behind()],
  ["a pause outdates the group", ON_TIME, { kind: "suspected" }, OUTDATED],
  ["a second pause changes nothing", OUTDATED, { kind: "suspected" }, OUTDATED],
  ["a pause is not work", OUTDATED, LATE, { kind: "outdated", before: behind() }],
  ["a reload returns to the state before", OUTDATED, { kind: "reloading" }, ON_TIME],
];

for (const [name, state, event, expected] of CHANGES)
  test(`the next state: ${name}`, () => assert.deepEqual(after(state, event), expected));

test("alerts are sent for the present and by a slow group, but not for a catch-up or a downtime", () => {
  const present = { isLate: false, durationMs: 10, lateMs: 10, absentMs: 0 };
  const cases = [
    {},
    { isLate: true, durationMs: 6 * S, lateMs: 30 * S },
    { isLate: true, lateMs: 30 * S },
    { isLate: true, durationMs: 6 * S, lateMs: 130 * S },
    { absentMs: 121 * S },
  ];
  const found = cases.map((one) => isAnnounced(plan, { ...present, ...one }));
  assert.deepEqual(found, [true, true, false, false, false]);
});
