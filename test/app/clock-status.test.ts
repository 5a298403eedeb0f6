/** A wrong clock on the status page, from each kind of evidence. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { memberClocks } from "../../src/status/member-clocks.ts";
import { clockCheck } from "../../src/ui/clock-check.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { fakeIngesters } from "../ui/fake-ring.ts";
import { healthView } from "../ui/health-fixture.ts";
import { type AppFixture, during, get, newApp, push } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

async function clockProblem({ server }: AppFixture): Promise<string | undefined> {
  const { health, problems } = JSON.parse((await get(server, "/status")).body);
  const problem = (problems as string[]).find((text) => text.startsWith("Clocks differ"));
  if (problem !== undefined) assert.notEqual(health, "good");
  return problem;
}

test("a single process compares its clock with its senders' and the bucket's [slow]", async () => {
  const bucket = Object.assign(new MemoryBucket(), { clockOffsetMs: 900 });
  const fixture = newApp({
    config: { storage: { ...defaultConfig().storage, backend: "s3" } },
    machine: { openS3: () => bucket },
  });
  const { app, server, clock } = fixture;
  await app.start();
  assert.equal(await clockProblem(fixture), undefined);
  assert.equal((await push(server, "a", clock.nowMs() + 595_000)).status, 200);
  assert.equal((await push(server, "b", clock.nowMs() + 660_000)).status, 400);
  assert.match((await clockProblem(fixture)) ?? "", /tenant a 10m ahead, .* tenant b 11m ahead/);
  await push(server, "c", clock.nowMs());
  assert.equal(await clockProblem(fixture), undefined);
  bucket.clockOffsetMs = -600_000;
  assert.match((await clockProblem(fixture)) ?? "", /this process: the bucket 10m behind\./);
  await app.stop();
});

test("a tenant that is off while another is on time is named without a warning", () => {
  const late = { name: "late", offsetMs: -600_000 };
  assert.equal(clockCheck(healthView({ senderClocks: [late] })).tone, "warn");
  const senderClocks = [late, { name: "punctual", offsetMs: 0 }];
  const { tone, note } = clockCheck(healthView({ senderClocks }));
  assert.equal(tone, "good");
  assert.match(note, /1 tenant; but the newest samples of tenant late 10m behind/);
});

test("the heartbeat stands in for a member that cannot be asked", async () => {
  const clock = new TestClock();
  const [instance = assert.fail()] = fakeIngesters(1).status().instances;
  const ahead = { ...instance, heartbeatMs: clock.nowMs() + 597_000, heartbeatAgeMs: 3000 };
  const time = () => Promise.reject(new OpError("not-found", "no such RPC path"));
  const pool = { clientFor: () => ({ time }) };
  assert.deepEqual(await memberClocks([ahead, ahead], pool, clock), [
    { name: "ingester-0", offsetMs: 600_000 },
  ]);
});

test("both members show it when the clock of one is set 10 minutes ahead [slow]", async () => {
  const shared = { ...newNetwork(), replicationFactor: 1 };
  const { clock } = shared;
  let offsetMs = 0;
  const ownClock = Object.assign(new TestClock(), {
    nowMs: () => clock.nowMs() + offsetMs,
    monotonicMs: () => clock.monotonicMs(),
    after: clock.after.bind(clock),
  });
  const right = member("10.0.0.1", ["distributor"], shared);
  const wrong = member("10.0.0.2", ["distributor"], {
    ...shared,
    clock: ownClock,
    join: ["10.0.0.1"],
  });
  await during(clock, right.app.start());
  await during(clock, wrong.app.start());
  await clock.advance(2000);
  assert.equal(await clockProblem(right), undefined);
  offsetMs = 600_000;
  await clock.advance(15_000);
  assert.match((await clockProblem(right)) ?? "", /this process: 10.0.0.2 10m ahead\./);
  assert.match((await clockProblem(wrong)) ?? "", /this process: 10.0.0.1 10m behind\./);
  await during(clock, Promise.all([wrong.app.stop(), right.app.stop()]));
});
