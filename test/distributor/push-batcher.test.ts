import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { defaultConfig } from "../../src/config/defaults.ts";
import { Distributor } from "../../src/distributor/distributor.ts";
import { DISTRIBUTOR_DEFAULTS } from "../../src/distributor/options.ts";
import { PushBatcher } from "../../src/distributor/push-batcher.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { newFixture } from "./fixture.ts";
import { RealReplicas } from "./real-replicas.ts";

const DEFAULTS = defaultConfig();

type Arrival = readonly [atMs: number, connection: number, sizeBytes?: number];

/** When each push goes on. Connections 0 to 99 have sent a second earlier. */
async function departures(arrivals: readonly Arrival[]): Promise<number[]> {
  const clock = new TestClock();
  const batcher = new PushBatcher(clock);
  const connections = Array.from({ length: 100 }, () => ({}));
  for (const one of connections) assert.equal(batcher.enter(one, 1), undefined);
  await clock.advance(1000);
  const startMs = clock.monotonicMs();
  const left: [index: number, atMs: number][] = [];
  const push = async (index: number, connection: number, sizeBytes: number): Promise<void> => {
    await batcher.enter(connections[connection] ?? {}, sizeBytes);
    left.push([index, clock.monotonicMs() - startMs]);
  };
  for (const [index, [atMs, connection, sizeBytes = 100]] of arrivals.entries()) {
    await clock.advance(startMs + atMs - clock.monotonicMs());
    void push(index, connection, sizeBytes);
  }
  await clock.advance(100);
  assert.deepEqual(
    left.map(([index]) => index),
    [...arrivals.keys()],
  );
  return left.map(([, atMs]) => atMs);
}

function eachOnItsOwn(...timesMs: number[]): Arrival[] {
  return timesMs.map((atMs, connection) => [atMs, connection]);
}

test("pushes in close succession go on together, within 18 ms", async () => {
  assert.deepEqual(await departures(eachOnItsOwn(0, 2, 4, 6, 30)), [0, 20, 20, 20, 48]);
});

test("they do not wait for a push that would come too late", async () => {
  assert.deepEqual(await departures(eachOnItsOwn(0, 14, 28)), [0, 28, 28]);
});

test("lone pushes do not wait", async () => {
  assert.deepEqual(await departures(eachOnItsOwn(0, 40, 80)), [0, 40, 80]);
});

test("a sender that waits for each response behind a rotating pool of connections regains its speed", async () => {
  const clock = new TestClock();
  const batcher = new PushBatcher(clock);
  const pool = Array.from({ length: 40 }, () => ({}));
  for (const one of pool) assert.equal(batcher.enter(one, 1), undefined);
  await clock.advance(1000);
  const [startMs, waitedAtMs] = [clock.monotonicMs(), [] as number[]];
  for (let count = 0; clock.monotonicMs() < startMs + 20_000; count++) {
    const waits = batcher.enter(pool[count % pool.length] as object, 100) !== undefined;
    if (waits) waitedAtMs.push(clock.monotonicMs() - startMs);
    await clock.advance(waits ? 20 : 2);
  }
  assert.ok(waitedAtMs.length > 0);
  assert.ok(waitedAtMs.at(-1) < 8000, `it still waited at ${waitedAtMs.at(-1)} ms`);
});

test("a sender that waits for each response on a few connections is never delayed", async () => {
  const arrivals = Array.from({ length: 600 }, (_, at): Arrival => [at, at % 4]);
  // Only the first push of each connection follows a pause.
  const expected = arrivals.map(([atMs]) => (atMs >= 1 && atMs < 4 ? 4 : atMs));
  assert.deepEqual(await departures(arrivals), expected);
});

test("a new connection, a large body or many bodies end the wait", async () => {
  const before = eachOnItsOwn(0, 1);
  assert.deepEqual(await departures([...before, [2, 100]]), [0, 2, 2]);
  assert.deepEqual(await departures([...before, [2, 2, 128 * 1024]]), [0, 2, 2]);
  const burst = eachOnItsOwn(...new Array<number>(34).fill(0));
  assert.deepEqual(await departures(burst), [...new Array<number>(33).fill(0), 18]);
});

test("batched pushes share their calls to ingesters, and each gets its own verdict", async (t) => {
  await using cluster = new RealReplicas({ outOfOrderTimeWindowMs: 0 });
  const instances = grow({ count: 3, tokenCount: 8 });
  await cluster.setRing(viewOf(alive(...instances)));
  const connections = [{}, {}, {}, {}];
  const pushAll = async (timeOf: (sender: number) => number): Promise<number[]> => {
    const outcomes = [];
    for (const [sender, connection] of connections.entries()) {
      const body = writeBody(namedSeries(`s${sender}`, {}, [[timeOf(sender), 1]]));
      outcomes.push(cluster.distributor.push("t", body, { connection }));
      await cluster.clock.advance(4);
    }
    await cluster.clock.advance(1000);
    return (await Promise.all(outcomes)).map(({ status }) => status);
  };
  await pushAll(() => NOW_MS);
  const spies = [...cluster.ingesters.values()].map(({ ingester }) =>
    t.mock.method(ingester, "pushFrame"),
  );
  const statuses = await pushAll((sender) => NOW_MS + (sender === 2 ? -1 : 1));
  assert.deepEqual(statuses, [200, 200, 400, 200]);
  assert.deepEqual(
    spies.map(({ mock }) => mock.callCount()),
    [2, 2, 2],
  );
});

for (const owner of ["instanceLimits", "ingesterLimits"]) {
  for (const low of [{ maxInflightPushRequests: 4 }, { maxInflightPushRequestsBytes: 100 }]) {
    test(`pushes go on one by one under ${owner} ${JSON.stringify(low)}`, async () => {
      const { clock, dependencies } = newFixture();
      const distributor = new Distributor(DISTRIBUTOR_DEFAULTS, {
        ...dependencies,
        registry: new Registry(),
        [owner]: () => ({ ...DEFAULTS.distributor.instanceLimits, ...low }),
      });
      const connections = Array.from({ length: 10 }, () => ({}));
      const statuses: number[] = [];
      for (let round = 0; round < 2; round++) {
        for (const [sender, connection] of connections.entries()) {
          const body = writeBody(namedSeries(`s${sender}`, {}, [[clock.nowMs(), 1]]));
          void distributor
            .push("t", body, { connection })
            .then(({ status }) => statuses.push(status));
          await clock.advance(1);
          assert.deepEqual(statuses.splice(0), [200]);
        }
        await clock.advance(1000);
      }
    });
  }
}
