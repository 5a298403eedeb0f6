/** The examples in the comments of identity.ts and history.ts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  historyNote,
  lacksHistoryOf,
  withHistory,
  withUnknownHistory,
} from "../../src/replication/history.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { goneBeforeMs, lossMark } from "../../src/replication/losses.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { instance } from "../ring/fixture.ts";

const at = (time: string) => Date.parse(`2026-01-01T${time}Z`);
const quorum = (copies: number, until: string) => ({ copies, zones: 1, untilMs: at(until) });

function entry(since: string, state: ReplicaState, more: Partial<Instance>): Instance {
  const times = { registeredAtMs: at(since), firstDataAtMs: at("08:00") };
  const metadata = withState({}, { historySinceMs: at(since), ...state });
  return instance("a", { ...times, hasData: true, tokens: Uint32Array.of(1), metadata, ...more });
}

test("several losses merge into the two times of an entry", () => {
  const lostDataAtMs = at("09:00");
  const closed = [lossMark({ id: "a", zone: "", lostDataAtMs })];
  const known = entry(
    "08:00",
    { closed, clockBehindMs: 300_000 },
    { lostDataAtMs, heartbeatMs: at("11:30") },
  );
  const lossWith = (damage?: object) => {
    const persisted = damage && { tokens: known.tokens, registeredAtMs: at("08:00"), ...damage };
    const own = entryOf(ringOf([known]), known, at("12:00"), { address: "", persisted }).instance;
    return [own.lostDataAtMs, goneBeforeMs(own)];
  };
  const damage = { damagedAtMs: at("10:00"), uploadedDamageAtMs: at("11:00") };
  assert.deepEqual(lossWith(damage), [at("11:05"), at("10:05")]);
  assert.deepEqual(lossWith(undefined), [at("12:00"), at("12:00")]);
});

test("a note restores the quorums of an overwritten entry, and without one readers assume the worst", () => {
  const old = entry(
    "08:00",
    { quorums: [quorum(1, "10:15"), quorum(2, "11:15")] },
    { heartbeatMs: at("11:00") },
  );
  const empty = entry("12:00", { quorums: [quorum(2, "12:15")] }, { heartbeatMs: at("12:00") });
  assert.ok(lacksHistoryOf(empty, old));
  const seen = withHistory(ringOf([empty]), ringOf([historyNote(old, at("12:00"))])).get("a")!;
  assert.deepEqual(stateOf(withUnknownHistory(seen)).quorums, [
    quorum(1, "10:15"),
    quorum(2, "12:15"),
  ]);
  assert.deepEqual(stateOf(withUnknownHistory(empty)).quorums, [
    quorum(1, "12:15"),
    quorum(2, "12:15"),
  ]);
});
