import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { OpError } from "../../../src/base/errors.ts";
import { newQueryStats } from "../../../src/query/stats.ts";
import { settle } from "../../testkit/test-clock.ts";
import { FakeQueriers, type HeldQuery, querier, question } from "./querier-fixture.ts";

const CLIENT = new AbortController().signal;

function started(ids: readonly string[]): FakeQueriers {
  const queriers = new FakeQueriers(ids);
  queriers.pool.start();
  return queriers;
}

function ask({ pool }: FakeQueriers, tenant = "t", client = CLIENT): Promise<string> {
  const asked = pool.call(tenant, client, (one, signal) =>
    one.query(tenant, question("up"), signal, newQueryStats()),
  );
  return asked.then(({ result, retries }) => `${new TextDecoder().decode(result.body)} ${retries}`);
}

function last({ held }: FakeQueriers): HeldQuery {
  return held.at(-1) as HeldQuery;
}

function unreachable(instance: string): OpError {
  return new OpError("ingester-unreachable", "nobody listens there", { instance });
}

test("the querier with the fewest calls is asked, among equals the one that waited longest", async () => {
  const queriers = started(["a", "b", "c"]);
  const answers = Array.from({ length: 5 }, () => ask(queriers));
  await settle();
  assert.deepEqual(
    queriers.held.map((one) => one.querier),
    ["a", "b", "c", "a", "b"],
  );
  queriers.held[1]?.answer();
  queriers.held[4]?.answer();
  await Promise.all([answers[1], answers[4]]);
  void ask(queriers);
  await settle();
  assert.equal(last(queriers).querier, "b");
});

test("what fails for no fault of the request is asked of another one, three in all", async () => {
  const queriers = started(["a", "b", "c", "d"]);
  const answer = ask(queriers);
  const tries: string[] = [];
  for (const error of [unreachable("a"), new OpError("stopping", "it is shutting down")]) {
    await settle();
    tries.push(last(queriers).querier);
    last(queriers).fail(error);
  }
  await settle();
  last(queriers).answer();
  assert.deepEqual([tries, await answer], [["a", "b"], "c 2"]);

  const hopeless = ask(queriers);
  const failed = assert.rejects(hopeless, { code: "too-many-requests" });
  for (let i = 0; i < 3; i++) {
    await settle();
    last(queriers).fail(new OpError("too-many-requests", "too many outstanding requests"));
  }
  await failed;
  assert.equal(queriers.held.length, 6);
});

for (const code of ["bad-data", "execution", "timeout", "canceled"] as const) {
  test(`"${code}" would be the same elsewhere: it is asked once`, async () => {
    const queriers = started(["a", "b"]);
    const failed = assert.rejects(ask(queriers), { code });
    await settle();
    // oxlint-disable-next-line typescript/no-unsafe-argument -- any of the codes
    last(queriers).fail(new OpError(code, "as it is"));
    await failed;
    assert.equal(queriers.held.length, 1);
  });
}

test("a sole querier is asked again: a connection may have been closed just then", async () => {
  const queriers = started(["a"]);
  const answer = ask(queriers);
  await settle();
  last(queriers).fail(unreachable("a"));
  await settle();
  last(queriers).answer();
  assert.equal(await answer, "a 1");
});

test("where none can be reached, that is the error, before the ring knows of it", async () => {
  const queriers = started(["a"]);
  const failed = assert.rejects(ask(queriers), { code: "no-querier", message: /nobody listens/ });
  for (let i = 0; i < 3; i++) {
    await settle();
    last(queriers).fail(unreachable("a"));
  }
  await failed;
});

test("the pool is out of reach when all of it failed lately, until one answers", async () => {
  const queriers = started(["a", "b"]);
  const answer = ask(queriers);
  const reach: boolean[] = [];
  for (const id of ["a", "b"]) {
    reach.push(queriers.pool.isOutOfReach);
    await settle();
    last(queriers).fail(unreachable(id));
    await settle();
  }
  reach.push(queriers.pool.isOutOfReach);
  last(queriers).answer();
  await answer;
  assert.deepEqual([...reach, queriers.pool.isOutOfReach], [false, false, true, false]);
});

test("who could not be reached is asked last for a while", async () => {
  const queriers = started(["a", "b"]);
  const next = async (): Promise<string> => {
    const answer = ask(queriers);
    await settle();
    last(queriers).answer();
    return await answer;
  };
  const first = ask(queriers);
  await settle();
  last(queriers).fail(unreachable("a"));
  await settle();
  last(queriers).answer();
  assert.deepEqual([await first, await next(), await next()], ["b 1", "b 0", "b 0"]);
  await queriers.clock.advance(10_000);
  assert.equal(await next(), "a 0");
});

test("who leaves gets nothing new and finishes what it has; who falls silent loses it to others", async () => {
  const queriers = started(["a", "b", "c"]);
  const [ofA, ofB] = [ask(queriers), ask(queriers)];
  await settle();
  queriers.setRing([
    querier("a", { state: "LEAVING" }),
    querier("b", { isAlive: false }),
    querier("c"),
  ]);
  await settle();
  assert.deepEqual(
    queriers.held.map((one) => one.querier),
    ["a", "b", "c"],
  );
  assert.equal(queriers.pool.slots, 2);
  queriers.setRing([querier("c")]);
  assert.deepEqual(queriers.closed, ["b", "a"]);
  for (const one of queriers.held) one.answer();
  assert.deepEqual([await ofA, await ofB], ["a 0", "c 1"]);
  queriers.setRing([]);
  await assert.rejects(ask(queriers), { code: "no-querier" });
});

test("a client that goes away ends the call, and nobody else is asked", async () => {
  const queriers = started(["a", "b"]);
  const client = new AbortController();
  const failed = assert.rejects(ask(queriers, "t", client.signal), { code: "canceled" });
  await settle();
  client.abort(new OpError("canceled", "the client has gone"));
  await failed;
  assert.deepEqual([last(queriers).signal.aborted, queriers.held.length], [true, 1]);
});

test("a tenant has as many queriers as its limit says, and one at most changes with the ring [slow]", async () => {
  const ids = Array.from({ length: 12 }, (_, at) => `querier-${String.fromCharCode(97 + at)}`);
  const shardOf = async (queriers: FakeQueriers, tenant: string): Promise<string[]> => {
    const before = queriers.held.length;
    for (const _ of ids) void ask(queriers, tenant);
    await settle();
    return [...new Set(queriers.held.slice(before).map((one) => one.querier))];
  };
  await fc.assert(
    fc.property(
      fc.subarray(ids, { minLength: 4 }),
      fc.string({ minLength: 1 }),
      fc.integer({ min: 1, max: 3 }),
      async (present, tenant, size) => {
        const queriers = started(present);
        queriers.limits = { maxQueriersPerTenant: size };
        const shard = await shardOf(queriers, tenant);
        assert.equal(shard.length, size);
        const [gone] = shard;
        queriers.setRing(present.filter((id) => id !== gone).map((id) => querier(id)));
        const next = await shardOf(queriers, tenant);
        assert.equal(next.length, size);
        assert.deepEqual(
          shard.filter((id) => id !== gone && !next.includes(id)),
          [],
        );
      },
    ),
  );
});
