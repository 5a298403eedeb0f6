import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../src/base/errors.ts";
import { JOINED_SERIES_MAX } from "../../src/kernel/layout/push-frame.ts";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { type FrameKind, PushJoiner } from "../../src/replication/push/joiner.ts";
import type { Member } from "../../src/ring/ring-view.ts";
import type { PushResponse } from "../../src/rpc/ingester.ts";
import { asJoinable, joinFrames } from "../../src/wire/joined-frame.ts";
import { asFailoverFrame, decodePushFrame, encodePushFrame } from "../../src/wire/push-frame.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { alive, grow, instance, NOW_MS, viewOf } from "../ring/fixture.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { RealReplicas } from "./real-replicas.ts";
import { type Replica, ReplicaFixture } from "./replica-fixture.ts";

type Row = readonly [series: number, timeMs: number, value: number];

const MEMBER: Member = {
  instance: { ...instance("a"), metadata: OWN_CAPABILITIES },
  isAlive: true,
};
const STORED: PushResponse = { unknownSeries: new Uint32Array(0), rejected: [] };

function frameOf(rows: readonly Row[], withLabels = false): Uint8Array {
  const series = rows.map(([number, timeMs, value]) => ({
    labels: { __name__: `s${number}` },
    samples: [[timeMs, value] as const],
  }));
  return encodePushFrame(seriesBatch(series, withLabels));
}

function timesOf(frame: Uint8Array): number[] {
  const batch = decodePushFrame(frame);
  assert.ok(!("malformed" in batch));
  return [...batch.timestampsMs].map(Number);
}

/** A joiner before an ingester that responds when told to. */
function held() {
  const clock = new TestClock();
  const calls: ({ tenant: string; times: number[] } & PromiseWithResolvers<PushResponse>)[] = [];
  const pushFrame = (tenant: string, frame: Uint8Array): Promise<PushResponse> => {
    const call = { tenant, times: timesOf(frame), ...Promise.withResolvers<PushResponse>() };
    calls.push(call);
    return call.promise;
  };
  const joiner = new PushJoiner({ clock, clientFor: () => ({ pushFrame }) });
  const push = (
    timeMs: number,
    tenant = "t",
    member = MEMBER,
    kind: FrameKind = "needed",
  ): Promise<PushResponse> => joiner.push(member, tenant, frameOf([[0, timeMs, 1]]), kind);
  return { clock, calls, joiner, push, sent: () => calls.map(({ times }) => times) };
}

test("a joined frame has the rows of its parts [slow]", async () => {
  const anyTime = fc.oneof(
    fc.integer({ min: -200, max: 200 }),
    fc.integer({ min: -(2 ** 49), max: 2 ** 49 }),
  );
  const anyPart = fc.array(fc.tuple(fc.nat(9), anyTime, fc.double()), { minLength: 1 });
  await fc.assert(
    fc.property(fc.array(anyPart, { minLength: 1 }), (parts) => {
      const frames = parts.flatMap((rows) => asJoinable(frameOf(rows)) ?? []);
      const joined = joinFrames(frames);
      const whole = frameOf(parts.flat());
      assert.deepEqual(decodePushFrame(new Uint8Array(joined)), decodePushFrame(whole));
    }),
  );
  assert.equal(asJoinable(frameOf([[0, 2 ** 60, 1]])), undefined);
});

