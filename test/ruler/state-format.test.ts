/** The state of release 0.3.0, in a rolling upgrade and a rollback. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import * as z from "zod";
import { OpError } from "../../src/base/errors.ts";
import { finish } from "../../src/base/work.ts";
import { DEFAULT_RULE_OFFSET_MS } from "../../src/model/limits/constants.ts";
import { encodeGroup } from "../../src/ruler/store/group-message.ts";
import {
  decodeAlertState,
  decodeProgress,
  encodeAlertState,
  encodeProgress,
} from "../../src/ruler/store/state-format.ts";
import { everyTen, groupOf, START_MS, sample, secondOf, World } from "./fixture.ts";

const ID = "t/b6da109a564e23bf6d1429533139af76";
const ROOT = "__mimir_cluster/muninn-ruler/";
const TESTDATA = new URL("testdata/", import.meta.url);
const fixture = (name: string) => readFileSync(new URL(name, TESTDATA));
const fixtures = (kind: string) => readdirSync(TESTDATA).filter((name) => name.startsWith(kind));

test("state is read and written as in the fixtures", () => {
  const state = finish(decodeAlertState(fixture("alerts-v1.txt")));
  assert.equal(state.rules[0]?.alerts[0]?.keepFiringSinceMs, 1_700_000_500_000);
  assert.deepEqual(finish(encodeAlertState(state)), fixture("alerts-v1.txt"));
  for (const name of ["progress-v1.txt", "progress-v1-offset.txt", "progress-v1-interval.txt"])
    assert.deepEqual(encodeProgress(decodeProgress(fixture(name))), fixture(name));
  assert.equal(decodeProgress(fixture("progress-v1-gaps.txt")).get(ID)?.limit, 100);
});

test("provisional alerts and the ledger of a removed group are read and written as in the fixtures", () => {
  const state = finish(decodeAlertState(fixture("provisional-v1.txt")));
  assert.deepEqual(state.rules, [{ name: "A", labels: [], alerts: [] }]);
  assert.equal(state.provisional?.rules[0]?.alerts[0]?.firedAtMs, 1_700_000_660_000);
  assert.deepEqual(finish(encodeAlertState(state)), fixture("provisional-v1.txt"));
  const removed = fixture("removed-v1.txt");
  assert.deepEqual(encodeProgress(decodeProgress(removed)), removed);
});

/** The fixtures' cursor is at second 110, and their alerts are of second 100. A ruler starts at 135. */
async function upgraded(rule: object, progress: string, alerts?: string): Promise<World> {
  const world = new World();
  world.dropsOutOfOrder = true;
  world.setLimits({ rulerEvaluationDelayDurationMs: DEFAULT_RULE_OFFSET_MS });
  world.scripts.set("up", () => [sample({})]);
  const usual = { name: "g", interval: "10s", align_evaluation_time_on_interval: true };
  // Without a creation time, which would be part of its id.
  const group = encodeGroup("t", "ns", groupOf({ ...usual, rules: [rule] }));
  await world.bucket.put("rules/t/bnM=/Zw==", group);
  const cursors = JSON.parse(fixture(progress).toString());
  if (alerts !== undefined) {
    await world.bucket.put(`${ROOT}alerts/${ID}.json`, fixture(alerts));
    // Release 0.3.0 notes in the progress that it has stored them.
    cursors.alerts = { [ID]: START_MS + 100_000 };
  }
  await world.bucket.put(`${ROOT}progress/old.json`, Buffer.from(JSON.stringify(cursors)));
  await world.until(135);
  await world.start("new");
  await world.until(200);
  return world;
}

/** Of a fixture without an offset, the last sample is at second 110. */
const FIRST_SAMPLES: Record<string, number> = {
  // Its offset was 1m.
  "progress-v1-offset.txt": 60,
  // Its interval was 1m, so no time before the start is owed.
  "progress-v1-interval.txt": 130,
};