test("each joined frame gets the answer that it gets alone, and the same samples are stored [slow]", async () => {
  const anyRow = fc.tuple(fc.nat(7), fc.constantFrom(-1e7, -2, -1, 0, 1, 2, 3), fc.nat(1));
  const anyPushes = fc.array(fc.array(anyRow, { minLength: 1 }), { minLength: 3 });
  const reasons = new Set<string>();
  const outcome = async (pushes: readonly Row[][], kind: FrameKind) => {
    const fixture = await IngesterFixture.start({ limits: { outOfOrderTimeWindowMs: 0 } });
    const { clock, ingester } = fixture;
    const joiner = new PushJoiner({ clock, clientFor: () => ingester });
    const known = [0, 1, 2, 3, 4, 5].map((series): Row => [series, NOW_MS, 0]);
    const created = ingester.pushFrame("t", frameOf(known, true));
    await clock.advance(50);
    assert.deepEqual(await created, STORED);
    const frames = pushes.map((rows) => frameOf(rows.map(([s, ms, v]) => [s, NOW_MS + ms, v])));
    const all = Promise.all(frames.map((frame) => joiner.push(MEMBER, "t", frame, kind)));
    await clock.advance(50);
    const answers = (await all).map(({ unknownSeries, rejected }) => ({
      unknownSeries,
      rejected: rejected.toSorted((left, right) => left.reason.localeCompare(right.reason)),
    }));
    for (const { rejected } of answers) for (const { reason } of rejected) reasons.add(reason);
    const stored = await Promise.all(
      known.map(([series]) => fixture.read("t", { name: "__name__", value: `s${series}` })),
    );
    await fixture.during(ingester.stop({ flush: false }));
    return { answers, stored };
  };
  await fc.assert(
    fc.property(anyPushes, async (pushes) => {
      // A retry is never joined.
      assert.deepEqual(await outcome(pushes, "needed"), await outcome(pushes, "retry"));
    }),
    { numRuns: 15 },
  );
  assert.equal(reasons.size, 3);
});

test("frames go at the end of their tick when idle, and otherwise with those of all tenants after the response", async () => {
  const { clock, calls, push, sent } = held();
  const pushes = [push(0), push(1)];
  await clock.advance(0);
  assert.deepEqual(sent(), [[0, 1]]);
  pushes.push(push(2), push(3), push(4, "other"));
  await clock.advance(1);
  assert.deepEqual(sent(), [[0, 1]]);
  calls[0]?.resolve(STORED);
  await clock.advance(1);
  assert.deepEqual(sent(), [[0, 1], [2, 3], [4]]);
  assert.deepEqual(
    calls.map(({ tenant }) => tenant),
    ["t", "t", "other"],
  );
  for (const call of calls) call.resolve(STORED);
  await Promise.all(pushes);
  await clock.advance(1);
  void push(5);
  await clock.advance(0);
  assert.deepEqual(sent().at(-1), [5]);
});

test("waiting ends after 20 ms, at the size limit, and on a flush", async () => {
  const { clock, joiner, push, sent } = held();
  void push(1);
  await clock.advance(0);
  for (const timeMs of [2, 3]) void push(timeMs);
  await clock.advance(20);
  void push(4);
  joiner.flush();
  assert.deepEqual(sent(), [[1], [2, 3], [4]]);
  const frame = frameOf(Array.from({ length: 1024 }, (): Row => [0, 5, 1]));
  for (let count = 0; count < 9; count++) void joiner.push(MEMBER, "t", frame, "needed");
  assert.equal(sent()[3]?.length, JOINED_SERIES_MAX);
});

test("frames that go alone do not overtake those that wait", async () => {
  const large = frameOf(Array.from({ length: 2000 }, (): Row => [0, 4, 1]));
  const plain = frameOf([[0, 4, 1]]);
  for (const [member, frame, kind] of [
    [MEMBER, frameOf([[0, 4, 1]], true), "needed"],
    [MEMBER, asFailoverFrame(plain), "needed"],
    [MEMBER, large, "needed"],
    [MEMBER, plain, "retry"],
    [{ ...MEMBER }, plain, "needed"],
  ] as const) {
    const { clock, joiner, push, sent } = held();
    for (const timeMs of [1, 2, 3]) void push(timeMs);
    void joiner.push(member, "t", frame, kind);
    await clock.advance(0);
    assert.deepEqual(sent(), [[1, 2, 3], timesOf(frame)]);
  }
});

test("an error fails all joined frames, unless their sum may be the cause", async () => {
  for (const [code, status] of [
    ["wal-blocked", "rejected"],
    ["body-too-large", "fulfilled"],
    ["push-too-large", "fulfilled"],
    ["head-full", "fulfilled"],
  ] as const) {
    const { clock, calls, joiner, push } = held();
    void push(1);
    joiner.flush();
    const settled = Promise.allSettled([push(2), push(3)]);
    joiner.flush();
    calls[1]?.reject(new OpError(code, "no"));
    await clock.advance(0);
    for (const call of calls) call.resolve(STORED);
    assert.deepEqual(
      (await settled).map((one) => one.status),
      [status, status],
    );
  }
});

test("of concurrent pushes to six ingesters only the bad one fails", async () => {
  await using cluster = new RealReplicas({ outOfOrderTimeWindowMs: 0 });
  const instances = grow({ count: 6, tokenCount: 8 });
  await cluster.setRing(viewOf(alive(...instances)));
  const pushAll = (timeOf: (sender: number) => number) =>
    Promise.all(
      [0, 1, 2, 3, 4].map((sender) => {
        const series = Array.from({ length: 20 }, (_, at) =>
          namedSeries(`s${sender}`, { at: String(at) }, [[timeOf(sender), 1]]),
        );
        return cluster.push(series, sender === 4 ? 200 : 0);
      }),
    );
  await pushAll(() => NOW_MS);
  const outcomes = await pushAll((sender) => NOW_MS + (sender === 2 ? -1 : 1));
  assert.deepEqual(
    outcomes.map(({ status }) => status),
    [200, 200, 400, 200, 200],
  );
  assert.match(outcomes[2]?.message ?? "", /out-of-order.*s2/s);
});

/** Pushes a frame every `gapMs` to an ingester that responds at once; returns the times in each call. */
async function paced(kind: FrameKind, gapMs: number, count: number): Promise<number[][]> {
  const { clock, calls, joiner, sent } = held();
  for (let timeMs = 0; timeMs < count * gapMs + 60; timeMs++) {
    if (timeMs % gapMs === 0 && timeMs < count * gapMs) {
      void joiner.push(MEMBER, "t", frameOf([[0, timeMs, 1]]), kind);
    }
    for (const call of calls) call.resolve(STORED);
    await clock.advance(1);
  }
  return sent();
}

test("spare frames wait for the next pushes only while those come in time", async () => {
  assert.deepEqual(await paced("needed", 6, 3), [[0], [6], [12]]);
  assert.deepEqual(await paced("spare", 18, 5), [[0], [18, 36, 54], [72]]);
  assert.deepEqual(await paced("spare", 55, 3), [[0], [55], [110]]);
});

test("the third replica gets pushes joined, unless another one fails or lags", async () => {
  const fixture = new ReplicaFixture();
  const capable = fixture.view.members.map((one) => ({
    ...one.instance,
  }));
  fixture.changeRing(viewOf(alive(...capable)));
  const calls = (): number[] => [...fixture.replicas.values()].map(({ needed }) => needed.length);
  let timeMs = NOW_MS;
  const push = async (): Promise<number> => {
    const { status, tookMs } = await fixture.push(writeBody(namedSeries("m", {}, [[++timeMs, 1]])));
    assert.equal(status, 200);
    await fixture.clock.advance(5);
    return tookMs;
  };
  // The first has labels, and the second sets the pace.
  for (let count = 0; count < 6; count++) assert.equal(await push(), 0);
  assert.deepEqual(
    calls().sort((a, b) => a - b),
    [2, 6, 6],
  );
  const eager = [...fixture.replicas.values()][calls().indexOf(6)] as Replica;
  await fixture.clock.advance(50);
  for (const one of fixture.replicas.values()) {
    assert.equal(one.series("t")["__name__=m"]?.length, 6);
  }
  const expectNoWait = async (why: string): Promise<void> => {
    const expected = calls().map((count) => count + 3);
    for (let count = 0; count < 3; count++) await push();
    assert.deepEqual(calls(), expected, why);
  };
  fixture.base.setLimits({ outOfOrderTimeWindowMs: 0 });
  await expectNoWait("an overtaken frame would be rejected");
  fixture.base.setLimits({ outOfOrderTimeWindowMs: 300_000 });
  await fixture.clock.advance(300_000);
  await expectNoWait("and so would a backlog that is older than the window");
  timeMs += 300_000;
  await push();
  eager.behaviour = { does: "fails", afterMs: 0 };
  assert.equal(await push(), 0);
  eager.behaviour = { does: "hangs", afterMs: 0 };
  assert.deepEqual([await push(), await push(), await push()], [50, 0, 0]);
});