for (const name of fixtures("progress-")) {
  test(`a group resumes from ${name} without a gap`, async () => {
    const world = await upgraded({ record: "r", expr: "up" }, name);
    assert.deepEqual(
      world.samples("r").map(([second]) => second),
      everyTen(FIRST_SAMPLES[name] ?? 110, 190),
    );
  });
}

for (const name of fixtures("alerts-")) {
  for (const progress of ["progress-v1.txt", "progress-v1-offset.txt"]) {
    test(`an alert continues from ${name} and ${progress}`, async () => {
      const labels = name === "alerts-v1.txt" ? { team: "a" } : {};
      const rule = { alert: "A", expr: "up", for: name.includes("inputs") ? "8m" : "5m", labels };
      const world = await upgraded(rule, progress, name);
      const sent = world.sent.map((one) => one.isResolved ?? secondOf(one.startsAtMs));
      assert.deepEqual([...new Set(sent)], [name.includes("inputs") ? 180 : 0]);
      const [alert] = (await world.status())[0]?.rules[0]?.alerts ?? [];
      assert.equal(Date.parse(alert?.activeAt ?? ""), START_MS - 300_000);
      const [forState] = [...world.written].filter(([one]) => one.startsWith("ALERTS_FOR_STATE"));
      // The held rule was behind its group, and the shorter offset takes the cursor back far enough.
      const first = name.includes("held") && progress.includes("offset") ? 90 : 110;
      assert.deepEqual([...(forState?.[1].keys() ?? [])], everyTen(first, 190));
    });
  }
}

/** The fields of release 0.3.0's schemas that are still written. Strict, so that a new field fails here. */
const labels = z.array(z.strictObject({ name: z.string(), value: z.string() }));
const time = z.int();
const OLD_ALERTS = z.strictObject({
  version: z.literal(1),
  evaluatedAtMs: time,
  rules: z.array(
    z.strictObject({
      name: z.string(),
      labels,
      expr: z.string().optional(),
      evaluatedAtMs: time.optional(),
      alerts: z.array(
        z.strictObject({
          labels,
          annotations: labels,
          value: z.string(),
          activeAtMs: time,
          firedAtMs: time.optional(),
          resolvedAtMs: time.optional(),
          keepFiringSinceMs: time.optional(),
          expiresAtMs: time.optional(),
        }),
      ),
    }),
  ),
});
const OLD_PROGRESS = z.strictObject({
  version: z.literal(1),
  groups: z.record(z.string(), time),
  limits: z.record(z.string(), z.number()),
  offsets: z.record(z.string(), z.number()),
  intervals: z.record(z.string(), z.int().positive()),
  alerts: z.record(z.string(), z.number()),
});

test("release 0.3.0 can read the state that is written", async () => {
  const world = new World();
  const fail = () => Promise.reject(new OpError("execution", "many-to-many matching"));
  world.scripts.set("up", () => [sample({})]).set("never", fail);
  world.scripts.set("brief", (at) => (at < 30 ? [sample({})] : []));
  world.scripts.set("breaks", (at) => (at < 30 ? [sample({})] : fail()));
  await world.start("a");
  const rules = [
    { alert: "Pending", expr: "up", for: "1h" },
    { alert: "Kept", expr: "brief", keep_firing_for: "1h" },
    { alert: "Resolved", expr: "brief" },
    { alert: "Broken", expr: "breaks" },
    { alert: "Never", expr: "never" },
  ];
  await world.put(rules, { limit: 5, query_offset: "1s500ms" });
  await world.until(65);
  await world.stop("a");
  const [alerts, progress] = await Array.fromAsync(world.bucket.list(ROOT), async ({ key }) =>
    JSON.parse(new TextDecoder().decode(await world.bucket.get(key, 1 << 20))),
  );
  assert.deepEqual(
    OLD_ALERTS.parse(alerts).rules.map((rule) => rule.alerts.length),
    [1, 1, 1, 1, 0],
  );
  assert.deepEqual(Object.values(OLD_PROGRESS.parse(progress).groups).map(secondOf), [60]);
});
